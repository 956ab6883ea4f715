//! Queues that begin at any offset, because they continue a queue of another store.
//!
//! The command is a reset of offsets that names no consumer group: it sets the offset of the queue itself.
//!
//! Invariant: only a queue that has had no message begins elsewhere, and only at a higher offset. So its offsets stay
//! dense, and none is assigned twice.

use std::sync::Arc;

use super::{Command, CommittedOffset, Kind, State};

impl Command {
    /// Lets a queue begin at `offset`. The same entry may create the topic first, and hold the queue's first messages.
    ///
    /// It has no effect if the topic does not exist, or the queue has had a message or begins at a higher offset. It
    /// needs the feature level [`super::level::QUEUE_BEGINS`].
    pub fn begin_queue(topic: &str, queue_id: i32, offset: i64) -> Command {
        let (group, topic) = (String::new(), topic.to_owned());
        Command::reset_offsets(vec![CommittedOffset { group, topic, queue_id, offset }])
    }

    /// The queue and the offset of [`Command::begin_queue`]; none for other commands.
    pub(crate) fn queue_begin(&self) -> Option<&CommittedOffset> {
        let Some(Kind::ResetOffsets(reset)) = &self.kind else { return None };
        match &reset.offsets[..] {
            [begin] if begin.group.is_empty() && begin.queue_id >= 0 => Some(begin),
            _ => None,
        }
    }
}

impl State {
    pub(super) fn begin_queue(&mut self, begin: &CommittedOffset) {
        let Some(topic) = self.topics.by_name.get_mut(begin.topic.as_str()) else { return };
        if topic.is_unused(begin.queue_id) && begin.offset > topic.first_offset(begin.queue_id) {
            topic.begins.set(begin.queue_id, begin.offset);
            topic.queues.set(begin.queue_id, begin.offset);
            self.topic_changed(Arc::from(begin.topic.as_str()));
        }
    }
}
