//! Delivers messages that waited, from their delay level, as timers, or because a consumer did not acknowledge them.
//!
//! Invariant: one entry holds the messages and moves the level, or the progress of timers, on behind them. The entry
//! is written only if the messages are due and the progress stands exactly where the proposal says, entries in flight
//! included. So any leader may repeat a proposal whose outcome is unknown.

use std::fmt;
use std::sync::Arc;

use raftmq_replication::machine::{Refusal, Slot, Urgency};
use smallvec::SmallVec;

use super::light_queues::Ahead;
use super::popped::Revival;
use super::proposal::{CommandOutcome, MessagesProposal, NewMessage, Proposal, records_bytes};
use super::sequencer::{GroupSequencer, Plan, Taken, encoded_bytes};
use super::timers::TimersAdvance;
use crate::state::{Command, TimerPlace};

/// Called with the outcome of a delivery; must not block.
pub type DeliveryReply = Box<dyn FnOnce(DeliveryOutcome) + Send>;

/// Messages of one delay level, or timers, that are due.
pub struct DeliveryProposal {
    /// The progress that the messages make.
    pub advance: Advance,
    /// The time at which the last of the messages is due.
    pub due_ms: i64,
    /// The messages.
    pub messages: Vec<DueMessages>,
    /// Called with the outcome.
    pub reply: DeliveryReply,
}

/// The progress of messages that leave the place where they waited.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Advance {
    /// A delay level moves on.
    Level {
        /// The level's queue in the schedule topic.
        queue_id: i32,
        /// The offset in this queue at which the level stands.
        from: i64,
        /// The offset behind the last message that leaves.
        until: i64,
    },
    /// Timers are delivered, or stored again.
    Timers(TimersAdvance),
    /// Timers are recalled. They leave later, without a delivery.
    Recall(Vec<TimerPlace>),
    /// Popped messages become visible again.
    Revival(Revival),
}

impl fmt::Display for Advance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Advance::Level { queue_id, from, until } => {
                write!(f, "delayed messages {from} to {until} of queue {queue_id}")
            }
            Advance::Timers(advance) => write!(f, "{} timers", advance.left),
            Advance::Recall(timers) => write!(f, "{} recalled timers", timers.len()),
            Advance::Revival(revival) => {
                let messages: usize = revival.batches.iter().map(|one| one.distances.len()).sum();
                write!(f, "{messages} messages that nobody acknowledged")
            }
        }
    }
}

/// The due messages for one queue of one topic, in the order in which they waited.
pub struct DueMessages {
    /// The topic to which they were sent.
    pub topic: Arc<str>,
    /// The queue of that topic.
    pub queue_id: i32,
    /// The messages, at least one.
    pub messages: SmallVec<[NewMessage; 1]>,
}

/// The outcome of a delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeliveryOutcome {
    /// Committed, and visible to consumers.
    Delivered {
        /// Number of messages that were dropped because their topic was deleted while they waited.
        discarded: usize,
    },
    /// The progress stands elsewhere by now, the messages are not due yet, or a topic of theirs is being created again.
    /// Nothing was written.
    Void,
    /// The delivery was refused.
    Refused(Refusal),
}

impl DeliveryProposal {
    pub(super) fn weight(&self) -> usize {
        self.messages.iter().flat_map(|due| &due.messages).map(NewMessage::weight).sum()
    }

    pub(super) fn urgency(&self) -> Urgency {
        match &self.advance {
            // Retention waits for this.
            Advance::Timers(advance) if advance.rolls() => Urgency::MakesRoom,
            Advance::Recall(_) => Urgency::Small,
            Advance::Timers(_) | Advance::Level { .. } | Advance::Revival(_) => Urgency::Ordinary,
        }
    }
}

impl GroupSequencer {
    pub(super) fn take_delivery(
        &mut self,
        plan: &mut Plan,
        mut delivery: DeliveryProposal,
        slot: &Slot<'_>,
    ) -> Taken {
        let is_due = self.store_timestamp_ms(slot) >= delivery.due_ms;
        let Some(advance) = self.command_of(&delivery.advance).filter(|_| is_due) else {
            (delivery.reply)(DeliveryOutcome::Void);
            return Taken::Yes;
        };
        if !self.leave_out_former_lives(&mut delivery) {
            (delivery.reply)(DeliveryOutcome::Void);
            return Taken::Yes;
        }
        let creates = self.creates_for(&delivery.advance);
        let mut bytes = encoded_bytes(&advance) + creates.iter().map(encoded_bytes).sum::<usize>();
        let mut discarded = 0;
        // All messages are checked first, so that a refused delivery leaves nothing in the plan.
        let mut kept = Vec::with_capacity(delivery.messages.len());
        let mut ahead = Ahead::default();
        for due in &mut delivery.messages {
            let topic = self.known_topic(&due.topic);
            let exists =
                self.overlay.exists(topic) || creates.iter().any(|c| c.creates(&due.topic));
            if exists {
                bytes += self.address(&due.topic, &mut due.messages, &mut ahead);
            }
            let Some(records_bytes) = records_bytes(&due.topic, &due.messages) else {
                (delivery.reply)(DeliveryOutcome::Refused(Refusal::TooLarge));
                return Taken::Yes;
            };
            if exists {
                bytes += records_bytes;
            } else {
                discarded += due.messages.len();
            }
            kept.push(exists.then_some((topic, records_bytes)));
        }
        if plan.exceeds(bytes, slot.payload_bytes_limit, true) {
            (delivery.reply)(DeliveryOutcome::Refused(Refusal::TooLarge));
            return Taken::Yes;
        }
        if plan.exceeds(bytes, slot.payload_bytes_target, false) {
            return Taken::NextEntry(Proposal::Delivery(delivery));
        }
        for command in creates.into_iter().chain([advance]) {
            self.overlay.command(&command, &self.shared.state.read());
            self.popped.note(&command, slot.index, self.applied());
            plan.command(command);
        }
        mistake!(DeliversBeforeAdvance => self.forget_advance(plan, &delivery.advance));
        for (due, kept) in delivery.messages.into_iter().zip(kept) {
            let Some((topic, records_bytes)) = kept else { continue };
            self.place(plan, topic, due.into(), records_bytes);
        }
        let reply = delivery.reply;
        plan.pending.commands.push(Box::new(move |outcome| {
            reply(match outcome {
                CommandOutcome::Applied { .. } => DeliveryOutcome::Delivered { discarded },
                CommandOutcome::Refused(refusal) => DeliveryOutcome::Refused(refusal),
            });
        }));
        Taken::Yes
    }

    /// The command for an advance, if the progress stands where the advance begins.
    fn command_of(&mut self, advance: &Advance) -> Option<Command> {
        match advance {
            Advance::Level { queue_id, from, until } => (self.level_stands_at(*queue_id) == *from)
                .then(|| Command::advance_schedule(*queue_id, *from, *until)),
            Advance::Timers(advance) => self.timers_stand(advance).then(|| advance.command()),
            Advance::Recall(timers) => {
                self.all_wait(timers).then(|| Command::recall_timers(timers))
            }
            Advance::Revival(Revival { batches, .. }) => {
                self.are_popped(batches).then(|| Command::ack_messages(batches.clone()))
            }
        }
    }

    /// For the simulation: delivers messages of a delay level without moving the level on.
    #[cfg(madsim)]
    fn forget_advance(&mut self, plan: &mut Plan, advance: &Advance) {
        if let Advance::Level { queue_id, from, .. } = advance {
            plan.commands.pop();
            self.overlay.advance_schedule(*queue_id, *from);
        }
    }

    /// The offset at which the level will stand after all entries in flight are applied.
    fn level_stands_at(&self, queue_id: i32) -> i64 {
        let in_flight = self.overlay.schedule(queue_id);
        in_flight.unwrap_or_else(|| self.shared.state.read().schedule().next(queue_id))
    }
}

impl From<DueMessages> for MessagesProposal {
    fn from(due: DueMessages) -> MessagesProposal {
        let DueMessages { topic, queue_id, mut messages } = due;
        messages.iter_mut().for_each(NewMessage::forget_wait);
        // The producers were answered when the messages began to wait.
        MessagesProposal {
            topic,
            create_topics: Vec::new(),
            messages,
            queue_id,
            reply: Box::new(drop),
        }
    }
}
