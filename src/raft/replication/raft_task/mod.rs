//! The Raft task, which owns the `RawNode`. No other task touches the node.
//!
//! Each loop iteration drains its inputs in bounded batches, steps raft, and writes the result to the log. Only then
//! does it sequence queued proposals: all earlier entries are in the log, so the next index and position are exact.
//!
//! Invariants: a leader sends entries before its own fsync; other members acknowledge only durable state. The callers
//! waiting for an entry get exactly one response: from the state machine when the entry is applied, or "unknown" when
//! this task abandons it.

pub(crate) mod command;
mod commit_notices;
mod committed;
mod disk_space;
pub(crate) mod disks;
mod duties;
mod early_election;
mod election;
pub(crate) mod fatal;
mod fetch;
mod hard_state_tracker;
mod history;
mod lead;
mod leader_silences;
pub mod linger;
mod members;
mod older_copy;
mod persist;
mod proposals;
pub(crate) mod queue;
mod reads;
mod ready;
mod recovery;
mod status;
mod status_publisher;
mod sync_times;
mod transfer;
mod vote_wait;

use std::collections::BTreeSet;
use std::sync::Arc;

use raft::eraftpb::MessageType;
use raft::raw_node::is_local_msg;
use raft::{RawNode, SnapshotStatus, StateRole};
use raft_log::{Disk, Log, LogError, LogIndex, LogReader, ReceivedSnapshot};
use raftmq_base::log_throttle::LogThrottle;
use raftmq_base::member_name::MemberName;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Duration, Instant};

use crate::apply::applier::Applier;
use crate::base::alarm::Alarm;
use crate::base::metrics::ReplicaMetrics;
use crate::base::options::ReplicaOptions;
use crate::history::Lineage;
use crate::machine::{Refusal, Sequencer};
use crate::peers::group_clock::GroupClock;
use crate::peers::peer::PeerEvent;
use crate::peers::{Peers, heard};
use crate::recovery::tracker::RecoveryTracker;
use crate::succession::Succession;
use crate::wire::Envelope;
use command::Command;
use commit_notices::CommitNotices;
use disks::Disks;
use duties::{Fetches, HistoryIdEntry, Leading, Members, Transfer};
use election::Election;
use fatal::{MemberError, end_member};
use hard_state_tracker::HardStateTracker;
use persist::Persist;
use proposals::Proposals;
use queue::ProposalQueue;
use reads::Reads;
use status_publisher::StatusPublisher;
use sync_times::SyncTimes;

/// Maximum peer events per loop iteration, before ticks, proposals and disk I/O are handled.
const EVENTS_PER_TURN: usize = 128;
/// How often a member retries writes on a full disk, and an idle log preallocates more of its next segment.
const SPACE_POLL: Duration = Duration::from_millis(200);
/// How long a graceful shutdown waits for uncommitted entries and for a new leader. A leadership transfer that started
/// within this time may finish.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_millis(1500);

/// A graceful shutdown in progress.
struct Stopping {
    replies: Vec<oneshot::Sender<()>>,
    deadline: Instant,
}

/// The Raft task's input channels.
struct Inbox {
    events: mpsc::Receiver<PeerEvent>,
    commands: mpsc::Receiver<Command>,
    wake: Arc<Notify>,
}

/// The applier's handle, task and last observed progress.
struct Applying<P> {
    applier: Applier<P>,
    task: JoinHandle<()>,
    /// The applied index when the Raft task last checked.
    applied: LogIndex,
}

/// Deadlines of the Raft task's periodic work.
struct Timers {
    next_tick: Instant,
    next_space_poll: Instant,
    alarm: Alarm,
}

/// State of the Raft task; see [`RaftTask::run`].
pub(super) struct RaftTask<D: Disk, S: Sequencer> {
    options: ReplicaOptions,
    raft: RawNode<Log<D>>,
    reader: LogReader<D>,
    peers: Peers,
    members: Members<D>,
    lineage: Arc<Lineage>,
    /// The entry that commits a history id which this leader generated mid-term.
    naming: Option<HistoryIdEntry>,
    inbox: Inbox,
    proposals: Proposals<S>,
    leading: Option<Leading>,
    /// Limits the log lines about an opening proposal that finds no room.
    waits_for_space: LogThrottle,
    persist: Persist,
    hard_state: HardStateTracker,
    applying: Applying<S::Pending>,
    fetches: Fetches,
    reads: Reads,
    election: Election,
    transfer: Option<Transfer>,
    unreachable: BTreeSet<u64>,
    timers: Timers,
    status: StatusPublisher,
    stopping: Option<Stopping>,
    commit_notices: CommitNotices,
    recovery: RecoveryTracker,
    /// An event has shown that this member must end.
    failure: Option<MemberError>,
    /// The data of the snapshot that raft has accepted, until it is installed.
    received: Option<ReceivedSnapshot>,
    sync_times: SyncTimes,
    succession: Succession,
    metrics: Arc<ReplicaMetrics>,
    clock: Arc<GroupClock>,
    disks: Arc<Disks>,
}

/// The arguments of [`RaftTask::new`].
pub(super) struct RaftTaskParts<D: Disk, S: Sequencer> {
    pub options: ReplicaOptions,
    pub raft: RawNode<Log<D>>,
    pub peers: Peers,
    pub events: mpsc::Receiver<PeerEvent>,
    pub commands: mpsc::Receiver<Command>,
    pub wake: Arc<Notify>,
    pub sequencer: S,
    pub queue: Arc<ProposalQueue<S::Proposal>>,
    pub applier: Applier<S::Pending>,
    pub applying: JoinHandle<()>,
    pub status: tokio::sync::watch::Sender<crate::base::status::ReplicaStatus>,
    pub metrics: Arc<ReplicaMetrics>,
    pub clock: Arc<GroupClock>,
    pub disks: Arc<Disks>,
}

impl<D: Disk, S: Sequencer> RaftTask<D, S> {
    pub fn new(parts: RaftTaskParts<D, S>) -> Self {
        let now = Instant::now();
        let timers = Timers {
            next_tick: now + Duration::from_millis(parts.options.tick_ms),
            next_space_poll: now + SPACE_POLL,
            alarm: Alarm::new(),
        };
        let applied = parts.applier.applied();
        let membership = parts.peers.roster().membership();
        RaftTask {
            members: Members::new(membership, parts.raft.store().members_file(), now),
            lineage: Arc::clone(&parts.peers.roster().lineage),
            naming: None,
            status: StatusPublisher::new(parts.status, parts.options.member),
            sync_times: SyncTimes::default(),
            succession: Succession::default(),
            options: parts.options,
            recovery: RecoveryTracker::new(parts.raft.store(), now),
            reader: parts.raft.store().reader(),
            hard_state: HardStateTracker::new(parts.raft.raft.hard_state()),
            raft: parts.raft,
            peers: parts.peers,
            inbox: Inbox { events: parts.events, commands: parts.commands, wake: parts.wake },
            proposals: Proposals::new(parts.sequencer, parts.queue),
            leading: None,
            waits_for_space: LogThrottle::default(),
            persist: Persist::new(now),
            applying: Applying { applier: parts.applier, task: parts.applying, applied },
            fetches: Fetches::default(),
            reads: Reads::default(),
            election: Election::default(),
            transfer: None,
            unreachable: BTreeSet::new(),
            timers,
            stopping: None,
            commit_notices: CommitNotices::default(),
            failure: None,
            received: None,
            metrics: parts.metrics,
            clock: parts.clock,
            disks: parts.disks,
        }
    }

    /// Runs until shutdown or a fatal error.
    pub async fn run(mut self) {
        match self.work().await {
            Ok(()) => {}
            // Shutdown interrupted a wait for disk space. The unwritten data was never acknowledged.
            Err(MemberError::Log(LogError::NoSpace { .. })) if self.stopping.is_some() => {}
            Err(error) => {
                let (group, member) = (&self.options.group, self.options.member);
                end_member(group, member, &error, &self.options.on_fatal);
                self.close();
                return;
            }
        }
        self.close();
        if let Err(error) = self.last_sync().await {
            end_member(&self.options.group, self.options.member, &error, &self.options.on_fatal);
        }
        tracing::info!(
            group = %self.options.group, member = %MemberName(self.options.member), "member stopped"
        );
        let replies = self.stopping.take().map(|stopping| stopping.replies);
        let RaftTask { applying: Applying { applier, task, .. }, raft, .. } = self;
        // The applier ends when its queue is dropped. The log's files are released before the
        // callers are told.
        drop(applier);
        let _ = task.await;
        drop(raft);
        for reply in replies.into_iter().flatten() {
            let _ = reply.send(());
        }
    }

    async fn work(&mut self) -> Result<(), MemberError> {
        self.log_members();
        self.resume_recovery().await?;
        if self.peers.table().is_empty() && self.recovery.is_whole() {
            // A group of one member need not wait for others. Before an election raft reads the
            // entries that it believes unapplied, and `ready` reports the applied ones.
            self.ready().await?;
            self.campaign();
        }
        loop {
            let more = self.turn().await?;
            if self.may_stop() {
                return Ok(());
            }
            self.wait(more).await?;
        }
    }

    /// Runs one iteration of the event loop. Returns `true` if more work is ready.
    async fn turn(&mut self) -> Result<bool, MemberError> {
        self.adopt_members()?;
        self.advance_recovery().await?;
        let full = self.take_events();
        self.check_rollback().await?;
        if let Some(failure) = self.failure.take() {
            return Err(failure);
        }
        self.take_commands();
        self.tick_if_due()?;
        self.campaign_if_due();
        self.applied()?;
        self.ask_reads();
        self.change_members();
        self.keep_history().await?;
        self.keep_proof_rule()?;
        self.ready().await?;
        let more = self.propose().await?;
        self.begin_fetches();
        self.sync();
        self.settle_waiting();
        self.advance_stop();
        self.announce_commit();
        self.wake_for_applied();
        if self.status.is_due(&self.raft, self.leading, &self.peers, self.recovery.is_lost()) {
            self.publish_status();
        }
        Ok(full || more || self.raft.has_ready())
    }

    /// Waits for the next event, or only yields when `more` work is ready.
    async fn wait(&mut self, more: bool) -> Result<(), MemberError> {
        let mut timer = self.timers.next_tick;
        if let Some(early) = &self.election.early {
            timer = timer.min(early.at());
        }
        if let Some(due) = self.commit_notices.due() {
            timer = timer.min(due);
        }
        if let Some(until) = self.proposals.take_wait() {
            timer = timer.min(until);
        }
        tokio::select! {
            biased;
            released = self.persist.finished() => match released {
                // Retried at the next free-space check, which returns the error if the log has failed permanently.
                Err(LogError::NoSpace { .. }) => {}
                released => self.synced(released?),
            },
            brought = self.fetches.next() => self.fetched(brought?)?,
            event = self.inbox.events.recv() => match event {
                Some(event) => self.take_event(event),
                None => unreachable!("the transport lives as long as the owner"),
            },
            command = self.inbox.commands.recv(), if self.stopping.is_none() => self.take_command(command),
            () = self.inbox.wake.notified() => {}
            () = self.timers.alarm.at(timer) => {}
            () = std::future::ready(()), if more => {}
        }
        if more {
            // Yield, because the connection tasks and the applier share these threads.
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    fn take_events(&mut self) -> bool {
        for _ in 0..EVENTS_PER_TURN {
            if self.recovery.has_changed() {
                return true;
            }
            match self.inbox.events.try_recv() {
                Ok(event) => self.take_event(event),
                Err(_) => return false,
            }
        }
        true
    }

    fn take_event(&mut self, event: PeerEvent) {
        match event {
            // A snapshot comes on a connection of its own, with its data.
            PeerEvent::Envelope(Envelope::Raft(message)) if message.has_snapshot() => {}
            PeerEvent::Envelope(Envelope::Raft(message)) => self.step(message),
            PeerEvent::Snapshot(received) => {
                let (message, snapshot) = *received;
                self.step(message);
                let accepted = self.raft.snap().map(|it| LogIndex(it.get_metadata().index));
                if accepted == Some(snapshot.file().boundary().index) {
                    self.received = Some(snapshot);
                }
            }
            PeerEvent::DiskFailed(error) => self.failure = Some(error.into()),
            PeerEvent::Envelope(Envelope::Report { from, report, .. }) => {
                self.take_report(from, report);
            }
            PeerEvent::Closed(peer) => self.peer_closed(peer),
            PeerEvent::Reachable { peer } => self.reachable(peer),
            PeerEvent::SnapshotSent { to, delivered } => {
                let status =
                    if delivered { SnapshotStatus::Finish } else { SnapshotStatus::Failure };
                self.raft.report_snapshot(to, status);
            }
        }
        self.observe_role();
    }

    fn step(&mut self, mut message: raft::eraftpb::Message) {
        let kind = message.get_msg_type();
        // Ignore forwarded proposals and reads: a member accepts those only locally.
        if is_local_msg(kind) || matches!(kind, MessageType::MsgPropose | MessageType::MsgReadIndex)
        {
            return;
        }
        if !self.fits_members(&mut message) {
            return;
        }
        if !self.recovery.is_whole() && !self.accept_while_recovering(&mut message) {
            return;
        }
        if kind == MessageType::MsgHeartbeat && self.misses_entries(&message) {
            return;
        }
        if kind == MessageType::MsgAppend && !self.has_space_for(&message) {
            return;
        }
        if kind == MessageType::MsgAppend
            && let Some(contradiction) = self.contradiction(&message)
        {
            self.failure = Some(contradiction);
            return;
        }
        if message.term >= self.raft.raft.term && !self.lineage.admits(&message) {
            return;
        }
        if kind == MessageType::MsgRequestVoteResponse
            && self.raft.raft.state == StateRole::PreCandidate
        {
            self.election.votes.came_late(Instant::now(), message.term);
        }
        let sent_before = self.raft.raft.msgs.len();
        if let Err(error) = self.raft.step(message) {
            tracing::debug!(group = %self.options.group, reason = %error, "message rejected");
        }
        let asks_vote =
            matches!(kind, MessageType::MsgRequestVote | MessageType::MsgRequestPreVote);
        let granted = asks_vote
            && self
                .raft
                .raft
                .msgs
                .get(sent_before..)
                .is_some_and(|sent| sent.iter().any(|answer| !answer.reject));
        if granted && let Some(early) = &mut self.election.early {
            early.postpone(Instant::now());
        }
    }

    /// Returns an error if the leader has another entry where this member has a committed one. Raft takes for granted
    /// that this cannot happen, and would answer as if the logs were equal.
    fn contradiction(&self, append: &raft::eraftpb::Message) -> Option<MemberError> {
        let raft = &self.raft.raft;
        if append.term < raft.term || append.index > raft.raft_log.committed {
            return None;
        }
        // A compacted entry cannot be compared.
        let own_term = raft.raft_log.term(append.index).ok()?;
        let (index, leader_term) = (append.index, append.log_term);
        (own_term != leader_term && own_term != 0).then_some(MemberError::Contradicted {
            index,
            own_term,
            leader: append.from,
            leader_term,
        })
    }

    /// Ticks raft at most once per iteration and skips missed ticks. After a process pause, queued messages are thus
    /// read first, and the pause does not count towards the election timeout.
    fn tick_if_due(&mut self) -> Result<(), MemberError> {
        let now = Instant::now();
        if now < self.timers.next_tick {
            return Ok(());
        }
        let tick_ms = self.options.tick_ms;
        #[cfg(madsim)]
        let tick_ms = raftmq_base::hooks::buggify::tick_ms(tick_ms);
        self.timers.next_tick = now + Duration::from_millis(tick_ms);
        let may_stand =
            self.recovery.is_whole() && !self.would_lead_unsynced() && !self.lineage.is_fenced();
        if may_stand && !self.awaits_stored_votes(now) {
            self.tick_raft(now);
        }
        self.request_reports();
        self.announce_claim(now);
        self.report_space();
        self.compare_disks(now);
        self.observe_role();
        self.expire_transfer();
        self.status.tick();
        if now >= self.timers.next_space_poll {
            self.timers.next_space_poll = now + SPACE_POLL;
            self.raft.store().look_for_space()?;
            self.raft.store().fill_at_rest();
            self.persist.try_again();
        }
        if self.applying.task.is_finished() && self.stopping.is_none() {
            // The applier has logged its error. Entries that commit from now on would never be
            // answered.
            self.start_stop(None);
        }
        Ok(())
    }

    /// Sends the commit index in a heartbeat if no append has carried it in time.
    fn announce_commit(&mut self) {
        let committed = self.raft.raft.raft_log.committed;
        let leads = self.leading.is_some();
        if self.commit_notices.is_overdue(leads.then_some(committed), Instant::now()) {
            self.raft.ping();
        }
    }

    /// Handles the applier's progress since the last call.
    fn applied(&mut self) -> Result<(), MemberError> {
        self.applying.applier.push();
        let applied = self.applying.applier.applied();
        if applied > self.applying.applied {
            self.applying.applied = applied;
            self.reads.applied(applied);
            self.begin_serving();
        }
        if let Some(boundary) = self.applying.applier.take_compaction() {
            let before = self.raft.store().first_position();
            let first = self.raft.mut_store().begin_at(boundary)?;
            if first > before {
                tracing::info!(
                    group = %self.options.group, from = before.0, to = first.0, "log compacted"
                );
            }
        }
        Ok(())
    }

    fn wake_for_applied(&self) {
        let serving_at = self.leading.and_then(|leading| leading.awaited());
        let mut wanted = [serving_at, self.reads.next_index()].into_iter().flatten().min();
        let throttled = self.applying.applier.backlog_bytes() > self.options.unapplied_bytes_max;
        if throttled || self.stopping.is_some() {
            wanted = Some(LogIndex(self.applying.applier.applied().0 + 1));
        }
        self.applying.applier.wake_at(wanted);
    }

    fn take_commands(&mut self) {
        while let Ok(command) = self.inbox.commands.try_recv() {
            self.take_command(Some(command));
        }
    }

    fn take_command(&mut self, command: Option<Command>) {
        match command {
            Some(Command::ReadIndex(reply)) if self.leading.is_some() => self.reads.push(reply),
            Some(Command::ConfirmLead(reply)) if self.leading.is_some() => {
                self.reads.confirm(reply)
            }
            Some(Command::ReadIndex(reply) | Command::ConfirmLead(reply)) => {
                let _ = reply.send(Err(self.not_leader()));
            }
            Some(Command::TransferLeader { to, reply }) => self.start_transfer(to, Some(reply)),
            Some(Command::Resign) => self.resign(),
            Some(Command::GiveUpLeading) => self.give_up_leading(),
            Some(Command::ChangeMembers(change, reply)) => self.members.ask(change, reply),
            Some(Command::Shutdown(reply)) => self.start_stop(Some(reply)),
            None => self.start_stop(None),
        }
    }

    fn not_leader(&self) -> Refusal {
        Refusal::NotLeader { leader: self.known_leader() }
    }

    /// The leader, if it is another member. A removed member knows it from handshakes.
    fn known_leader(&self) -> Option<u64> {
        if self.lineage.is_fenced() {
            return None;
        }
        if !self.is_member() {
            return self.peers.table().values().find(|peer| peer.leads()).map(|peer| peer.id);
        }
        let leader = self.raft.raft.leader_id;
        (leader != raft::INVALID_ID && leader != self.options.member).then_some(leader)
    }

    fn start_stop(&mut self, reply: Option<oneshot::Sender<()>>) {
        let stopping = self.stopping.get_or_insert_with(|| Stopping {
            replies: Vec::new(),
            deadline: Instant::now() + SHUTDOWN_TIMEOUT,
        });
        stopping.replies.extend(reply);
        self.proposals.stop();
    }

    /// Advances shutdown on a leader: finishes the accepted proposals, then transfers leadership.
    fn advance_stop(&mut self) {
        let in_time = self.stopping.as_ref().is_some_and(|stop| Instant::now() < stop.deadline);
        if !in_time || self.leading.is_none() || self.transfer.is_some() {
            return;
        }
        let idle = self.proposals.is_idle();
        if idle && self.peers.table().values().any(|peer| peer.connected()) {
            self.start_transfer(None, None);
        }
    }

    fn may_stop(&self) -> bool {
        let Some(stopping) = &self.stopping else { return false };
        let alone = !self.peers.table().values().any(|peer| peer.connected());
        let idle = self.proposals.is_idle();
        // The new leader may need this member's vote, so this member stays until there is a leader.
        let dispensable = alone || self.known_leader().is_some();
        let waited = Instant::now() >= stopping.deadline && self.transfer.is_none();
        let gave_up = waited || self.applying.task.is_finished();
        (idle && dispensable) || gave_up
    }

    /// Fails all waiting callers and stops the peer transport.
    fn close(&mut self) {
        self.proposals.stop();
        self.end_leading();
        self.proposals.refuse_all(&Refusal::ShuttingDown);
        self.reads.fail(&Refusal::ShuttingDown);
        if let Some(transfer) = self.transfer.take() {
            transfer.fail(Refusal::ShuttingDown);
        }
        self.peers.stop();
    }

    /// Makes everything durable that was written, including the commit index.
    async fn last_sync(&mut self) -> Result<(), MemberError> {
        if self.persist.is_syncing()
            && let Err(error) = self.persist.finished().await
            && !matches!(error, LogError::NoSpace { .. })
        {
            return Err(error.into());
        }
        let hard_state = self.raft.raft.hard_state();
        let log = self.raft.mut_store();
        log.set_hard_state(hard_state);
        match log.begin_sync().await {
            // Safe to ignore: these entries were never acknowledged. The next startup resumes from the durable state.
            Err(LogError::NoSpace { .. }) => return Ok(()),
            synced => synced?,
        }
        log.answer_unsynced(false)?;
        let stored = log.heard_file().store(&heard::all(self.peers.table()));
        Ok(stored.await?)
    }
}
