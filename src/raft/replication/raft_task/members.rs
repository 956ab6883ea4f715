//! Adopts the memberships that the group has committed, and on a leader proposes the next one.
//!
//! Members adopt a membership at different times. Two rules keep those that can lead at most one version apart, so that
//! their quorums overlap:
//! - A leader proposes a membership only after a quorum has reported the present one in the leader's term.
//! - A member gives no vote to a candidate whose membership is older than its own.

use raft::eraftpb::{Message, MessageType};
use raft::{INVALID_ID, StateRole};
use raft_log::{Disk, GroupMembers, LogError};
use raftmq_base::member_name::MemberName;
use tokio::time::{Duration, Instant};

use super::RaftTask;
use super::fatal::MemberError;
use crate::base::options::FlushMode;
use crate::machine::{Refusal, Sequencer};
use crate::membership::change::{self, ChangeError, Reconfiguration};
use crate::membership::conf_change;
use crate::recovery::tracker::ReportKind;

/// How often a leader tries to advance a membership change. A learner has caught up once it has the commit index of the
/// previous poll.
const POLL_PERIOD: Duration = Duration::from_millis(200);

impl<D: Disk, S: Sequencer> RaftTask<D, S> {
    /// Returns `false` before this member is added to its group and after it is removed or fenced. It does not
    /// participate then.
    pub(super) fn is_member(&self) -> bool {
        self.members.current.is_member(self.options.member) && !self.lineage.is_fenced()
    }

    /// Returns whether `id` is this member or a connected peer.
    pub(super) fn is_connected(&self, id: u64) -> bool {
        id == self.options.member
            || self.peers.table().get(&id).is_some_and(|peer| peer.connected())
    }

    /// Whether leadership may be handed to a peer.
    pub(super) fn may_lead(&self, peer: u64) -> bool {
        self.members.current.voters.contains(&peer) && self.recovery.may_lead(peer)
    }

    /// Returns whether this member is the only voter and has unsynced entries. It must not campaign then: it would win
    /// immediately, and raft requires a new leader's log to be synced.
    pub(super) fn would_lead_unsynced(&self) -> bool {
        let raft = &self.raft.raft;
        raft.state != StateRole::Leader
            && raft.raft_log.persisted < raft.raft_log.last_index()
            && self.members.current.is_quorum(|id| id == raft.id)
    }

    /// Adopts a newer membership if the applier or a peer has reported one.
    pub(super) fn adopt_members(&mut self) -> Result<(), MemberError> {
        if self.members.store_at.is_some_and(|at| Instant::now() < at) {
            return Ok(());
        }
        let adopted = self.peers.roster().adopt(&self.members.file);
        let lacks_space = matches!(adopted, Err(LogError::NoSpace { .. }));
        self.members.store_at = lacks_space.then(|| Instant::now() + POLL_PERIOD);
        if lacks_space || !adopted? {
            return Ok(());
        }
        let current = self.peers.roster().membership();
        debug_assert!(current.version > self.members.current.version, "the version only grows");
        let raft = &mut self.raft.raft;
        // Votes that were asked for under one membership do not count under another.
        let stands = matches!(raft.state, StateRole::Candidate | StateRole::PreCandidate);
        let loses_leader = raft.leader_id != INVALID_ID && !current.votes(raft.leader_id);
        if stands || loses_leader || !current.is_member(raft.id) {
            raft.become_follower(raft.term, INVALID_ID);
        }
        conf_change::configure(raft, &current).expect("a membership has voters");
        self.recovery.keep_members(&current);
        self.members.current = current;
        self.members.committed_before = None;
        self.peers.follow_roster();
        self.observe_role();
        self.report_to_all(ReportKind::Update);
        self.status.tick();
        self.log_members();
        Ok(())
    }

    /// Makes it durable that proofs are required. Called before a new group's first entries are written.
    pub(super) fn keep_proof_rule(&mut self) -> Result<(), MemberError> {
        if self.members.store_rule_at.is_some_and(|at| Instant::now() < at) {
            return Ok(());
        }
        let admission = &self.peers.identity().admission;
        match admission.store(&self.members.file, || self.lineage.has_entries()) {
            Err(LogError::NoSpace { .. }) => {
                self.members.store_rule_at = Some(Instant::now() + POLL_PERIOD);
                Ok(())
            }
            stored => Ok(stored?),
        }
    }

    pub(super) fn log_members(&self) {
        let (group, current) = (&self.options.group, &self.members.current);
        let (member, voters) = (MemberName(self.options.member), MemberName::list(&current.voters));
        if current.has_removed(member.0) {
            tracing::warn!(
                %group, %member, voters,
                "this member was removed from its group and takes no part: stop it"
            );
        } else if !current.is_member(member.0) {
            tracing::warn!(
                %group, %member, voters,
                "this member is not in the group yet: run raftmq admin addMember, replaceMember or addStandby"
            );
        } else if current.version > 0 {
            tracing::info!(
                %group, version = current.version, voters, joint = current.is_joint(),
                goal = MemberName::list(&current.goal), standbys = MemberName::list(&current.standbys),
                "the group's members"
            );
        }
    }

    /// Whether raft may receive a message, as far as the membership is concerned.
    pub(super) fn fits_members(&mut self, message: &mut Message) -> bool {
        let current = &self.members.current;
        if !self.is_member() || !current.is_member(message.from) {
            return false;
        }
        match message.get_msg_type() {
            MessageType::MsgRequestVote | MessageType::MsgRequestPreVote => {
                let is_informed = self.recovery.members_version_of(message.from) >= current.version;
                if !is_informed {
                    self.report_to(message.from, ReportKind::Question);
                }
                is_informed
            }
            MessageType::MsgSnapshot => {
                // Overwrite the snapshot's configuration, or raft would revert to the membership at the log's start.
                let conf_state = conf_change::conf_state(&self.raft.raft);
                message.mut_snapshot().mut_metadata().set_conf_state(conf_state);
                // The snapshot may cover membership changes. Accept it only after adopting the membership reported in
                // its handshake.
                !self.peers.roster().has_changed()
            }
            _ => true,
        }
    }

    /// Handles an operator's membership request, and advances the change in progress by one step.
    pub(super) fn change_members(&mut self) {
        if let Some((change, reply)) = self.members.asked.take() {
            let _ = reply.send(self.begin_change(&change));
        }
        if self.leading.is_none() || !self.members.current.is_changing() {
            self.members.committed_before = None;
            return;
        }
        let now = Instant::now();
        if now < self.members.poll_at {
            return;
        }
        self.members.poll_at = now + POLL_PERIOD;
        let committed = self.members.committed_before.replace(self.raft.raft.raft_log.committed);
        if !self.may_change() {
            return;
        }
        let current = &self.members.current;
        if !current.voters.contains(&self.options.member) {
            // This leader will not be a voter after the final step, so transfer leadership and let the successor
            // propose it.
            self.start_transfer(None, None);
        } else if current.is_joint()
            || committed.is_some_and(|index| self.goal_has_replicated(index))
        {
            self.propose_members(&change::next_step(current));
        }
    }

    fn begin_change(&mut self, change: &Reconfiguration) -> Result<GroupMembers, ChangeError> {
        if self.leading.is_none() {
            return Err(self.not_leader().into());
        }
        if !self.may_change() {
            return Err(Refusal::Overloaded.into());
        }
        let current = &self.members.current;
        match change.begin(current, |id| self.is_connected(id)).map_err(ChangeError::Unfit)? {
            None => Ok(GroupMembers::clone(current)),
            // Standbys force synchronous flush on all members, which must not silently override the operator's setting.
            Some(next)
                if self.options.flush_mode == FlushMode::Async
                    && next.standbys.len() > current.standbys.len() =>
            {
                Err(ChangeError::Unfit(
                    "standbys need flushDiskType=SYNC_FLUSH on all members".to_owned(),
                ))
            }
            Some(next) => {
                self.propose_members(&next);
                Ok(next)
            }
        }
    }

    /// Returns whether this leader may propose a membership. Requests reports if no quorum has confirmed the current
    /// one.
    fn may_change(&mut self) -> bool {
        // A leader that serves has adopted every membership that earlier leaders left in its log.
        let Some(leading) = self.leading.filter(|leading| leading.is_serving()) else {
            return false;
        };
        let current = &self.members.current;
        let is_pending = self.members.proposed > (leading.term, current.version);

        if is_pending || self.raft.raft.has_pending_conf() || !self.may_propose_control() {
            return false;
        }
        let is_adopted = current.is_quorum(|id| {
            id == self.options.member
                || self.recovery.has_adopted(id, leading.term, current.version)
        });
        if !is_adopted {
            self.report_to_all(ReportKind::Question);
        }
        is_adopted
    }

    /// Returns whether all joining learners and a majority of the target voters have replicated `index`, so that joint
    /// consensus will not delay commits.
    fn goal_has_replicated(&self, index: u64) -> bool {
        let (raft, current) = (&self.raft.raft, &self.members.current);
        let holds = |id: u64| {
            let takes_part = self.is_connected(id)
                && self.recovery.has_adopted(id, raft.term, current.version)
                && self.recovery.is_full_member(id);
            let matched = raft.prs().get(id).map_or(0, |progress| progress.matched);
            id == raft.id || (takes_part && matched >= index)
        };
        current.goal.difference(&current.voters).all(|id| holds(*id))
            && GroupMembers::is_majority(&current.goal, holds)
    }

    fn propose_members(&mut self, next: &GroupMembers) {
        let current = &self.members.current;
        debug_assert_eq!(next.version, current.version + 1, "a leader skips no membership");
        debug_assert!(!self.raft.raft.has_pending_conf(), "one membership is in flight at a time");
        self.members.proposed = (self.raft.raft.term, next.version);
        self.step_proposal(conf_change::entry(current, next));
    }
}
