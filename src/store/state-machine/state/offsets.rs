//! Consumers' progress: the committed offset of each group in each queue.
//!
//! An operator's offset reset takes effect immediately, and stays pending until the group pulls from the reset offset.
//! Consumers that have not seen the reset keep committing, and must not undo it.
//!
//! The last commit wins even if it is lower, because a consumer may rewind on purpose. Commits are ignored
//! while a reset is pending.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use super::cow_map::CowMap;

/// Committed offsets of one group in one topic, by queue id.
pub type QueueProgress = BTreeMap<i32, i64>;

/// By group and topic.
type ByGroup<T = QueueProgress> = CowMap<Arc<str>, CowMap<Arc<str>, T>>;

/// When a group subscribed to a topic, or else got its first offset there.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct SubscriptionStart {
    /// A store time, which messages keep when retention rewrites them. Their positions change.
    #[prost(int64, tag = "1")]
    pub at_ms: i64,
    /// The number of readable queues at that time. Queues from this id on were added later.
    #[prost(int32, tag = "2")]
    pub queue_count: i32,
}

/// All committed offsets: group, topic, queue.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Offsets {
    by_group: ByGroup,
    /// Pending offset resets, which the group has not yet pulled from.
    resets: ByGroup,
    starts: ByGroup<SubscriptionStart>,
}

impl Offsets {
    /// Returns the offset of the next message the group consumes from the queue, if it ever committed one.
    pub fn get(&self, group: &str, topic: &str, queue_id: i32) -> Option<i64> {
        self.progress(group, topic)?.get(&queue_id).copied()
    }

    /// Returns the progress of a group in a topic.
    pub fn progress(&self, group: &str, topic: &str) -> Option<&QueueProgress> {
        self.by_group.get(group)?.get(topic)
    }

    /// Returns when a group began to read a topic. A subscription from before that was recorded counts as older than
    /// every queue, so that it skips nothing.
    pub fn start(&self, group: &str, topic: &str) -> Option<SubscriptionStart> {
        self.progress(group, topic).map(|_| self.recorded_start(group, topic).unwrap_or_default())
    }

    pub(super) fn recorded_start(&self, group: &str, topic: &str) -> Option<SubscriptionStart> {
        self.starts.get(group)?.get(topic).copied()
    }

    pub(super) fn set_start(&mut self, group: &str, topic: &str, start: SubscriptionStart) {
        let (group, topic) = self.names(group, topic);
        self.starts.get_or_default(group).insert(topic, start);
    }

    /// Returns the target offset of a pending reset.
    pub fn reset(&self, group: &str, topic: &str, queue_id: i32) -> Option<i64> {
        self.resets_in(group, topic)?.get(&queue_id).copied()
    }

    /// Returns a group's pending resets in a topic.
    pub(super) fn resets_in(&self, group: &str, topic: &str) -> Option<&QueueProgress> {
        self.resets.get(group)?.get(topic)
    }

    /// Marks the offset that was just set as a pending reset.
    pub(super) fn set_pending_reset(
        &mut self,
        names: (Arc<str>, Arc<str>),
        queue_id: i32,
        offset: i64,
    ) {
        let topics = self.resets.get_or_default(names.0);
        topics.get_or_default(names.1).insert(queue_id, offset);
    }

    /// Clears the pending reset to `offset`. Returns whether there was one.
    pub(super) fn taken(&mut self, group: &str, topic: &str, queue_id: i32, offset: i64) -> bool {
        let topics = self.resets.get_mut(group);
        let Some(resets) = topics.and_then(|topics| topics.get_mut(topic)) else { return false };
        if resets.get(&queue_id) != Some(&offset) {
            return false;
        }
        resets.remove(&queue_id);
        if resets.is_empty() {
            remove(&mut self.resets, group, topic);
        }
        true
    }

    /// Returns the topics in which the group committed offsets.
    pub fn topics_of(&self, group: &str) -> impl Iterator<Item = &Arc<str>> {
        self.by_group.get(group).into_iter().flat_map(CowMap::keys)
    }

    /// Returns the groups that committed offsets in the topic.
    pub fn groups_of(&self, topic: &str) -> impl Iterator<Item = &Arc<str>> {
        self.by_group.iter().filter(move |(_, topics)| topics.contains_key(topic)).map(|(g, _)| g)
    }

    /// Iterates over all committed offsets, by group and topic.
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<str>, &QueueProgress)> {
        self.by_group
            .iter()
            .flat_map(|(group, topics)| topics.iter().map(move |(topic, q)| (group, topic, q)))
    }

    /// Sets one offset. Returns the interned group and topic names if the offset changed.
    pub(super) fn set(
        &mut self,
        group: &str,
        topic: &str,
        queue_id: i32,
        offset: i64,
    ) -> Option<(Arc<str>, Arc<str>)> {
        if self.get(group, topic, queue_id) == Some(offset) {
            return None;
        }
        let names = self.names(group, topic);
        let topics = self.by_group.get_or_default(Arc::clone(&names.0));
        topics.get_or_default(Arc::clone(&names.1)).insert(queue_id, offset);
        Some(names)
    }

    /// Returns the interned group and topic names, allocating those that are new.
    pub(super) fn names(&self, group: &str, topic: &str) -> (Arc<str>, Arc<str>) {
        let group: Arc<str> = match self.by_group.get_key_value(group) {
            Some((known, _)) => Arc::clone(known),
            None => Arc::from(group),
        };
        let topics = self.by_group.get(&group);
        let topic: Arc<str> = match topics.and_then(|topics| topics.get_key_value(topic)) {
            Some((known, _)) => Arc::clone(known),
            None => Arc::from(topic),
        };
        (group, topic)
    }

    pub(super) fn restore(
        &mut self,
        group: &str,
        topic: &str,
        progress: QueueProgress,
        resets: QueueProgress,
    ) {
        let (group, topic): (Arc<str>, Arc<str>) = (Arc::from(group), Arc::from(topic));
        self.by_group.get_or_default(Arc::clone(&group)).insert(Arc::clone(&topic), progress);
        if !resets.is_empty() {
            self.resets.get_or_default(group).insert(topic, resets);
        }
    }

    /// Removes a group's offsets. Returns the topics in which it had any.
    pub(super) fn remove_group(&mut self, group: &str) -> Vec<Arc<str>> {
        self.resets.remove(group);
        self.starts.remove(group);
        self.by_group.remove(group).map(|t| t.keys().cloned().collect()).unwrap_or_default()
    }

    /// Removes the offsets of topics that start with `prefix` and satisfy `goes`. Returns the removed group and topic
    /// pairs.
    pub(super) fn remove_where(
        &mut self,
        prefix: &str,
        goes: impl Fn(&Arc<str>) -> bool,
    ) -> Vec<(Arc<str>, Arc<str>)> {
        let from = (Bound::Included(prefix), Bound::Unbounded);
        let removed = self.by_group.iter().flat_map(|(group, topics)| {
            let named = topics.range::<str, _>(from).map(|(topic, _)| topic);
            let named =
                named.take_while(|topic| topic.starts_with(prefix)).filter(|topic| goes(topic));
            named.map(|topic| (Arc::clone(group), Arc::clone(topic)))
        });
        let removed: Vec<_> = removed.collect();
        for (group, topic) in &removed {
            remove(&mut self.by_group, group, topic);
            remove(&mut self.starts, group, topic);
            remove(&mut self.resets, group, topic);
        }
        removed
    }

    /// Removes a topic's offsets. Returns the groups that had any.
    pub(super) fn remove_topic(&mut self, topic: &str) -> Vec<Arc<str>> {
        let groups: Vec<Arc<str>> = self.groups_of(topic).cloned().collect();
        for group in &groups {
            remove(&mut self.by_group, group, topic);
            remove(&mut self.starts, group, topic);
            remove(&mut self.resets, group, topic);
        }
        groups
    }
}

/// Removes a group's topic; a group without topics is not kept.
fn remove<T: Clone>(by_group: &mut ByGroup<T>, group: &str, topic: &str) {
    if let Some(topics) = by_group.get_mut(group) {
        topics.remove(topic);
        if topics.is_empty() {
            by_group.remove(group);
        }
    }
}
