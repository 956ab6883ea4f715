//! Topics: settings, where each was created, its queues' next offsets.
//!
//! A consumer may keep running while its topic is deleted and recreated. So that its offset is not ahead of new
//! messages, the new topic's queues continue from the old end offsets. At feature level 0 they restart at zero.
//!
//! Invariant: a recreated topic is a new incarnation. Records before its `created_position` do not belong to it.

use std::sync::Arc;

use raft_log::Position;
use raftmq_protocol::data_version::DataVersion;
use raftmq_protocol::topic::{TopicConfig, permission};

use super::cow_map::CowMap;
use super::queues::QueueOffsets;
use super::topic_rules::EnabledRules;

#[derive(Debug, Clone, PartialEq)]
pub struct Topic {
    pub config: Arc<TopicConfig>,
    /// Position of the entry that created the topic. Earlier records belong to a previous incarnation.
    pub created_position: Position,
    /// Next offset of each queue.
    pub queues: QueueOffsets,
    /// The queues' start offsets, if not zero: inherited from a previous incarnation, or set by a command.
    pub(super) begins: QueueOffsets,
    /// The per-topic rules. `None` for nearly all topics.
    pub(super) given_rules: Option<Box<EnabledRules>>,
    /// When the topic last lost its write permission.
    pub closed_at_ms: Option<i64>,
    /// Changed since the last checkpoint. No part of the replicated state.
    pub(super) dirty: bool,
}

impl Topic {
    /// Returns the offset that the queue's first message got, or will get.
    pub fn first_offset(&self, queue_id: i32) -> i64 {
        self.begins.next(queue_id)
    }

    /// Returns whether the queue has never had a message.
    pub(crate) fn is_unused(&self, queue_id: i32) -> bool {
        self.queues.next(queue_id) == self.first_offset(queue_id)
    }
}

/// A deleted topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Ended {
    /// Next offset of each queue.
    pub(super) queues: QueueOffsets,
    /// Position of the entry that deleted it.
    pub(super) position: Position,
}

/// Increments a version for a change made by the entry with this store timestamp.
pub(super) fn bump(version: &mut DataVersion, store_timestamp_ms: i64) {
    version.counter += 1;
    version.timestamp = store_timestamp_ms;
}

/// All topics by name.
#[derive(Debug, Clone, Default)]
pub struct Topics {
    pub(super) by_name: CowMap<Arc<str>, Topic>,
    /// The end offsets of deleted topics that ever had a message.
    pub(super) ended: CowMap<Arc<str>, Ended>,
    pub(super) version: DataVersion,
}

impl Topics {
    /// Returns the topic of that name.
    pub fn get(&self, topic: &str) -> Option<&Topic> {
        self.by_name.get(topic)
    }

    /// Returns every topic, by name.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Topic)> {
        self.by_name.iter()
    }

    /// Returns the number of topics.
    pub fn count(&self) -> usize {
        self.by_name.len()
    }

    /// Returns a queue's next offset, even if its topic is deleted and not yet recreated.
    pub fn next_offset(&self, topic: &str, queue_id: i32) -> i64 {
        match (self.by_name.get(topic), self.ended.get(topic)) {
            (Some(topic), _) => topic.queues.next(queue_id),
            (None, Some(ended)) => ended.queues.next(queue_id),
            (None, None) => 0,
        }
    }

    /// Returns up to `topics_max` topics that were deleted before `position`.
    pub fn ended_below(&self, position: Position, topics_max: usize) -> Vec<String> {
        let ended = self.ended.iter().filter(|(_, ended)| ended.position < position);
        ended.map(|(name, _)| name.to_string()).take(topics_max).collect()
    }

    /// Copies a live or deleted topic's state into `to`.
    pub(super) fn copy(&self, name: &str, to: &mut Topics) {
        if let Some((name, topic)) = self.by_name.get_key_value(name) {
            to.by_name.insert(Arc::clone(name), topic.clone());
        }
        if let Some((name, ended)) = self.ended.get_key_value(name) {
            to.ended.insert(Arc::clone(name), ended.clone());
        }
    }

    /// Returns the version, which changes with any topic's settings.
    pub fn version(&self) -> DataVersion {
        self.version
    }

    /// Creates or replaces; returns whether anything changed.
    pub(super) fn upsert(
        &mut self,
        name: &Arc<str>,
        config: TopicConfig,
        at: Position,
        now_ms: Option<i64>,
    ) -> bool {
        if let Some(topic) = self.by_name.get_mut(name) {
            if *topic.config == config {
                return false;
            }
            if permission::is_writable(topic.config.perm & !config.perm) {
                topic.closed_at_ms = now_ms;
            }
            topic.config = Arc::new(config);
            return true;
        }
        self.insert(name, config, at)
    }

    /// Creates unless it exists; returns whether it did.
    pub(super) fn insert(&mut self, name: &Arc<str>, config: TopicConfig, at: Position) -> bool {
        if self.by_name.contains_key(name) {
            return false;
        }
        let begins = self.ended.remove(name).map(|ended| ended.queues).unwrap_or_default();
        let topic = Topic {
            config: Arc::new(config),
            created_position: at,
            queues: begins.clone(),
            begins,
            given_rules: None,
            closed_at_ms: None,
            dirty: false,
        };
        self.by_name.insert(Arc::clone(name), topic);
        true
    }
}
