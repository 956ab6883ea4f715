//! The consume mode (pull or POP) that an operator has set for a group and topic.
//!
//! Invariant: there is a mode only for groups and topics that exist. Without one, consumers pull.

use std::collections::BTreeMap;
use std::sync::Arc;

use prost::{DecodeError, Message as _};

use super::State;
use super::command::SetRequestMode;
use super::cow_map::CowMap;
use super::snapshot::Key;

/// The topics that a group pops from. Each value says with how many other consumers a consumer shares its queues; zero
/// or less means with all.
pub type PoppedTopics = BTreeMap<Arc<str>, i32>;

/// The consumer groups in POP mode.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RequestModes {
    by_group: CowMap<Arc<str>, PoppedTopics>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ModesValue {
    #[prost(string, repeated, tag = "1")]
    topics: Vec<String>,
    #[prost(int32, repeated, tag = "2")]
    share_queue_nums: Vec<i32>,
}

impl RequestModes {
    /// Returns the number of other consumers with which a consumer shares its queues, or `None` if the group pulls this
    /// topic.
    pub fn popped(&self, group: &str, topic: &str) -> Option<i32> {
        self.by_group.get(group)?.get(topic).copied()
    }

    /// Iterates over each group and topic in POP mode, with the sharing count of [`RequestModes::popped`].
    pub fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Arc<str>, i32)> {
        self.by_group.iter().flat_map(|(group, topics)| {
            topics.iter().map(move |(topic, sharing)| (group, topic, *sharing))
        })
    }

    /// Returns every group that pops.
    pub(super) fn groups(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_group.keys()
    }

    pub(super) fn encode_group(&self, group: &str) -> Option<Vec<u8>> {
        let topics = self.by_group.get(group)?;
        let value = ModesValue {
            topics: topics.keys().map(ToString::to_string).collect(),
            share_queue_nums: topics.values().copied().collect(),
        };
        Some(value.encode_to_vec())
    }

    pub(super) fn read_group(&mut self, group: &str, value: &[u8]) -> Result<(), DecodeError> {
        let value = ModesValue::decode(value)?;
        let topics = value.topics.into_iter().map(Arc::from).zip(value.share_queue_nums);
        self.by_group.insert(Arc::from(group), topics.collect());
        Ok(())
    }
}

impl State {
    /// Returns the groups' consume modes (pull or POP).
    pub fn request_modes(&self) -> &RequestModes {
        &self.request_modes
    }

    pub(super) fn set_request_mode(&mut self, command: &SetRequestMode) {
        let Some(queue) = self.group_queue(&command.group, &command.topic, 0) else { return };
        if let Some(share_queue_num) = command.pops_sharing {
            let topics = self.request_modes.by_group.get_or_default(Arc::clone(&queue.group));
            topics.insert(queue.topic, share_queue_num);
            self.changed.insert(Key::RequestModes(queue.group));
        } else {
            self.forget_request_modes(|group, topic| {
                *group == *command.group && *topic == *command.topic
            });
        }
    }

    /// Removes the consume modes of the groups and topics that satisfy `goes`.
    pub(super) fn forget_request_modes(&mut self, goes: impl Fn(&str, &str) -> bool) {
        let changed = &mut self.changed;
        self.request_modes.by_group.retain(|group, topics| {
            let before = topics.len();
            topics.retain(|topic, _| !goes(group, topic));
            if topics.len() < before {
                changed.insert(Key::RequestModes(Arc::clone(group)));
            }
            !topics.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use raft_log::Position;
    use raftmq_protocol::group::SubscriptionGroupConfig;
    use raftmq_protocol::topic::TopicConfig;

    use super::*;
    use crate::state::{Command, CommandBatch, Kind};

    fn apply(state: &mut State, command: impl Into<Command>) {
        let batch = CommandBatch { commands: vec![command.into()], store_timestamp_ms: 1 };
        state.apply_entry(Position(8), &batch, &[]);
        *state = State::restore(&state.snapshot()).unwrap();
    }

    fn set(state: &mut State, topic: &str, pops_sharing: Option<i32>) -> Option<i32> {
        let (group, topic) = ("g".to_owned(), topic.to_owned());
        apply(state, Kind::SetRequestMode(SetRequestMode { group, topic, pops_sharing }));
        state.request_modes().popped("g", "t")
    }

    #[test]
    fn a_pop_or_pull_mode_persists_until_changed_or_its_topic_or_group_is_deleted() {
        for end in [Command::delete_topic("t"), Command::delete_group("g", false)] {
            let mut state = State::default();
            assert_eq!(set(&mut state, "t", Some(0)), None, "there is no such topic");
            apply(&mut state, Command::create_topic_if_absent(&TopicConfig::new("t", 4, 6)));
            let group = SubscriptionGroupConfig::new("g");
            apply(&mut state, Command::create_group_if_absent(&group));
            assert_eq!(set(&mut state, "t", Some(0)), Some(0));
            assert_eq!(set(&mut state, "t", Some(3)), Some(3));
            assert_eq!(set(&mut state, "t", None), None);
            assert_eq!(state.request_modes(), &RequestModes::default());
            set(&mut state, "t", Some(1));
            apply(&mut state, end);
            assert_eq!(state.request_modes(), &RequestModes::default());
        }
    }
}
