//! The handle by which the broker uses its member of the group.
//!
//! Invariant: no call blocks or touches raft. Each call sends a message to the owner, or reads what the owner published
//! last.

use std::sync::Arc;
use std::time::Duration;

use raft_log::{GroupMembers, LogIndex, Membership, Position, Term};
use raftmq_base::clock;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::AbortHandle;

use super::change::{ChangeError, Reconfiguration};
use super::disks::{Disks, GroupDisks};
use super::group_clock::GroupClock;
use super::history::Lineage;
use super::machine::Refusal;
use super::peers::Roster;
use super::queue::ProposalQueue;
use super::stats::ReplicaFigures;

/// The role of a member in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Role {
    /// The member follows a leader, or waits for one.
    #[default]
    Follower,
    /// The member stands for election, or holds a pre-vote.
    Candidate,
    /// The member leads.
    Leader,
    /// The member lost its votes or log entries. It stands for election once its log is complete
    /// again.
    Recovering,
}

/// How the leader replicates to a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PeerState {
    /// Not known, because this member does not lead.
    #[default]
    Unknown,
    /// The leader looks for the last entry on which both logs agree.
    Probe,
    /// The leader sends entries.
    Replicate,
    /// The leader sends a snapshot.
    Snapshot,
}

/// A peer as this member sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerStatus {
    /// The peer's raft id.
    pub id: u64,
    /// Highest index known to be stored on the peer; zero when this member does not lead.
    pub matched: LogIndex,
    /// How the leader replicates to the peer.
    pub state: PeerState,
    /// Whether this member's connection to the peer is open.
    pub connected: bool,
    /// Whether the peer may lead, by its last report.
    pub may_lead: bool,
    /// Where clients reach the peer, once the peer has announced it.
    pub client_addr: Option<String>,
    /// The highest feature level that the peer's program knows, from the handshake of the last connection. Zero before
    /// the first handshake, and for programs older than feature levels.
    pub level: u32,
}

/// The status that a member publishes. Changes of role, term, leader, `serving` and connections are
/// published at once, the numbers at every tick.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ReplicaStatus {
    /// The member's raft id.
    pub member: u64,
    /// The member's role.
    pub role: Role,
    /// The member's current term.
    pub term: Term,
    /// The leader known to the member; may be the member itself.
    pub leader: Option<u64>,
    /// The member leads and has applied everything up to the first entry of its own term.
    pub serving: bool,
    /// Highest committed index.
    pub commit: LogIndex,
    /// Highest applied index.
    pub applied: LogIndex,
    /// First index kept in the log.
    pub first_index: LogIndex,
    /// Last index in the log.
    pub last_index: LogIndex,
    /// Where the log begins.
    pub first_position: Position,
    /// Where the log ends.
    pub last_position: Position,
    /// The other members.
    pub peers: Vec<PeerStatus>,
}

impl ReplicaStatus {
    /// Whether an entry that this leader appends reaches the peer at once: the peer is connected, and raft need not
    /// look for the end of the peer's log first.
    ///
    /// After a connection broke, raft probes the peer until the peer answers an append. Raft appends nothing to a peer
    /// that has all entries. So while there are no writes, such a peer stays in the probing state.
    pub fn reaches(&self, peer: &PeerStatus) -> bool {
        peer.connected && (peer.state == PeerState::Replicate || peer.matched >= self.last_index)
    }
}

/// A request from a handle to the owner.
pub(super) enum Command {
    ReadIndex(oneshot::Sender<Result<LogIndex, Refusal>>),
    TransferLeader { to: Option<u64>, reply: oneshot::Sender<Result<u64, Refusal>> },
    GiveUpLeading,
    ChangeMembers(Reconfiguration, ChangeReply),
    Shutdown(oneshot::Sender<()>),
}

/// A member of a group, cheap to clone. The member stops when the last handle is dropped.
pub struct ReplicaHandle<P> {
    inner: Arc<Inner<P>>,
}

struct Inner<P> {
    queue: Arc<ProposalQueue<P>>,
    weight: fn(&P) -> usize,
    commands: mpsc::Sender<Command>,
    status: watch::Receiver<ReplicaStatus>,
    roster: Arc<Roster>,
    client_addr: String,
    figures: Arc<ReplicaFigures>,
    clock: Arc<GroupClock>,
    disks: Arc<Disks>,
    owning: AbortHandle,
    applying: AbortHandle,
}

impl<P> Clone for ReplicaHandle<P> {
    fn clone(&self) -> Self {
        ReplicaHandle { inner: Arc::clone(&self.inner) }
    }
}

/// The fields of a new handle.
pub(super) struct HandleParts<P> {
    pub queue: Arc<ProposalQueue<P>>,
    pub weight: fn(&P) -> usize,
    pub commands: mpsc::Sender<Command>,
    pub status: watch::Receiver<ReplicaStatus>,
    pub roster: Arc<Roster>,
    pub client_addr: String,
    pub figures: Arc<ReplicaFigures>,
    pub clock: Arc<GroupClock>,
    pub disks: Arc<Disks>,
    pub owning: AbortHandle,
    pub applying: AbortHandle,
}

impl<P> ReplicaHandle<P> {
    pub(super) fn new(parts: HandleParts<P>) -> Self {
        let inner = Inner {
            queue: parts.queue,
            weight: parts.weight,
            commands: parts.commands,
            status: parts.status,
            roster: parts.roster,
            client_addr: parts.client_addr,
            figures: parts.figures,
            clock: parts.clock,
            disks: parts.disks,
            owning: parts.owning,
            applying: parts.applying,
        };
        ReplicaHandle { inner: Arc::new(inner) }
    }

    /// What a peer claimed about its own log.
    #[cfg(test)]
    pub(super) fn heard_of(&self, peer: u64) -> raft_log::Heard {
        self.inner.roster.table()[&peer].heard()
    }

    /// Whether a peer has said what its clock shows.
    #[cfg(test)]
    pub(super) fn knows_clock_of(&self, peer: u64) -> bool {
        self.inner.roster.table()[&peer].clock().is_some()
    }

    /// Hands in a proposal, from any thread, without waiting. The machine answers it when its entry is applied, or the
    /// sequencer refuses it.
    ///
    /// # Errors
    /// Returns the proposal when this member does not lead ([`Refusal::NotLeader`]), when too many
    /// proposals wait ([`Refusal::Overloaded`]), or when the member is stopping
    /// ([`Refusal::ShuttingDown`]).
    pub fn propose(&self, proposal: P) -> Result<(), (P, Refusal)> {
        let weight = (self.inner.weight)(&proposal);
        self.inner.queue.push(proposal, weight)
    }

    /// The member's status, now and whenever it changes.
    pub fn status(&self) -> watch::Receiver<ReplicaStatus> {
        self.inner.status.clone()
    }

    /// Counters and histograms of the member's work.
    pub fn figures(&self) -> &ReplicaFigures {
        &self.inner.figures
    }

    /// The group's time in milliseconds since the Unix epoch. Entries are stamped with it, so whatever is due some time
    /// after an entry is compared with it.
    pub fn now_ms(&self) -> i64 {
        self.inner.clock.now_ms()
    }

    /// What most members' clocks show, in milliseconds since the Unix epoch. Whatever is due at a time that users name
    /// is compared with it. It differs from [`ReplicaHandle::now_ms`] after most clocks were set back.
    pub fn wall_clock_ms(&self) -> i64 {
        self.inner.clock.shown_ms()
    }

    /// How far this machine's clock is ahead of what most members' clocks show, in milliseconds. Negative if it is
    /// behind.
    pub fn clock_ahead_ms(&self) -> i64 {
        clock::now_ms() - self.wall_clock_ms()
    }

    /// Notes how full this member's disk is, in percent. The other members are told.
    pub fn note_disk_use(&self, used_percent: u8) {
        self.inner.disks.note_own_use(used_percent);
    }

    /// How full the disks are that the group needs, now and whenever that changes.
    pub fn disks(&self) -> watch::Receiver<GroupDisks> {
        self.inner.disks.group()
    }

    /// Proposals that wait to become entries.
    pub fn waiting(&self) -> usize {
        self.inner.queue.waiting()
    }

    /// Where clients reach the leader, if the leader is known and has announced its address.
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

    /// Hands leadership to `to`, or to the connected member whose log is most complete. Returns the
    /// id of the new leader.
    ///
    /// # Errors
    /// [`Refusal::NotLeader`] when this member does not lead. [`Refusal::Overloaded`] when no other member took over
    /// within [`handover_limit`](super::handover_limit): this member still leads, and serves.
    pub async fn transfer_leader(&self, to: Option<u64>) -> Result<u64, Refusal> {
        self.ask(|reply| Command::TransferLeader { to, reply }).await
    }

    /// Tells the peers not to hand leadership to this member any more, because it is about to stop.
    pub async fn give_up_leading(&self) {
        // An error means that the owner has ended, so it does not lead.
        let _ = self.inner.commands.send(Command::GiveUpLeading).await;
    }

    /// The group's members as this member knows them, now and whenever they change.
    pub fn group_members(&self) -> watch::Receiver<Arc<GroupMembers>> {
        self.inner.roster.watch()
    }

    /// The released shape of [`ReplicaHandle::group_members`].
    pub fn members(&self) -> watch::Receiver<Arc<Membership>> {
        self.inner.roster.released.subscribe()
    }

    /// How far a peer's log reached when it last said so, also before this member's start.
    pub fn claimed_by(&self, peer: u64) -> LogIndex {
        LogIndex(
            self.inner.roster.table().get(&peer).map_or(0, |peer| peer.heard().current().index),
        )
    }

    /// The history to which this member's log belongs.
    pub fn lineage(&self) -> &Lineage {
        &self.inner.roster.lineage
    }

    /// For how long this member has had no connection to a peer.
    pub fn absence_of(&self, peer: u64) -> Duration {
        self.inner.roster.table().get(&peer).map_or(Duration::ZERO, |peer| peer.absence())
    }

    /// Begins a change of members, and returns the membership once its goal is committed. Whoever leads finishes the
    /// change. All members must run a program that knows such changes.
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

    /// Stops the member in order. It takes no more proposals, hands leadership over if another
    /// member can take it, and syncs everything. Returns when the member's tasks have ended.
    pub async fn shutdown(&self) {
        let (reply, done) = oneshot::channel();
        if self.inner.commands.send(Command::Shutdown(reply)).await.is_ok() {
            // An error means that the owner has ended, which is what the caller wants.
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

    /// Ends the member as a kill would: from now on it writes, syncs and sends nothing. For tests, and for a process
    /// that is about to end.
    pub fn abort(&self) {
        self.inner.owning.abort();
        self.inner.applying.abort();
    }
}

/// Gets the membership that has the goal of a request. It may not be committed yet.
pub(crate) type ChangeReply = oneshot::Sender<Result<GroupMembers, ChangeError>>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_has_everything_is_reached_in_any_state() {
        let status = ReplicaStatus { last_index: LogIndex(10), ..ReplicaStatus::default() };
        let peer = |connected, state, matched| PeerStatus {
            id: 2,
            matched: LogIndex(matched),
            state,
            connected,
            may_lead: true,
            client_addr: None,
            level: 0,
        };
        assert!(status.reaches(&peer(true, PeerState::Replicate, 3)));
        assert!(status.reaches(&peer(true, PeerState::Probe, 10)));
        assert!(!status.reaches(&peer(true, PeerState::Probe, 9)));
        assert!(!status.reaches(&peer(false, PeerState::Replicate, 10)));
    }
}
