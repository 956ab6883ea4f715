//! Publishes the member's status without rebuilding it on every loop iteration.
//!
//! Invariant: a change of role, term, leader, `serving` or connectivity is published in the loop iteration that detects
//! it, and a leader change before that iteration waits for the disk. Indexes and positions are at most one tick stale.

use raft::{ProgressState, StateRole, Storage as _};
use raft_log::{Disk, LogIndex, Term};

use super::RaftTask;
use super::status_publisher::role;
use crate::base::status::{PeerState, PeerStatus, ReplicaStatus, Role};
use crate::machine::Sequencer;

fn peer_state(state: ProgressState) -> PeerState {
    match state {
        ProgressState::Probe => PeerState::Probe,
        ProgressState::Replicate => PeerState::Replicate,
        ProgressState::Snapshot => PeerState::Snapshot,
    }
}

impl<D: Disk, S: Sequencer> RaftTask<D, S> {
    /// Reports to the simulation how much memory this member's queues hold.
    #[cfg(madsim)]
    fn show_held(&self) {
        let peers = self.peers.table().values();
        let held = crate::simulated::observe::Held {
            waiting: self.proposals.held_bytes(),
            uncommitted: self.raft.raft.uncommitted_size(),
            unapplied: self.applying.applier.backlog_bytes(),
            tail: self.raft.store().tail_bytes(),
            peer_queue: peers.map(|peer| peer.queued_bytes()).max().unwrap_or(0),
        };
        crate::simulated::observe::held(&self.options.group, held);
    }

    /// A status with this member's role, term and leader.
    fn leadership(&self) -> ReplicaStatus {
        let raft = &self.raft.raft;
        ReplicaStatus {
            member: self.status.member,
            role: if self.recovery.is_lost() { Role::Recovering } else { role(raft.state) },
            term: Term(raft.term),
            leader: if raft.state == StateRole::Leader {
                Some(raft.id)
            } else {
                self.known_leader()
            },
            serving: self.leading.is_some_and(|leading| leading.is_serving()),
            ..ReplicaStatus::default()
        }
    }

    /// Publishes a leader change in the middle of a loop iteration. The rest of the iteration may block on a stalled
    /// disk, and a deposed leader must not keep serving meanwhile. Indexes are left unchanged, because the log is not
    /// written yet.
    pub(super) fn publish_leader(&self) {
        let ReplicaStatus { role, term, leader, serving, .. } = self.leadership();
        self.status.sender.send_modify(|status| {
            (status.role, status.term) = (role, term);
            (status.leader, status.serving) = (leader, serving);
        });
    }

    pub(super) fn publish_status(&mut self) {
        #[cfg(madsim)]
        self.show_held();
        let raft = &self.raft.raft;
        let log = self.raft.store();
        let leads = raft.state == StateRole::Leader;
        let peer_status = |peer: &std::sync::Arc<crate::peers::peer::Peer>| {
            let progress = raft.prs().get(peer.id).filter(|_| leads);
            let shown = peer.shown();
            PeerStatus {
                id: peer.id,
                matched: LogIndex(progress.map_or(0, |progress| progress.matched)),
                state: progress.map_or(PeerState::Unknown, |progress| peer_state(progress.state)),
                connected: peer.connected(),
                may_lead: self.may_lead(peer.id) && !self.has_slow_disk(peer.id),
                client_addr: peer.client_addr(),
                level: peer.level(),
                has_proved_secret: shown.has_proved_secret,
                has_certificate: shown.has_certificate,
                has_accounts: shown.has_accounts,
            }
        };
        let status = ReplicaStatus {
            commit: LogIndex(raft.raft_log.committed),
            applied: self.applying.applier.applied(),
            first_index: LogIndex(log.first_index().unwrap_or_default()),
            last_index: log.last_index(),
            first_position: log.first_position(),
            last_position: log.tail(),
            peers: self.peers.table().values().map(peer_status).collect(),
            ..self.leadership()
        };
        let stands = raft.state == StateRole::Candidate;
        self.metrics.observe(raft.term, stands, leads, raft.leader_id);
        self.status.sender.send_if_modified(|published| {
            let changed = *published != status;
            *published = status;
            changed
        });
    }
}
