//! The guard of an entry that rewrites messages.
//!
//! Invariant: such an entry is written only if its queue's rewritten ranges are unchanged since they were read, and the
//! log's time was not set back since.

use crate::sequencer::GroupSequencer;
use crate::state::{Command, LIGHT_QUEUE_ID};
use crate::write::{RewritePart, WriteError};

impl GroupSequencer {
    /// Returns whether the topic has not been deleted since it was read. A gateway never reuses a queue name.
    fn is_same_incarnation(&mut self, part: &RewritePart) -> bool {
        if part.carry.queue_id == LIGHT_QUEUE_ID {
            return true;
        }
        let topic = self.known_topic(&part.carry.topic);
        let created =
            self.shared.topics.read().get(&*part.carry.topic).map(|it| it.created_position);
        self.overlay.deleted_by(topic) <= part.read_at && created == Some(part.created_position)
    }

    pub(in crate::sequencer) fn guard_rewrite(
        &mut self,
        part: &RewritePart,
    ) -> Result<Vec<Command>, WriteError> {
        let is_rewound = self.rewound_by.is_some_and(|entry| entry > part.read_at);
        if self.rewritten_by > part.read_at || is_rewound || !self.is_same_incarnation(part) {
            return Err(WriteError::Stale);
        }
        Ok(vec![part.carry.clone().into_command()])
    }
}
