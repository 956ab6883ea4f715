//! Light queues: the leader assigns their offsets, and readers see them as topics with one queue.
//!
//! Invariant: the offsets that the leader writes into a message continue its light queues, entries in flight included.
//! In each light queue, offsets and positions rise together.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft_log::Position;
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::outline::Outline;
use raftmq_protocol::topic::{TopicConfig, permission};
use raftmq_protocol::{gateway, light_queue, lite_topic};

use super::light_overlay::{Ahead, NUMBER_BYTES_MAX};
use super::sequencer::GroupSequencer;
use super::shared::{Shared, TopicRef};
use super::view::{GroupView, QueueBounds};
use super::write::NewMessage;
use crate::state::{Command, LIGHT_QUEUE_ID, level};
use crate::store::StoreError;
use crate::store::extent::QueueKey;

/// The most light queues that one entry forgets. The others wait for the next removal of a segment.
const FORGOTTEN_MAX: usize = 10_000;

/// The light queues that the messages of a topic enter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Feeds {
    None,
    /// Only those of the gateways, which the following ones feed too.
    Gateways,
    /// Those of the lite topics below it.
    LiteTopics,
    All,
}

impl GroupSequencer {
    /// The light queues that messages of a topic enter now.
    pub(super) fn feeds(&self, topic: &str) -> Feeds {
        let is_enabled = self.shared.has_light_queues.load(Ordering::Acquire);
        let level = || self.overlay.level(&self.shared.state.read());
        if is_enabled && light_queue::has_light_queues(topic) && level() >= level::LIGHT_QUEUES {
            return Feeds::All;
        }
        let has_lite_topics =
            || self.shared.topics.read().get(topic).is_some_and(|it| it.config.has_lite_topics());
        if has_lite_topics() && level() >= level::LITE_TOPICS {
            Feeds::LiteTopics
        } else if self.routing.is_used {
            Feeds::Gateways
        } else {
            Feeds::None
        }
    }

    /// Writes into messages the gateways' queues that they enter, and their offsets in all light queues. Returns the
    /// most bytes that the entry's command for them takes.
    pub(super) fn address(
        &self,
        topic: &str,
        messages: &mut [NewMessage],
        ahead: &mut Ahead,
    ) -> usize {
        let feeds = self.feeds(topic);
        if feeds == Feeds::None {
            return 0;
        }
        messages.iter_mut().for_each(|message| self.route(topic, feeds, &mut message.properties));
        self.number(topic, feeds, messages, ahead)
    }

    /// As [`GroupSequencer::address`], for messages that name all of their queues.
    pub(super) fn number(
        &self,
        topic: &str,
        feeds: Feeds,
        messages: &mut [NewMessage],
        Ahead(ahead): &mut Ahead,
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

    /// Takes messages that have their offsets into their light queues. Returns the numbers of those that enter any.
    pub(super) fn enter_light_queues(&mut self, topic: &str, messages: &[NewMessage]) -> Vec<u32> {
        let mut entering = Vec::new();
        let feeds = self.feeds(topic);
        if feeds == Feeds::None {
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

    /// The command that forgets light queues without a message from a position on.
    pub(super) fn forget_light_queues(&self, position: Position) -> Option<Command> {
        let state = self.shared.state.read();
        let idle = state.light_queues().idle_below(position, usize::MAX);
        let idle = idle.filter(|(name, _)| !state.is_in_use(name)).take(FORGOTTEN_MAX);
        let idle = idle.filter(|(name, queue)| {
            // Otherwise a message is in flight, or the queue is forgotten already.
            let changed = self.overlay.light_queues.changed.get(&**name);
            changed.is_none_or(|next| *next == Some(queue.next))
        });
        let names: Vec<String> = idle.map(|(name, _)| name.to_string()).collect();
        (!names.is_empty()).then(|| Command::forget_light_queues(names))
    }

    /// The command that forgets the lite topics below a topic that is deleted, at the levels at which the deletion
    /// itself does not.
    pub(super) fn forget_lite_topics(&self, parent: &str) -> Option<Command> {
        let state = self.shared.state.read();
        if !(level::LITE_TOPICS..level::WHOLE_DELETIONS).contains(&self.overlay.level(&state)) {
            return None;
        }
        let names = self.overlay.light_queues.below(parent, FORGOTTEN_MAX, &state);
        (!names.is_empty()).then(|| Command::forget_light_queues(names))
    }
}

impl Feeds {
    /// The light queues that a message names and enters.
    fn queues<'a>(
        self,
        topic: &str,
        message: &'a [u8],
    ) -> Option<impl Iterator<Item = &'a str> + Clone> {
        // Messages that began to wait before there were light queues may name anything.
        let queues = light_queue::wanted(message).ok()??;
        queues.clone().all(|queue| self.takes(topic, queue)).then_some(queues)
    }

    /// Whether a message of a topic enters a queue that it names.
    pub(super) fn takes(self, topic: &str, queue: &str) -> bool {
        match self {
            Feeds::None => false,
            Feeds::Gateways => gateway::is_queue(queue),
            Feeds::LiteTopics => lite_topic::is_below(queue, topic) || gateway::is_queue(queue),
            Feeds::All => true,
        }
    }
}

impl Shared {
    /// Whether clients may address a light queue, or a group with such a name.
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
    /// Has messages enter the light queues that they name, and clients read from them.
    pub fn enable_light_queues(&self) {
        self.shared.has_light_queues.store(true, Ordering::Release);
    }

    /// Whether light queues are enabled. The group's feature level may still be too low.
    pub fn has_light_queues(&self) -> bool {
        self.shared.has_light_queues.load(Ordering::Acquire)
    }

    /// Whether clients that name this topic mean a light queue. A topic may have such a name since before there were
    /// light queues; then they mean the topic.
    pub fn is_light_queue(&self, name: &str) -> bool {
        self.shared.knows_light(name) && !self.shared.topics.read().contains_key(name)
    }

    /// A light queue as a topic with one queue. Every valid name is one: a consumer may wait for the first message.
    pub(super) fn light_topic(&self, name: &str) -> Option<Arc<TopicRef>> {
        self.shared.knows_light(name).then(|| {
            Arc::new(TopicRef {
                name: Arc::from(name),
                config: Arc::new(TopicConfig::new(name, 1, permission::READ_WRITE)),
                created_position: Position(0),
            })
        })
    }

    /// The settings of a group that consumes light queues only. Such groups need not be created: the MQTT proxy has
    /// one for each of its clients.
    pub(super) fn light_group(&self, group: &str) -> Option<Arc<SubscriptionGroupConfig>> {
        self.shared.knows_light(group).then(|| Arc::new(SubscriptionGroupConfig::new(group)))
    }

    /// A light queue and its bounds.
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

    /// As [`GroupView::light_queue`], also for the queues that clients cannot name.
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
            // Retention has removed none of its messages.
            known.first
        } else if known.last_position < bound {
            // It has removed all of them.
            max
        } else {
            let first = self.shared.first_kept_offset(key, bound, known.first)?;
            first.map_or(max, |first| first.clamp(known.first, max))
        };
        let min = kept.map_or(min, |kept| kept.min_offset(min).min(max));
        Ok((key, QueueBounds { min, max }))
    }
}

/// Whether a record is the message at an offset of a queue.
pub(super) fn is_at(record: &Outline<'_>, queue: QueueKey<'_>, offset: i64) -> bool {
    if queue.is_light() {
        return light_queue::places(record.properties).any(|place| place == (queue.topic, offset));
    }
    (record.queue_id, record.queue_offset) == (queue.queue_id, offset)
        && record.topic == queue.topic.as_bytes()
}
