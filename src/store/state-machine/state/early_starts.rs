//! When consumer groups have subscribed to topics in which they have no offset yet.
//!
//! A stock consumer commits its first offset seconds after its first heartbeat, and never if it gets no queue. The
//! start moves to [the offsets](super::offsets) with the first of them.
//!
//! Invariant: there is an early start only for a group and a topic that exist, and only while the group has no offset
//! in the topic.

use std::sync::Arc;

use prost::{DecodeError, Message as _};

use super::State;
use super::command::NoteStart;
use super::cow_map::CowMap;
use super::offsets::SubscriptionStart;
use super::snapshot::Key;

/// By group and topic.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct EarlyStarts(CowMap<(Arc<str>, Arc<str>), SubscriptionStart>);

impl EarlyStarts {
    pub(super) fn keys(&self) -> impl Iterator<Item = Key> {
        self.0.keys().map(|(group, topic)| Key::EarlyStart(Arc::clone(group), Arc::clone(topic)))
    }

    pub(super) fn get(&self, group: &str, topic: &str) -> Option<SubscriptionStart> {
        self.0.get(&(group.into(), topic.into())).copied()
    }

    pub(super) fn read(
        &mut self,
        group: &str,
        topic: &str,
        value: &[u8],
    ) -> Result<(), DecodeError> {
        self.0.insert((group.into(), topic.into()), SubscriptionStart::decode(value)?);
        Ok(())
    }
}

impl State {
    /// Returns when a group began to read a topic, whether or not it has an offset there.
    pub fn subscription_start(&self, group: &str, topic: &str) -> Option<SubscriptionStart> {
        self.offsets.start(group, topic).or_else(|| self.early_starts.get(group, topic))
    }

    /// Returns the groups that have subscribed to a topic without an offset there, each with that topic.
    pub fn subscribed_without_offsets(&self) -> impl Iterator<Item = &(Arc<str>, Arc<str>)> {
        self.early_starts.0.keys()
    }

    pub(super) fn note_start(&mut self, NoteStart { group, topic }: &NoteStart) {
        if let Some(start) = self.start_now(topic)
            && self.groups.get(group).is_some()
            && self.subscription_start(group, topic).is_none()
        {
            let (group, topic): (Arc<str>, Arc<str>) =
                (group.as_str().into(), topic.as_str().into());
            self.early_starts.0.insert((Arc::clone(&group), Arc::clone(&topic)), start);
            self.changed.insert(Key::EarlyStart(group, topic));
        }
    }

    /// Returns the start of a group that gets its first offset in a topic now, and removes its early one.
    pub(super) fn take_start(
        &mut self,
        group: &Arc<str>,
        topic: &Arc<str>,
    ) -> Option<SubscriptionStart> {
        let now = self.start_now(topic)?;
        let Some(early) = self.early_starts.0.remove(&(Arc::clone(group), Arc::clone(topic)))
        else {
            return Some(now);
        };
        self.changed.insert(Key::EarlyStart(Arc::clone(group), Arc::clone(topic)));
        // The log's time may have been set back, or the topic made smaller.
        Some(SubscriptionStart {
            at_ms: early.at_ms.min(now.at_ms),
            queue_count: early.queue_count.min(now.queue_count),
        })
    }

    fn start_now(&self, topic: &str) -> Option<SubscriptionStart> {
        let queue_count = self.topics.get(topic)?.config.read_queue_nums;
        Some(SubscriptionStart { at_ms: self.last_store_timestamp_ms, queue_count })
    }

    /// Removes the early starts for whose group and topic `goes` holds.
    pub(super) fn forget_early_starts(&mut self, goes: impl Fn(&str, &str) -> bool) {
        let gone = self.early_starts.0.keys().filter(|(group, topic)| goes(group, topic));
        for names in Vec::from_iter(gone.cloned()) {
            self.early_starts.0.remove(&names);
            self.changed.insert(Key::EarlyStart(names.0, names.1));
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::collections::BTreeMap;

    use raft_log::Position;
    use raftmq_protocol::group::SubscriptionGroupConfig;
    use raftmq_protocol::topic::TopicConfig;

    use super::*;
    use crate::state::{Command, CommandBatch, CommittedOffset, LEVEL};

    /// Applies a command at a time, restores the state from its changed items, and returns the time of the start.
    fn apply(state: &mut State, at_ms: i64, command: Command) -> Option<i64> {
        let mut items: BTreeMap<_, _> = state.entries().collect();
        state.apply_entry(
            Position(8),
            &CommandBatch { commands: vec![command], store_timestamp_ms: at_ms },
            &[],
        );
        for (key, value) in state.take_changes() {
            match value {
                Some(value) => items.insert(key, value),
                None => items.remove(&key),
            };
        }
        let snapshot = state.snapshot();
        *state = State::from_entries(items.into_iter()).unwrap();
        assert_eq!(state.snapshot(), snapshot);
        state.subscription_start("g", "t").map(|it| it.at_ms)
    }

    #[test]
    fn the_first_subscription_counts_until_its_group_or_topic_is_deleted() {
        let offset =
            CommittedOffset { group: "g".into(), topic: "t".into(), queue_id: 0, offset: 1 };
        for (last, start) in [
            (Command::commit_offsets(vec![offset]), Some(20)),
            (Command::delete_topic("t"), None),
            (Command::delete_group("g", false), None),
        ] {
            let mut state = State::default();
            apply(&mut state, 1, Command::raise_level(LEVEL));
            apply(&mut state, 1, Command::create_topic_if_absent(&TopicConfig::new("t", 4, 6)));
            assert_eq!(
                apply(&mut state, 10, Command::note_start("g", "t")),
                None,
                "there is no such group"
            );
            apply(
                &mut state,
                10,
                Command::create_group_if_absent(&SubscriptionGroupConfig::new("g")),
            );
            for at_ms in [20, 30] {
                assert_eq!(apply(&mut state, at_ms, Command::note_start("g", "t")), Some(20));
            }
            assert_eq!(apply(&mut state, 40, last), start);
            assert_eq!(apply(&mut state, 50, Command::note_start("g", "t")), start);
            assert_eq!(state.subscribed_without_offsets().count(), 0);
        }
    }
}
