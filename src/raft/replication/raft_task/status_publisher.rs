//! Decides when the member's status has to be built anew.

use raft::{RawNode, StateRole};
use raft_log::{Disk, Log};
use tokio::sync::watch;

use super::duties::Leading;
use crate::base::status::{ReplicaStatus, Role};
use crate::peers::Peers;

/// The fields whose changes are published at once. `connected` has one bit for each peer, in order
/// of the ids.
#[derive(PartialEq, Eq, Default, Clone, Copy)]
struct Urgent {
    role: Role,
    term: u64,
    leader: u64,
    serving: bool,
    connected: u64,
    lost: bool,
}

/// Publishes the member's status on a watch channel.
pub(super) struct StatusPublisher {
    pub(super) sender: watch::Sender<ReplicaStatus>,
    pub(super) member: u64,
    last: Urgent,
    tick: bool,
}

pub(super) fn role(state: StateRole) -> Role {
    match state {
        StateRole::Leader => Role::Leader,
        StateRole::Follower => Role::Follower,
        StateRole::Candidate | StateRole::PreCandidate => Role::Candidate,
    }
}

impl StatusPublisher {
    pub fn new(sender: watch::Sender<ReplicaStatus>, member: u64) -> Self {
        StatusPublisher { sender, member, last: Urgent::default(), tick: true }
    }

    /// Marks the status as due, to refresh its indexes and positions.
    pub fn tick(&mut self) {
        self.tick = true;
    }

    /// Whether to publish the status now.
    pub fn is_due<D: Disk>(
        &mut self,
        node: &RawNode<Log<D>>,
        leading: Option<Leading>,
        peers: &Peers,
        lost: bool,
    ) -> bool {
        let connected = peers
            .table()
            .values()
            .fold(0, |bits: u64, peer| bits.rotate_left(1) | u64::from(peer.connected()));
        let now = Urgent {
            role: role(node.raft.state),
            term: node.raft.term,
            leader: node.raft.leader_id,
            serving: leading.is_some_and(|leading| leading.is_serving()),
            connected,
            lost,
        };
        let due = self.tick || now != self.last;
        self.last = now;
        self.tick = false;
        due
    }
}
