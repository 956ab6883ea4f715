//! Stores records mirrored from a queue of another cluster.
//!
//! Invariant: a single entry stores the records and advances the mirror's progress past them. It is written only if the
//! progress is exactly where the write expects, and no in-flight entry changes it. So a mirror may retry a request
//! whose outcome is unknown, at any leader.

use std::ops::Range;

use raftmq_protocol::mirror::progress_name;

use crate::sequencer::GroupSequencer;
use crate::sequencer::overlay::in_flight::Key;
use crate::state::Command;
use crate::write::{Records, WriteError};

impl GroupSequencer {
    pub(in crate::sequencer) fn mirror_key(&mut self, records: &Records) -> Key {
        Key::Mirror(self.known_topic(&records.topic), records.queue_id)
    }

    /// Returns the commands that advance the mirror's progress. An unused queue also gets a start offset, so that
    /// mirrored records keep their offsets.
    pub(in crate::sequencer) fn guard_mirror(
        &mut self,
        origin: &str,
        span: &Range<i64>,
        records: &Records,
    ) -> Result<Vec<Command>, WriteError> {
        let (topic, queue_id) = (&*records.topic, records.queue_id);
        let (id, key) = (self.known_topic(topic), self.mirror_key(records));
        let state = self.shared.state.read();
        let stands = state.offsets().get(&progress_name(origin), topic, queue_id).unwrap_or(0);
        if self.overlay.in_flight.has(key) || stands != span.start {
            return Err(WriteError::Stale);
        }
        let mut commands = vec![Command::advance_mirror(origin, topic, queue_id, span.end)];
        let begin = Command::begin_queue(topic, queue_id, span.end - records.messages.len() as i64);
        if begin.queue_begin().is_some_and(|begin| self.overlay.can_begin(id, begin, &state)) {
            commands.push(begin);
        }
        Ok(commands)
    }
}
