//! Delivers messages that waited, from their delay level, as timers, or because a consumer did not acknowledge them.
//!
//! Invariant: one entry holds the messages and moves the level, or the progress of timers, on behind them. The entry
//! is written only if the messages are due and the progress stands exactly where the proposal says, entries in flight
//! included. So any leader may repeat a proposal whose outcome is unknown.

use std::sync::Arc;

use raftmq_protocol::topic::TopicConfig;

use super::in_flight::Key;
use super::sequencer::GroupSequencer;
use super::write::{Advance, WriteError};
use crate::state::{AckedBatch, Command};

impl GroupSequencer {
    /// The command for an advance, if the progress stands where the advance begins.
    pub(super) fn guard_advance(
        &mut self,
        advance: &mut Advance,
        create_topics: &mut Vec<Arc<TopicConfig>>,
    ) -> Result<Vec<Command>, WriteError> {
        let command = match advance {
            Advance::Level { queue_id, from, until }
                if self.level_stands_at(*queue_id) == *from =>
            {
                mistake!(DeliversBeforeAdvance => return Ok(Vec::new()));
                Command::advance_schedule(*queue_id, *from, *until)
            }
            Advance::Timers(advance) if self.timers_stand(advance) => advance.command(),
            Advance::Recall(timers) if self.all_wait(timers) => Command::recall_timers(timers),
            Advance::Revival(revival) if revival.batches.iter().all(|it| self.is_popped(it)) => {
                create_topics.append(&mut revival.create_topics);
                Command::ack_messages(revival.batches.clone())
            }
            _ => return Err(WriteError::Stale),
        };
        Ok(vec![command])
    }

    /// Whether these messages are unacknowledged, and no entry in flight may change that. So a message that is
    /// acknowledged at this moment is either acknowledged or delivered again, and no message is copied twice.
    fn is_popped(&self, batch: &AckedBatch) -> bool {
        [Key::of_batch(batch), Key::AnyBatch].iter().all(|key| !self.overlay.in_flight.has(*key))
            && self.shared.state.read().popped().are_in_flight(batch)
    }

    /// The offset at which the level will stand after all entries in flight are applied.
    fn level_stands_at(&self, queue_id: i32) -> i64 {
        let in_flight = self.overlay.schedule(queue_id);
        in_flight.unwrap_or_else(|| self.shared.state.read().schedule().next(queue_id))
    }
}
