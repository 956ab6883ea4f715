//! Stores the copies that a mirror brings from a queue of another cluster.
//!
//! Invariant: one entry holds the copies and moves the mirror's progress behind them. It is written only if the
//! progress stands exactly where the proposal says, and no entry in flight moves it. So a mirror may repeat a request
//! whose outcome is unknown, at any leader.

use std::ops::Range;
use std::sync::Arc;

use raft_log::LogIndex;
use raftmq_replication::machine::Slot;

use super::dedup::KeyedProposal;
use super::delivery::{Advance, DeliveryOutcome, DeliveryProposal, DeliveryReply, DueMessages};
use super::light_queues::Ahead;
use super::proposal::{CommandOutcome, Proposal, SendOutcome};
use super::sequencer::{Fit, GroupSequencer, Plan, Taken, encoded_bytes};
use crate::state::{Command, CommittedOffset};

/// Copies for one queue.
pub struct Copies {
    /// The name of the progress, see [`raftmq_protocol::mirror::progress_name`].
    pub progress: Arc<str>,
    /// The offsets at the origin that are done with these copies.
    pub span: Range<i64>,
    /// The queue and the copies; none if the span has nothing to copy.
    pub due: DueMessages,
    /// Called with the outcome.
    pub reply: DeliveryReply,
}

/// The entries in flight that hold copies, each with their topic and queue.
pub(super) type CopiesInFlight = Vec<(LogIndex, Arc<str>, i32)>;

/// [`Proposal`] is public and cannot get a variant. So copies travel as a delivery that is keyed by their progress.
impl From<Copies> for Proposal {
    fn from(Copies { progress, span, due, reply }: Copies) -> Proposal {
        let advance = Advance::Level { queue_id: due.queue_id, from: span.start, until: span.end };
        let delivery = DeliveryProposal { advance, due_ms: 0, messages: vec![due], reply };
        let proposal = Box::new(Proposal::Delivery(delivery));
        Proposal::Keyed(KeyedProposal { topic: progress, keys: Vec::new(), proposal })
    }
}

impl GroupSequencer {
    /// Takes a proposal that was made of [`Copies`].
    pub(super) fn take_mirrored(
        &mut self,
        plan: &mut Plan,
        keyed: KeyedProposal,
        slot: &Slot<'_>,
    ) -> Taken {
        match *keyed.proposal {
            Proposal::Delivery(DeliveryProposal {
                advance: Advance::Level { from, until, .. },
                mut messages,
                reply,
                ..
            }) if messages.len() == 1 => {
                let (progress, due) = (keyed.topic, messages.remove(0));
                self.take_copies(plan, Copies { progress, span: from..until, due, reply }, slot)
            }
            other => self.take(plan, other, slot),
        }
    }

    fn take_copies(&mut self, plan: &mut Plan, mut copies: Copies, slot: &Slot<'_>) -> Taken {
        if !self.progress_stands(&copies) {
            (copies.reply)(DeliveryOutcome::Void);
            return Taken::Yes;
        }
        let commands = self.commands_for(&copies);
        let DueMessages { topic, messages, .. } = &mut copies.due;
        let more_bytes = self.address(topic, messages, &mut Ahead::default())
            + commands.iter().map(encoded_bytes).sum::<usize>();
        let place = match self.fit(plan, (topic, &[], messages), more_bytes, slot) {
            Fit::Yes(place) => place,
            Fit::NextEntry => return Taken::NextEntry(copies.into()),
            Fit::No(outcome) => {
                (copies.reply)(match outcome {
                    SendOutcome::Refused(refusal) => DeliveryOutcome::Refused(refusal),
                    _ => DeliveryOutcome::Void,
                });
                return Taken::Yes;
            }
        };
        for command in commands {
            self.overlay.command(&command, &self.shared.state.read());
            plan.command(command);
        }
        let Copies { due, reply, .. } = copies;
        self.copies_in_flight.push((slot.index, Arc::clone(&due.topic), due.queue_id));
        if !due.messages.is_empty() {
            self.place_fitting(plan, place, due.into());
        }
        plan.pending.commands.push(Box::new(move |outcome| {
            reply(match outcome {
                CommandOutcome::Applied { .. } => DeliveryOutcome::Delivered { discarded: 0 },
                CommandOutcome::Refused(refusal) => DeliveryOutcome::Refused(refusal),
            });
        }));
        Taken::Yes
    }

    fn progress_stands(&mut self, Copies { progress, span, due, .. }: &Copies) -> bool {
        // Read before the state, which then contains every entry that is forgotten here.
        let applied = self.applied();
        self.copies_in_flight.retain(|(index, ..)| *index > applied);
        let mut in_flight = self.copies_in_flight.iter();
        let moves = in_flight.any(|(_, topic, id)| *id == due.queue_id && *topic == due.topic);
        let stands = self.shared.state.read().offsets().get(progress, &due.topic, due.queue_id);
        !moves && stands.unwrap_or(0) == span.start
    }

    /// Moves the progress on. A queue without messages also begins so that the copies keep their offsets.
    fn commands_for(&mut self, Copies { progress, span, due, .. }: &Copies) -> Vec<Command> {
        let (group, topic, queue_id) = (progress.to_string(), due.topic.to_string(), due.queue_id);
        let moved = CommittedOffset { group, topic, queue_id, offset: span.end };
        let mut commands = vec![Command::commit_offsets(vec![moved])];
        let begin =
            Command::begin_queue(&due.topic, queue_id, span.end - due.messages.len() as i64);
        let id = self.known_topic(&due.topic);
        let state = self.shared.state.read();
        if begin.queue_begin().is_some_and(|begin| self.overlay.can_begin(id, begin, &state)) {
            commands.push(begin);
        }
        commands
    }
}
