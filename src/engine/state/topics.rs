//! Topics: settings, where each was created, its queues' next offsets.
//!
//! A consumer may go on while its topic is deleted and created again. So that its offset does not lie ahead of
//! what is sent next, the new topic's queues go on where those of the former ended. Level 0 began them at zero.
//!
//! Invariant: a topic that is deleted and created again is another topic of the same name: records below its
//! `created_position` are not its own.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_log::Position;
use raftmq_protocol::data_version::DataVersion;
use raftmq_protocol::topic::TopicConfig;

use super::queues::QueueOffsets;
use super::topic_rules::GivenRules;

/// One topic.
#[derive(Debug, Clone, PartialEq)]
pub struct Topic {
    /// Its settings.
    pub config: Arc<TopicConfig>,
    /// Position of the entry that created it: records below belong to a former topic of that name.
    pub created_position: Position,
    /// Next offset of each queue.
    pub queues: QueueOffsets,
    /// Where its queues began, if not at zero: behind a former topic of that name, or where a command said.
    pub(super) begins: QueueOffsets,
    /// None for nearly all topics.
    pub(super) given_rules: Option<Box<GivenRules>>,
    /// Changed since the last checkpoint. No part of the replicated state.
    pub(super) dirty: bool,
}

impl Topic {
    /// Offset that the queue's first message got, or will get.
    pub fn first_offset(&self, queue_id: i32) -> i64 {
        self.begins.next(queue_id)
    }

    /// Whether the queue has never had a message.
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

/// Counts a change made by an entry of that store time.
pub(super) fn bump(version: &mut DataVersion, store_timestamp_ms: i64) {
    version.counter += 1;
    version.timestamp = store_timestamp_ms;
}

/// All topics by name.
#[derive(Debug, Clone, Default)]
pub struct Topics {
    pub(super) by_name: BTreeMap<Arc<str>, Topic>,
    /// Where deleted topics ended, if they ever had a message.
    pub(super) ended: BTreeMap<Arc<str>, Ended>,
    pub(super) version: DataVersion,
}

impl Topics {
    /// The topic of that name.
    pub fn get(&self, topic: &str) -> Option<&Topic> {
        self.by_name.get(topic)
    }

    /// Every topic, by name.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Topic)> {
        self.by_name.iter()
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.by_name.len()
    }

    /// Offset that the next message of a queue gets, also if its topic has yet to be created again.
    pub fn next_offset(&self, topic: &str, queue_id: i32) -> i64 {
        match (self.by_name.get(topic), self.ended.get(topic)) {
            (Some(topic), _) => topic.queues.next(queue_id),
            (None, Some(ended)) => ended.queues.next(queue_id),
            (None, None) => 0,
        }
    }

    /// Deleted topics of which the log holds nothing from a position on, so many at most.
    pub fn ended_below(&self, position: Position, topics_max: usize) -> Vec<String> {
        let ended = self.ended.iter().filter(|(_, ended)| ended.position < position);
        ended.map(|(name, _)| name.to_string()).take(topics_max).collect()
    }

    /// Takes over what is known of one name.
    pub(super) fn copy(&self, name: &str, to: &mut Topics) {
        if let Some((name, topic)) = self.by_name.get_key_value(name) {
            to.by_name.insert(Arc::clone(name), topic.clone());
        }
        if let Some((name, ended)) = self.ended.get_key_value(name) {
            to.ended.insert(Arc::clone(name), ended.clone());
        }
    }

    /// Changes to any topic's settings.
    pub fn version(&self) -> DataVersion {
        self.version
    }

    /// Creates or replaces; returns whether anything changed.
    pub(super) fn upsert(&mut self, name: &Arc<str>, config: TopicConfig, at: Position) -> bool {
        if let Some(topic) = self.by_name.get_mut(name) {
            if *topic.config == config {
                return false;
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
            dirty: false,
        };
        self.by_name.insert(Arc::clone(name), topic);
        true
    }
}
