//! The broker's handle to its local Raft member.
//!
//! Invariant: no call blocks or touches raft. Each call sends a message to the Raft task (`RaftTask`), or reads the
//! state that this task last published.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use raft_log::{GroupMembers, LogIndex};
use raftmq_base::clock;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;

use crate::base::metrics::ReplicaMetrics;
use crate::base::status::{ReplicaStatus, Role};
use crate::history::Lineage;
use crate::machine::Refusal;
use crate::membership::change::{ChangeError, Reconfiguration};
use crate::peers::Roster;
use crate::peers::group_clock::GroupClock;
use crate::peers::identity::Identity;
use crate::raft_task::command::Command;
use crate::raft_task::disks::{Disks, GroupDisks};
use crate::raft_task::queue::ProposalQueue;
use crate::repair::refill::{self, Supply};
use crate::succession::Figures;

/// A handle to the local member, cheap to clone. The member stops when the last handle is dropped.
pub struct ReplicaHandle<P> {
    inner: Arc<Inner<P>>,
}

struct Inner<P> {
    queue: Arc<ProposalQueue<P>>,
    weight: fn(&P) -> usize,
    commands: mpsc::Sender<Command>,
    status: watch::Receiver<ReplicaStatus>,
    roster: Arc<Roster>,
    identity: Arc<Identity>,
    client_addr: String,
    metrics: Arc<ReplicaMetrics>,
    clock: Arc<GroupClock>,
    disks: Arc<Disks>,
    raft_task: AbortHandle,
    applying: AbortHandle,
}

impl<P> Clone for ReplicaHandle<P> {
    fn clone(&self) -> Self {
        ReplicaHandle { inner: Arc::clone(&self.inner) }
    }
}

/// The fields of a new handle.
pub(crate) struct HandleParts<P> {
    pub queue: Arc<ProposalQueue<P>>,
    pub weight: fn(&P) -> usize,
    pub commands: mpsc::Sender<Command>,
    pub status: watch::Receiver<ReplicaStatus>,
    pub identity: Arc<Identity>,
    pub client_addr: String,
    pub metrics: Arc<ReplicaMetrics>,
    pub clock: Arc<GroupClock>,
    pub disks: Arc<Disks>,
    pub raft_task: AbortHandle,
    pub applying: AbortHandle,
}

impl<P> ReplicaHandle<P> {
    pub(crate) fn new(parts: HandleParts<P>) -> Self {
        let inner = Inner {
            queue: parts.queue,
            weight: parts.weight,
            commands: parts.commands,
            status: parts.status,
            roster: Arc::clone(&parts.identity.roster),
            identity: parts.identity,
            client_addr: parts.client_addr,
            metrics: parts.metrics,
            clock: parts.clock,
            disks: parts.disks,
            raft_task: parts.raft_task,
            applying: parts.applying,
        };
        ReplicaHandle { inner: Arc::new(inner) }
    }

    /// Returns the high-water marks that a peer has reported for its own log.
    #[cfg(test)]
    pub(crate) fn heard_of(&self, peer: u64) -> raft_log::Heard {
        self.inner.roster.table()[&peer].heard()
    }

    /// Returns whether the peer's clock has been sampled.
    #[cfg(test)]
    pub(crate) fn knows_clock_of(&self, peer: u64) -> bool {
        self.inner.roster.table()[&peer].clock().is_some()
    }

    /// Submits a proposal from any thread, without blocking. Either the state machine responds when the entry is
    /// applied, or the sequencer rejects the proposal.
    ///
    /// # Errors
    /// Returns the proposal when this member does not lead ([`Refusal::NotLeader`]), when too many
    /// proposals wait ([`Refusal::Overloaded`]), or when the member is stopping
    /// ([`Refusal::ShuttingDown`]).
    pub fn propose(&self, proposal: P) -> Result<(), (P, Refusal)> {
        let weight = (self.inner.weight)(&proposal);
        self.inner.queue.push(proposal, weight)
    }

    /// Subscribes to the member's status.
    pub fn status(&self) -> watch::Receiver<ReplicaStatus> {
        self.inner.status.clone()
    }

    /// Notes that every member can prove the servers' secret. With accounts, this member then admits no other peer, and
    /// ends the connections of those that have proved nothing.
    pub fn require_proofs(&self) {
        self.inner.identity.admission.require_proofs();
    }

    /// Counters and histograms of the member's work.
    pub fn metrics(&self) -> &ReplicaMetrics {
        &self.inner.metrics
    }

    /// Returns the group's time in Unix milliseconds. Entry timestamps use this clock, so use it for delays relative to
    /// an entry.
    pub fn now_ms(&self) -> i64 {
        self.inner.clock.now_ms()
    }

    /// Returns the median of the members' wall clocks in Unix milliseconds. Use it for absolute times supplied by
    /// users. It differs from [`ReplicaHandle::now_ms`] after a majority of the clocks was set back.
    pub fn wall_clock_ms(&self) -> i64 {
        self.inner.clock.shown_ms()
    }

    /// Returns a time that a majority of the members' wall clocks is known not to exceed.
    pub fn confirmed_clock_ms(&self) -> Option<i64> {
        self.inner.clock.confirmed_ms()
    }

    /// Returns how far the local clock is ahead of the members' median, in milliseconds. Negative if it is behind.
    pub fn clock_ahead_ms(&self) -> i64 {
        clock::now_ms() - self.wall_clock_ms()
    }

    /// Records this member's disk usage in percent, which is then reported to the peers.
    pub fn note_disk_use(&self, used_percent: u8) {
        self.inner.disks.note_own_use(used_percent);
    }

    /// Sets the disk usage from which a member is not handed leadership.
    pub fn set_full_percent(&self, full_percent: u8) {
        self.inner.disks.set_full_percent(full_percent);
    }

    /// Returns the disk usage in percent that a peer reported last.
    pub fn disk_use_of(&self, peer: u64) -> u8 {
        self.inner.disks.used_percent_of(peer)
    }

    /// Returns whether a peer's disk is full while this member's is not.
    pub fn is_fuller(&self, peer: u64) -> bool {
        self.inner.disks.is_fuller(peer)
    }

    /// Returns what this member knows about its voters' disks and logs, if it leads.
    pub fn disk_figures(&self) -> Option<Figures> {
        self.inner.disks.figures.lock().clone()
    }

    /// Ends the handovers that this member begins by itself when its disk is slow.
    pub fn leave_succession_to_caller(&self) {
        self.inner.disks.caller_hands_over.store(true, Ordering::Relaxed);
    }

    /// Subscribes to the disk usage of the members needed for a quorum.
    pub fn disks(&self) -> watch::Receiver<GroupDisks> {
        self.inner.disks.group()
    }

    /// Returns the group's commit index, which may be beyond this member's log.
    pub fn group_commit(&self) -> LogIndex {
        let status = self.inner.status.borrow();
        let heard = LogIndex(self.inner.roster.leader_commit.lock().unwrap_or(0));
        if status.role == Role::Leader { status.commit } else { status.commit.max(heard) }
    }

    /// Returns whether this member is known to have all committed entries, so that the group could commit with it.
    pub fn has_committed_entries(&self) -> bool {
        let status = self.inner.status.borrow();
        let heard = *self.inner.roster.leader_commit.lock();
        // The member's own last entries may be those of a deposed leader, so they do not count.
        status.role == Role::Leader || heard.is_some_and(|it| status.commit.0 >= it)
    }

    /// Returns the number of queued proposals.
    pub fn waiting(&self) -> usize {
        self.inner.queue.waiting()
    }

    /// Returns the leader's client-facing address, if the leader is known and has announced it.
    pub fn leader_client_addr(&self) -> Option<String> {
        let (leader, own) = {
            let status = self.inner.status.borrow();
            (status.leader?, status.member)
        };
        if leader == own {
            return Some(self.inner.client_addr.clone());
        }
        self.inner.roster.table().get(&leader)?.client_addr()
    }

    /// Waits until this member's state contains everything acknowledged before the call.
    ///
    /// # Errors
    /// [`Refusal::NotLeader`] when this member does not lead, or stops leading meanwhile.
    pub async fn read_index(&self) -> Result<LogIndex, Refusal> {
        self.ask(Command::ReadIndex).await
    }

    /// Waits until a majority has confirmed that this member leads. Unlike a read index, this waits for no disk.
    pub async fn confirm_lead(&self) -> Result<(), Refusal> {
        self.ask(Command::ConfirmLead).await.map(drop)
    }

    /// Hands leadership to `to`, or to the connected member whose log is most complete. Returns the
    /// id of the new leader.
    ///
    /// # Errors
    /// [`Refusal::NotLeader`] when this member does not lead. [`Refusal::Overloaded`] when no other member took over
    /// within [`handover_limit`](crate::base::options::handover_limit): this member still leads, and serves.
    pub async fn transfer_leader(&self, to: Option<u64>) -> Result<u64, Refusal> {
        self.ask(|reply| Command::TransferLeader { to, reply }).await
    }

    /// Stops leading without a successor, so that the others hold an election. This needs no message to arrive.
    pub async fn resign(&self) {
        // A member whose Raft task has exited does not lead.
        let _ = self.inner.commands.send(Command::Resign).await;
    }

    /// Tells the peers not to hand leadership to this member any more, because it is about to stop.
    pub async fn give_up_leading(&self) {
        // A send error means that the Raft task has exited, so this member is not leader anyway.
        let _ = self.inner.commands.send(Command::GiveUpLeading).await;
    }

    /// Subscribes to this member's view of the group membership.
    pub fn group_members(&self) -> watch::Receiver<Arc<GroupMembers>> {
        self.inner.roster.watch()
    }

    /// Returns the last log index that a peer reported, possibly before this member restarted.
    pub fn claimed_by(&self, peer: u64) -> LogIndex {
        LogIndex(
            self.inner.roster.table().get(&peer).map_or(0, |peer| peer.heard().current().index),
        )
    }

    /// Asks the peers for the segment before the start of this member's log.
    pub async fn fetch_earlier_segment<D: raft_log::Disk>(
        &self,
        log: &raft_log::LogReader<D>,
    ) -> Supply {
        refill::from_peers(&self.inner.identity, log).await
    }

    /// The history to which this member's log belongs.
    pub fn lineage(&self) -> &Lineage {
        &self.inner.roster.lineage
    }

    /// Returns the peers that were heard a moment ago.
    pub fn heard_peers(&self) -> Vec<u64> {
        self.inner
            .roster
            .table()
            .values()
            .filter(|peer| peer.is_alive())
            .map(|peer| peer.id)
            .collect()
    }

    /// For how long this member has had no connection to a peer.
    pub fn absence_of(&self, peer: u64) -> Duration {
        self.inner.roster.table().get(&peer).map_or(Duration::ZERO, |peer| peer.absence())
    }

    /// Starts a membership change, and returns the membership once its target is committed. The current or any later
    /// leader completes the change.
    ///
    /// # Errors
    /// [`Refusal::Overloaded`] while an earlier step is in flight, and [`Refusal::Unknown`] when leadership was lost.
    /// The request may be repeated after any refusal.
    pub async fn reconfigure(
        &self,
        change: Reconfiguration,
    ) -> Result<Arc<GroupMembers>, ChangeError> {
        let (mut members, mut status) = (self.group_members(), self.status());
        let term = status.borrow().term;
        let proposed = self.ask(|reply| Command::ChangeMembers(change, reply)).await?;
        tokio::select! {
            biased;
            _ = members.wait_for(|adopted| adopted.version >= proposed.version) => {}
            _ = status.wait_for(|status| !status.serving || status.term != term) => {}
        }
        let adopted = self.inner.roster.membership();
        let is_adopted = adopted.goal == proposed.goal && adopted.standbys == proposed.standbys;
        if is_adopted { Ok(adopted) } else { Err(Refusal::Unknown.into()) }
    }

    /// Shuts the member down gracefully: stops accepting proposals, transfers leadership if possible, and fsyncs
    /// everything. Returns when the member's tasks have exited.
    pub async fn shutdown(&self) {
        let (reply, done) = oneshot::channel();
        if self.inner.commands.send(Command::Shutdown(reply)).await.is_ok() {
            // An error means that the Raft task has exited, which is what the caller wants.
            let _ = done.await;
        }
    }

    async fn ask<T, E: From<Refusal>>(
        &self,
        command: impl FnOnce(oneshot::Sender<Result<T, E>>) -> Command,
    ) -> Result<T, E> {
        let (reply, answer) = oneshot::channel();
        if self.inner.commands.send(command(reply)).await.is_err() {
            return Err(Refusal::ShuttingDown.into());
        }
        answer.await.unwrap_or(Err(Refusal::ShuttingDown.into()))
    }

    /// Aborts the member as if it were killed: it writes, syncs and sends nothing more. For tests, and for a process
    /// that is about to exit.
    pub fn abort(&self) {
        self.inner.raft_task.abort();
        self.inner.applying.abort();
    }
}
