//! The consumer group subscriptions that a member needs before it receives the group's next heartbeat.
//!
//! Invariant: there is a subscription only for groups and topics that exist.

use std::sync::Arc;

use prost::{DecodeError, Message as _};

use super::State;
use super::command::SetSubscription;
use super::cow_map::CowMap;
use super::snapshot::Key;

/// A group's subscription to a topic.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct StoredSubscription {
    /// The SQL92 expression, or `None` for a tag filter, which consumers check themselves.
    #[prost(string, optional, tag = "1")]
    pub expression: Option<String>,
    /// The version that the consumers gave the expression.
    #[prost(int64, tag = "2")]
    pub version: i64,
}

/// The subscriptions, by group and topic.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Subscriptions {
    by_group: CowMap<Arc<str>, CowMap<Arc<str>, StoredSubscription>>,
}

impl Subscriptions {
    /// Returns the subscription of a group to a topic.
    pub fn get(&self, group: &str, topic: &str) -> Option<&StoredSubscription> {
        self.by_group.get(group)?.get(topic)
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = Key> {
        self.by_group.iter().flat_map(|(group, topics)| {
            topics.keys().map(|topic| Key::Subscription(Arc::clone(group), Arc::clone(topic)))
        })
    }

    pub(super) fn encode(&self, group: &str, topic: &str) -> Option<Vec<u8>> {
        self.get(group, topic).map(StoredSubscription::encode_to_vec)
    }

    pub(super) fn read(
        &mut self,
        group: &str,
        topic: &str,
        value: &[u8],
    ) -> Result<(), DecodeError> {
        let subscription = StoredSubscription::decode(value)?;
        self.by_group.get_or_default(group.into()).insert(topic.into(), subscription);
        Ok(())
    }
}

impl State {
    /// Returns what consumer groups subscribe to.
    pub fn subscriptions(&self) -> &Subscriptions {
        &self.subscriptions
    }

    pub(super) fn set_subscription(&mut self, command: &SetSubscription) {
        let group = self.groups.by_name.get_key_value(&*command.group);
        let topic = self.topics.by_name.get_key_value(&*command.topic);
        let (Some((group, _)), Some((topic, _))) = (group, topic) else { return };
        let topics = self.subscriptions.by_group.get_or_default(Arc::clone(group));
        topics.insert(Arc::clone(topic), command.subscription.clone());
        self.changed.insert(Key::Subscription(Arc::clone(group), Arc::clone(topic)));
    }

    /// Removes the subscriptions of a group that is deleted.
    pub(super) fn forget_subscriptions_of(&mut self, group: &Arc<str>) {
        let topics = self.subscriptions.by_group.remove(group).unwrap_or_default();
        self.changed
            .extend(topics.keys().cloned().map(|it| Key::Subscription(Arc::clone(group), it)));
    }

    /// Removes the subscriptions to a topic that is deleted.
    pub(super) fn forget_subscriptions_to(&mut self, topic: &Arc<str>) {
        self.subscriptions.by_group.retain(|group, topics| {
            if topics.remove(topic).is_some() {
                self.changed.insert(Key::Subscription(Arc::clone(group), Arc::clone(topic)));
            }
            !topics.is_empty()
        });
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
    use crate::state::{Command, CommandBatch};

    /// Applies a command, and restores the state from a checkpoint that got only the changed state items.
    fn apply(state: &mut State, command: Command) {
        let mut pieces: BTreeMap<_, _> = state.entries().collect();
        let batch = CommandBatch { commands: vec![command], store_timestamp_ms: 1 };
        state.apply_entry(Position(8), &batch, &[]);
        for (key, value) in state.take_changes() {
            match value {
                Some(value) => pieces.insert(key, value),
                None => pieces.remove(&key),
            };
        }
        *state = State::from_entries(pieces.into_iter()).unwrap();
    }

    #[test]
    fn a_subscription_persists_until_replaced_or_its_topic_or_group_is_deleted() {
        let by_sql = StoredSubscription { expression: Some("a = 1".to_owned()), version: 7 };
        let set = |state: &mut State, subscription: &StoredSubscription| {
            apply(state, Command::set_subscription("g", "t", subscription.clone()));
            state.subscriptions().get("g", "t").cloned()
        };
        for end in [Command::delete_topic("t"), Command::delete_group("g", false)] {
            let mut state = State::default();
            assert_eq!(set(&mut state, &by_sql), None, "there is no such topic");
            apply(&mut state, Command::create_topic_if_absent(&TopicConfig::new("t", 4, 6)));
            apply(&mut state, Command::create_group_if_absent(&SubscriptionGroupConfig::new("g")));
            for subscription in [&by_sql, &StoredSubscription::default(), &by_sql] {
                assert_eq!(set(&mut state, subscription).as_ref(), Some(subscription));
            }
            apply(&mut state, end);
            assert_eq!(state.subscriptions(), &Subscriptions::default());
        }
    }
}
