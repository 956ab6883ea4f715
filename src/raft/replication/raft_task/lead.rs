//! Leader logic: when the leader starts serving, and how proposals are batched into entries.
//!
//! An idle leader proposes immediately. While an fsync runs, proposals accumulate, so that many share the next entry,
//! its fsync and its messages (group commit). With many callers the leader may wait a little longer (see
//! [`super::linger`]).
//!
//! Invariant: the sequencer makes entries only between `begin_term` and `end_term`, when all
//! earlier entries are in the log. The index that the sequencer is told is the one that raft
//! assigns.

use raft::StateRole;
use raft::eraftpb::{Entry, Message, MessageType};
use raft_log::{Disk, ENTRY_HEADER_BYTES, ENTRY_MEMORY_BYTES, LogIndex, Position, Term};
use tokio::time::Duration;

use super::RaftTask;
use super::disks::GroupDisks;
use super::duties::{Leading, Phase};
use super::fatal::MemberError;
use super::linger::Choice;
use super::proposals::Sequenced;
use super::queue::Gate;
use crate::machine::{Sequencer, Slot};

/// Number of uncommitted entries at which the leader proposes only full batches.
const UNCOMMITTED_ENTRIES: u64 = 2;

impl<D: Disk, S: Sequencer> RaftTask<D, S> {
    /// Detects that leadership began or ended. Called after everything that may change the role.
    pub(super) fn observe_role(&mut self) {
        let raft = &self.raft.raft;
        let leads_in = (raft.state == StateRole::Leader).then_some(raft.term);
        if self.leading.map(|leading| leading.term) != leads_in {
            let first_index = raft.raft_log.last_index();
            self.end_leading();
            self.peers.roster().set_leads(leads_in.is_some());
            if let Some(term) = leads_in {
                tracing::info!(group = %self.options.group, term, "elected leader");
                self.election.early = None;
                self.leading = Some(Leading { term, first_index, phase: Phase::Elected });
            }
        }
        let gate = if self.leading.is_some() {
            Gate::Leading
        } else {
            Gate::Following { leader: self.known_leader() }
        };
        if self.proposals.set_gate(gate) {
            self.observe_transfer();
            self.publish_leader();
        }
    }

    /// Begins to serve once the first entry of the term is applied, and then the sequencer's opening proposal.
    pub(super) fn begin_serving(&mut self) {
        let Some(leading) = &mut self.leading else { return };
        let applied = self.applying.applier.applied();
        inject_bug!(ServesTooEarly => let applied = LogIndex(u64::MAX));
        if leading.awaited().is_none_or(|awaited| applied < awaited) {
            return;
        }
        if leading.phase == Phase::Elected {
            leading.phase = Phase::Begun;
            self.clock.begin_term(self.proposals.begin_term(Term(leading.term)));
            if self.proposals.opening().is_some() {
                return;
            }
        }
        leading.phase = Phase::Serving;
        tracing::info!(
            group = %self.options.group, term = leading.term, applied = applied.0,
            "serving as leader"
        );
    }

    /// Proposes the sequencer's opening proposal. It may use the last free space of a full disk, because only a leader
    /// that serves can free more.
    async fn propose_opening(&mut self, leading: Leading) -> Result<(), MemberError> {
        let opening = self.proposals.opening().expect("a leader without an opening serves at once");
        let has_space =
            !self.persist.lacks_space() && self.raft.store().has_segment_for(S::weight(&opening));
        if !has_space && self.waits_for_space.is_due(String::new()) {
            tracing::warn!(
                group = %self.options.group, term = leading.term,
                "this leader cannot serve, because its disk has no room for the term's first write: free space there"
            );
        }
        if !has_space || !self.may_propose() {
            return Ok(());
        }
        self.propose_entry(leading, Some(opening));
        let phase = Phase::Opening(self.raft.raft.raft_log.last_index());
        self.leading = Some(Leading { phase, ..leading });
        self.ready().await?;
        Ok(())
    }

    /// Ends leadership. Uncommitted entries may still commit, so their callers are told that the outcome
    /// is unknown.
    pub(super) fn end_leading(&mut self) {
        let Some(ended) = self.leading.take() else { return };
        self.disks.figures.lock().take();
        self.disks.publish(GroupDisks::default());
        tracing::warn!(
            group = %self.options.group, term = ended.term, in_flight = self.proposals.in_flight(),
            "no longer leader"
        );
        if ended.has_begun() {
            self.proposals.end_term();
            self.clock.end_term();
        }
        self.proposals.abandon(Duration::from_millis(self.options.election_timeout_ms));
        let refusal = self.not_leader();
        self.reads.fail(&refusal);
    }

    /// Refuses proposals that were not sequenced before leadership ended, as soon as the new leader
    /// is known.
    pub(super) fn settle_waiting(&mut self) {
        if self.leading.is_none() {
            self.proposals.settle(self.known_leader(), self.stopping.is_some());
        }
    }

    /// Turns waiting proposals into entries. Returns `true` when more entries could follow at once.
    pub(super) async fn propose(&mut self) -> Result<bool, MemberError> {
        if let Some(leading) = self.leading {
            self.refuse_less_urgent();
            if leading.phase == Phase::Begun {
                self.propose_opening(leading).await?;
            }
        }
        for _ in 0..self.options.entries_per_turn_max {
            let Some(leading) = self.leading.filter(|leading| leading.is_serving()) else {
                return Ok(false);
            };
            if !self.may_propose() {
                return Ok(false);
            }
            // While entries are in flight, the next entry waits until it is full.
            let raft_log = &self.raft.raft.raft_log;
            let in_flight = raft_log.last_index() - raft_log.committed;
            let is_busy = self.persist.is_syncing() || in_flight >= UNCOMMITTED_ENTRIES;
            let choice = if is_busy { Choice::AwaitCommit } else { self.proposals.choose() };
            let gathering = choice != Choice::Propose;
            let wanted = if gathering { self.options.entry_bytes_target } else { 1 };
            #[cfg(madsim)]
            let wanted = raftmq_base::hooks::buggify::gathered_bytes(wanted);
            self.proposals.gather(wanted);
            let is_enough = !gathering || self.proposals.waiting_bytes() >= wanted;
            if !self.proposals.is_waiting() || !is_enough {
                return Ok(choice == Choice::Yield);
            }
            self.propose_entry(leading, None);
            self.ready().await?;
        }
        Ok(true)
    }

    /// Whether raft would accept an entry of the largest size now, and the log's memory could hold it until it is
    /// committed.
    fn may_propose(&self) -> bool {
        let raft = &self.raft.raft;
        let uncommitted = raft.uncommitted_size();
        let entries = raft.raft_log.last_index() - raft.raft_log.committed + 1;
        let memory =
            usize::try_from(entries).unwrap_or(usize::MAX).saturating_mul(ENTRY_MEMORY_BYTES);
        let needed =
            uncommitted.saturating_add(self.options.entry_bytes_limit).saturating_add(memory);
        let room = uncommitted == 0 || needed <= self.options.uncommitted_bytes_max;
        let applier_keeps_up =
            self.applying.applier.backlog_bytes() <= self.options.unapplied_bytes_max;
        room && applier_keeps_up && raft.lead_transferee.is_none()
    }

    /// Whether the leader may propose a small entry of its own, such as a membership. Backpressure does not apply:
    /// busy clients take all room as soon as it is free, and would starve that entry.
    pub(super) fn may_propose_control(&self) -> bool {
        self.raft.raft.lead_transferee.is_none() && self.raft.store().check_space().is_ok()
    }

    /// Sequences one entry, of the opening proposal or else of waiting proposals, and proposes it.
    fn propose_entry(&mut self, leading: Leading, opening: Option<S::Proposal>) {
        debug_assert!(
            self.raft.raft.state == StateRole::Leader && self.raft.raft.term == leading.term,
            "the sequencer makes entries only in its own term"
        );
        let target = self.options.entry_bytes_target;
        #[cfg(madsim)]
        let target = raftmq_base::hooks::buggify::entry_bytes(target);
        let index = self.raft.raft.raft_log.last_index() + 1;
        let log = self.raft.store();
        assert_eq!(log.last_index().0 + 1, index, "every earlier entry lies in the log");
        let tail = log.tail();
        let place = |payload_bytes| Position(log.place(tail, payload_bytes).0 + ENTRY_HEADER_BYTES);
        let slot = Slot {
            index: LogIndex(index),
            term: Term(leading.term),
            payload_bytes_target: target,
            payload_bytes_limit: self.options.entry_bytes_limit,
            now_ms: self.clock.now_ms(),
            place: &place,
        };
        let sequenced = match opening {
            Some(opening) => Some(self.proposals.sequence_opening(opening, &slot)),
            None => self.proposals.sequence(&slot),
        };
        let Some(Sequenced { payload, count, pending }) = sequenced else { return };
        if let Some(to_ms) = self.proposals.rewound_ms(slot.index) {
            self.clock.begin_term(to_ms);
        }
        assert!(payload.len() <= self.options.entry_bytes_limit, "payload within its limit");
        self.metrics.entry_proposals.observe(count as u64);
        self.metrics.entry_bytes.observe(payload.len() as u64);
        self.step_proposal(Entry { data: payload, ..Entry::default() });
        assert_eq!(self.raft.raft.raft_log.last_index(), index, "the index the sequencer was told");
        self.proposals.proposed(LogIndex(index), Term(leading.term), count, pending);
    }

    /// Proposes an entry to raft. Check [`Self::may_propose`] or [`Self::may_propose_control`] first.
    pub(super) fn step_proposal(&mut self, entry: Entry) {
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgPropose);
        message.from = self.options.member;
        message.set_entries(vec![entry].into());
        self.raft.step(message).expect("a leader with room, not handing over, takes a proposal");
    }
}

impl<D: Disk, S: Sequencer> RaftTask<D, S> {
    /// Starts one read index round for all queued reads. Waits until this leader is serving, because raft would drop an
    /// earlier request.
    pub(super) fn ask_reads(&mut self) {
        if self.leading.is_some_and(|leading| leading.is_serving())
            && let Some(context) = self.reads.ask()
        {
            self.raft.read_index(context);
        }
    }
}
