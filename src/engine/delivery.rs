//! Delivers messages that waited, from their delay level, as timers, or because a consumer did not acknowledge them.
//!
//! Invariant: one entry holds the messages and moves the level, or the progress of timers, on behind them. The entry
//! is written only if the messages are due and the progress stands exactly where the proposal says, entries in flight
//! included. So any leader may repeat a proposal whose outcome is unknown.

use raftmq_replication::machine::{Refusal, Slot};

use super::light_overlay::Ahead;
use super::proposal::delivery::{Advance, DeliveryOutcome, DeliveryProposal, Revival};
use super::proposal::messages::records_bytes;
use super::proposal::{CommandOutcome, Proposal};
use super::sequencer::{GroupSequencer, Plan, Taken, encoded_bytes};
use crate::state::Command;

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
