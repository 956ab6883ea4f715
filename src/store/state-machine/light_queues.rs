//! Light queues: the leader assigns their offsets, and readers see them as topics with one queue.
//!
//! Invariant: the offsets that the leader assigns in a light queue are consecutive, including in-flight entries. In
//! each light queue, offsets and positions increase together.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft_log::Position;
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::outline::Outline;
use raftmq_protocol::topic::{TopicConfig, permission};
use raftmq_protocol::{gateway, light_queue, lite_topic};

use super::light_overlay::{NUMBER_BYTES_MAX, TentativeOffsets};
use super::sequencer::GroupSequencer;
use super::shared::{Shared, TopicRef};
use super::view::{GroupView, QueueBounds};
use super::write::NewMessage;
use crate::state::{Command, LIGHT_QUEUE_ID, level};
use crate::store::StoreError;
use crate::store::extent::QueueKey;

/// Maximum number of light queues that one entry removes. The rest wait for the next segment deletion.
const FORGOTTEN_MAX: usize = 10_000;

/// The kinds of light queues to which a topic's messages are dispatched.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DispatchScope {
    None,
    /// Only gateway queues. The following variants include these too.
    Gateways,
    /// The queues of the topic's lite topics.
    LiteTopics,
    All,
}

impl GroupSequencer {
    /// Returns the kinds of light queues to which a topic currently dispatches.
    pub(super) fn feeds(&self, topic: &str) -> DispatchScope {
        let is_enabled = self.shared.has_light_queues.load(Ordering::Acquire);
        let level = || self.overlay.level(&self.shared.state.read());
        if is_enabled && light_queue::has_light_queues(topic) && level() >= level::LIGHT_QUEUES {
            return DispatchScope::All;
        }
        let has_lite_topics =
            || self.shared.topics.read().get(topic).is_some_and(|it| it.config.has_lite_topics());
        if has_lite_topics() && level() >= level::LITE_TOPICS {
            DispatchScope::LiteTopics
        } else if self.routing.is_used {
            DispatchScope::Gateways
        } else {
            DispatchScope::None
        }
    }

    /// Routes messages to gateway queues and writes their light queue offsets into their properties. Returns an upper
    /// bound on the bytes that this adds to the entry's commands.
    pub(super) fn address(
        &self,
        topic: &str,
        messages: &mut [NewMessage],
        ahead: &mut TentativeOffsets,
    ) -> usize {
        let feeds = self.feeds(topic);
        if feeds == DispatchScope::None {
            return 0;
        }
        messages.iter_mut().for_each(|message| self.route(topic, feeds, &mut message.properties));
        self.number(topic, feeds, messages, ahead)
    }

    /// Like [`GroupSequencer::address`], for messages that are already routed.
    pub(super) fn number(
        &self,
        topic: &str,
        feeds: DispatchScope,
        messages: &mut [NewMessage],
        TentativeOffsets(ahead): &mut TentativeOffsets,
    ) -> usize {
        let state = self.shared.state.read();
        let mut bytes = 0;
        for message in messages {
            let Some(queues) = feeds.queues(topic, &message.properties) else { continue };
            let offsets = queues.map(|queue| {
                let next = ahead
                    .entry(Box::from(queue))
                    .or_insert_with(|| self.overlay.light_queues.next(queue, &state));
                *next += 1;
                *next - 1
            });
            let properties = light_queue::with_offsets(&message.properties, offsets);
            message.properties = properties;
            bytes += NUMBER_BYTES_MAX;
        }
        bytes
    }

    /// Advances the overlay's light queues past these messages. Returns the indexes of the messages that go to any
    /// light queue.
    pub(super) fn enter_light_queues(&mut self, topic: &str, messages: &[NewMessage]) -> Vec<u32> {
        let mut entering = Vec::new();
        let feeds = self.feeds(topic);
        if feeds == DispatchScope::None {
            return entering;
        }
        let state = self.shared.state.read();
        for (number, message) in (0..).zip(messages) {
            if feeds.queues(topic, &message.properties).is_none() {
                continue;
            }
            for (queue, offset) in light_queue::places(&message.properties) {
                self.overlay.light_queues.change(queue, Some(offset + 1), &state);
            }
            entering.push(number);
        }
        entering
    }

    /// Returns the command that removes light queues with no message at or after `position`.
    pub(super) fn forget_light_queues(&self, position: Position) -> Option<Command> {
        let state = self.shared.state.read();
        let idle = state.light_queues().idle_below(position, usize::MAX);
        let idle = idle.filter(|(name, _)| !state.is_in_use(name)).take(FORGOTTEN_MAX);
        let idle = idle.filter(|(name, queue)| {
            // Skip queues that have a message in flight or are already being removed.
            let changed = self.overlay.light_queues.changed.get(&**name);
            changed.is_none_or(|next| *next == Some(queue.next))
        });
        let names: Vec<String> = idle.map(|(name, _)| name.to_string()).collect();
        (!names.is_empty()).then(|| Command::forget_light_queues(names))
    }

    /// Returns the command that removes a deleted topic's lite topics, at feature levels where the deletion itself does
    /// not.
    pub(super) fn forget_lite_topics(&self, parent: &str) -> Option<Command> {
        let state = self.shared.state.read();
        if !(level::LITE_TOPICS..level::WHOLE_DELETIONS).contains(&self.overlay.level(&state)) {
            return None;
        }
        let names = self.overlay.light_queues.below(parent, FORGOTTEN_MAX, &state);
        (!names.is_empty()).then(|| Command::forget_light_queues(names))
    }
}

impl DispatchScope {
    /// Returns the light queues that a message lists, if it may be dispatched to all of them.
    fn queues<'a>(
        self,
        topic: &str,
        message: &'a [u8],
    ) -> Option<impl Iterator<Item = &'a str> + Clone> {
        // Messages deferred before light queues were enabled may have an invalid queue list.
        let queues = light_queue::wanted(message).ok()??;
        queues.clone().all(|queue| self.takes(topic, queue)).then_some(queues)
    }

    /// Returns whether a message of `topic` may be dispatched to `queue`.
    pub(super) fn takes(self, topic: &str, queue: &str) -> bool {
        match self {
            DispatchScope::None => false,
            DispatchScope::Gateways => gateway::is_queue(queue),
            DispatchScope::LiteTopics => {
                lite_topic::is_below(queue, topic) || gateway::is_queue(queue)
            }
            DispatchScope::All => true,
        }
    }
}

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
    pub(super) fn any_light_queue<'a>(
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
