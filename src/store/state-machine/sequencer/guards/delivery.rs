//! Delivers due messages: those of delay levels, timers, and unacked messages to redeliver.
//!
//! Invariant: a single entry stores the messages and advances the cursor of the delay level or timers past them. The
//! entry is written only if the messages are due and the cursor is exactly where the proposal expects, including
//! in-flight entries. So any leader may retry a proposal whose outcome is unknown.

use std::sync::Arc;

use raftmq_protocol::topic::TopicConfig;

use crate::sequencer::GroupSequencer;
use crate::sequencer::overlay::in_flight::Key;
use crate::state::{AckedBatch, Command};
use crate::write::{Advance, WriteError};

impl GroupSequencer {
    /// Returns the command that advances a delivery cursor, if the cursor is at the expected start.
    pub(in crate::sequencer) fn guard_advance(
        &mut self,
        advance: &mut Advance,
        create_topics: &mut Vec<Arc<TopicConfig>>,
    ) -> Result<Vec<Command>, WriteError> {
        let command = match advance {
            Advance::Level { queue_id, from, until }
                if self.delay_level_offset(*queue_id) == *from =>
            {
                inject_bug!(DeliversBeforeAdvance => return Ok(Vec::new()));
                Command::advance_schedule(*queue_id, *from, *until)
            }
            Advance::Timers(advance) if self.can_advance_timers(advance) => advance.command(),
            Advance::Recall(timers) if self.all_pending(timers) => Command::recall_timers(timers),
            Advance::Revival(revival) if revival.batches.iter().all(|it| self.is_popped(it)) => {
                create_topics.append(&mut revival.create_topics);
                Command::ack_messages(revival.batches.clone())
            }
            _ => return Err(WriteError::Stale),
        };
        Ok(vec![command])
    }

    /// Returns whether these messages are unacked and no in-flight entry may change that. So a message whose ack races
    /// with its redelivery is either acked or redelivered, and none is requeued twice.
    fn is_popped(&self, batch: &AckedBatch) -> bool {
        [Key::of_batch(batch), Key::AnyBatch].iter().all(|key| !self.overlay.in_flight.has(*key))
            && self.shared.state.read().popped().are_in_flight(batch)
    }

    /// Returns a delay level's next offset once all in-flight entries are applied.
    fn delay_level_offset(&self, queue_id: i32) -> i64 {
        let in_flight = self.overlay.schedule(queue_id);
        in_flight.unwrap_or_else(|| self.shared.state.read().schedule().next(queue_id))
    }
}
