//! Leadership transfer, used to avoid an election timeout on planned shutdown, and when this member's disk is slow
//! ([`super::slow_disk_detector`]).
//!
//! Invariant: a transfer ends, one way or the other, within [`handover_limit`].

use raft::ProgressTracker;
use raft_log::Disk;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::RaftTask;
use super::duties::Transfer;
use super::persist::Durability;
use super::recovery_tracker::ReportKind;
use crate::machine::{Refusal, Sequencer};
use crate::options::FlushMode;
use crate::{MemberName, handover_limit};

/// The connected member whose log is most complete.
fn most_caught_up(progress: &ProgressTracker, connected: impl Iterator<Item = u64>) -> Option<u64> {
    connected
        .filter_map(|id| progress.get(id).map(|progress| (progress.matched, id)))
        .max()
        .map(|(_, id)| id)
}

impl<D: Disk, S: Sequencer> RaftTask<D, S> {
    /// Begins to hand leadership to `to`, or to the member whose log is most complete.
    pub(super) fn start_transfer(
        &mut self,
        to: Option<u64>,
        reply: Option<oneshot::Sender<Result<u64, Refusal>>>,
    ) {
        let connected = |id: &u64| self.peers.table().get(id).is_some_and(|peer| peer.connected());
        let to = to.filter(|id| connected(id) && self.members.current.votes(*id)).or_else(|| {
            if to.is_some() {
                return None;
            }
            let candidates = self.peers.table().keys().copied().filter(connected);
            let candidates = candidates.filter(|&id| self.may_lead(id));
            let with_room = candidates.clone().filter(|id| !self.disks.is_full(*id));
            // A full member is the last resort of a leader that cannot stay.
            let is_leaving = self.stopping.is_some()
                || self.recovery.yields_for_good
                || !self.members.current.voters.contains(&self.options.member);
            let others = candidates.filter(|id| is_leaving || !self.disks.is_fuller(*id));
            let progress = self.raft.raft.prs();
            most_caught_up(progress, with_room).or_else(|| most_caught_up(progress, others))
        });
        let refusal = match (self.leading, &self.transfer, to) {
            (None, ..) => Some(self.not_leader()),
            (Some(_), None, Some(_)) => None,
            _ => Some(Refusal::Overloaded),
        };
        let deadline = Instant::now() + handover_limit(self.options.election_timeout_ms);
        let transfer = Transfer { to: to.unwrap_or_default(), reply, deadline };
        if let Some(refusal) = refusal {
            transfer.fail(refusal);
            return;
        }
        tracing::info!(group = %self.options.group, to = %MemberName(transfer.to), "handing leadership over");
        self.raft.transfer_leader(transfer.to);
        self.transfer = Some(transfer);
    }

    /// Completes a leadership transfer once another member is leader.
    pub(super) fn observe_transfer(&mut self) {
        let (None, Some(leader)) = (self.leading, self.known_leader()) else { return };
        if let Some(reply) = self.transfer.take().and_then(|transfer| transfer.reply) {
            let _ = reply.send(Ok(leader));
        }
    }

    /// Aborts a leadership transfer that has timed out.
    pub(super) fn expire_transfer(&mut self) {
        if self.transfer.as_ref().is_some_and(|transfer| Instant::now() >= transfer.deadline)
            && let Some(transfer) = self.transfer.take()
        {
            tracing::warn!(
                group = %self.options.group, to = %MemberName(transfer.to), "the leadership transfer timed out"
            );
            let refusal =
                if self.leading.is_some() { Refusal::Overloaded } else { self.not_leader() };
            self.raft.raft.abort_leader_transfer();
            transfer.fail(refusal);
        }
    }
}

impl<D: Disk, S: Sequencer> RaftTask<D, S> {
    /// Starts timing a write or an fsync. One that is retried after a full disk is timed from its first attempt.
    pub(super) fn time_sync(&mut self, now: Instant, kind: Durability) {
        if self.persist.lacks_space() {
            return;
        }
        *self.metrics.syncing_since.lock() = Some(now);
        let upto = self.raft.store().last_index().0;
        match (self.leading, self.flush_mode(), kind) {
            (None, ..) => {}
            (_, FlushMode::Async, Durability::Durable) => {
                self.slow_disk.began_in_background(now, upto)
            }
            _ => self.slow_disk.began(now, upto),
        }
    }

    /// Called at every tick. Hands leadership over when this member's disk has been slow for a while.
    pub(super) fn check_slow_disk(&mut self, now: Instant) {
        if self.leading.is_some() {
            if self.slow_disk.needs_follower_sample() {
                let own = self.options.member;
                let others = self
                    .raft
                    .raft
                    .prs()
                    .iter()
                    .filter(|(id, _)| **id != own && !self.members.current.is_standby(**id));
                let matched = others.map(|(_, progress)| progress.matched).max().unwrap_or(0);
                self.slow_disk.followed(now, matched);
            }
            let under_way = self.transfer.is_some() || self.stopping.is_some();
            if !under_way && self.slow_disk.kept(now) {
                self.set_yields(false);
            }
            if !under_way && self.slow_disk.should_transfer(now) {
                self.transfer_for_slow_disk(now);
            }
        } else if self.recovery.yields && self.slow_disk.may_lead_again(now) {
            self.set_yields(false);
        }
    }

    fn transfer_for_slow_disk(&mut self, now: Instant) {
        tracing::warn!(
            group = %self.options.group, sync_ms = self.slow_disk.own_us / 1000,
            follower_ms = self.slow_disk.follower_us / 1000,
            "this leader's disk is slow and a follower's is not: letting another member lead"
        );
        self.slow_disk.gave(now);
        self.start_transfer(None, None);
        self.set_yields(self.transfer.is_some());
    }

    /// Does nothing unless the connected peers are a majority by themselves.
    pub(super) fn resign(&mut self) {
        let is_other = |id| id != self.options.member && self.is_connected(id);
        if self.leading.is_some() && self.members.current.is_quorum(is_other) {
            self.step_down();
            let raft = &mut self.raft.raft;
            // The longest timeout, so that the others campaign first.
            raft.set_randomized_election_timeout(2 * raft.election_timeout() - 1);
        }
    }

    pub(super) fn give_up_leading(&mut self) {
        self.recovery.yields_for_good = true;
        self.set_yields(true);
    }

    fn set_yields(&mut self, yields: bool) {
        let yields = yields || self.recovery.yields_for_good;
        if std::mem::replace(&mut self.recovery.yields, yields) != yields {
            self.report_to_all(ReportKind::Update);
        }
    }
}
