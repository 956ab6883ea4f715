//! Shows each light queue to readers as a topic with one queue.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft_log::Position;
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::outline::Outline;
use raftmq_protocol::topic::{TopicConfig, permission};
use raftmq_protocol::{light_queue, lite_topic};

use super::view::{GroupView, QueueBounds};
use crate::shared::{Shared, TopicRef};
use crate::state::{LIGHT_QUEUE_ID, level};
use crate::store::StoreError;
use crate::store::extent::QueueKey;

impl Shared {
    /// Returns whether clients may address a light queue, or a group with such a name.
    fn knows_light(&self, name: &str) -> bool {
        if !light_queue::is_light(name) {
            return false;
        }
        let needed = match self.has_light_queues.load(Ordering::Acquire) {
            true => level::LIGHT_QUEUES,
            false if lite_topic::is_queue(name) => level::LITE_TOPICS,
            false => return false,
        };
        self.state.read().level() >= needed
    }
}

impl GroupView {
    /// Enables dispatching to light queues, and reading from them.
    pub fn enable_light_queues(&self) {
        self.shared.has_light_queues.store(true, Ordering::Release);
    }

    /// Returns whether light queues are enabled. The group's feature level may still be too low.
    pub fn has_light_queues(&self) -> bool {
        self.shared.has_light_queues.load(Ordering::Acquire)
    }

    /// Returns whether a topic name refers to a light queue. An ordinary topic of that name, created before light
    /// queues were enabled, takes precedence.
    pub fn is_light_queue(&self, name: &str) -> bool {
        self.shared.knows_light(name) && !self.shared.topics.read().contains_key(name)
    }

    /// Presents a light queue as a topic with one queue. Any valid name resolves, so a consumer can wait for the first
    /// message.
    pub(super) fn light_topic(&self, name: &str) -> Option<Arc<TopicRef>> {
        self.shared.knows_light(name).then(|| {
            Arc::new(TopicRef {
                name: Arc::from(name),
                config: Arc::new(TopicConfig::new(name, 1, permission::READ_WRITE)),
                created_position: Position(0),
            })
        })
    }

    /// Returns the settings of a group that consumes light queues only. Such groups need not be created: the MQTT proxy
    /// has one for each of its clients.
    pub(super) fn light_group(&self, group: &str) -> Option<Arc<SubscriptionGroupConfig>> {
        self.shared.knows_light(group).then(|| Arc::new(SubscriptionGroupConfig::new(group)))
    }

    /// Returns a light queue and its bounds.
    pub(super) fn light_queue<'a>(
        &self,
        name: &'a str,
        queue_id: i32,
    ) -> Result<Option<(QueueKey<'a>, QueueBounds)>, StoreError> {
        if queue_id != light_queue::QUEUE_ID || !self.shared.knows_light(name) {
            return Ok(None);
        }
        self.any_light_queue(name).map(Some)
    }

    /// Like [`GroupView::light_queue`], but includes internal queues that clients cannot address.
    pub(crate) fn any_light_queue<'a>(
        &self,
        name: &'a str,
    ) -> Result<(QueueKey<'a>, QueueBounds), StoreError> {
        let key = QueueKey { topic: name, queue_id: LIGHT_QUEUE_ID, created: Position(0) };
        let (known, begin, bound, kept) = {
            let state = self.shared.state.read();
            let queues = state.light_queues();
            let kept = self.kept_bounds(&state, name, LIGHT_QUEUE_ID);
            (queues.get(name).copied(), queues.begin_of(name), self.shared.kept_from(&state), kept)
        };
        let Some(known) = known else {
            return Ok((key, QueueBounds { min: begin, max: begin }));
        };
        let max = known.next;
        let min = if bound <= known.first_position {
            // Retention has removed none of the queue's messages.
            known.first
        } else if known.last_position < bound {
            // Retention has removed all of the queue's messages.
            max
        } else {
            let first = self.shared.first_kept_offset(key, bound, known.first)?;
            first.map_or(max, |first| first.clamp(known.first, max))
        };
        let min = kept.map_or(min, |kept| kept.min_offset(min).min(max));
        Ok((key, QueueBounds { min, max }))
    }
}

/// Returns whether a record is the message at an offset of a queue.
pub(super) fn is_at(record: &Outline<'_>, queue: QueueKey<'_>, offset: i64) -> bool {
    if queue.is_light() {
        return light_queue::places(record.properties).any(|place| place == (queue.topic, offset));
    }
    (record.queue_id, record.queue_offset) == (queue.queue_id, offset)
        && record.topic == queue.topic.as_bytes()
}
