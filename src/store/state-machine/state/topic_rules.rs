//! Optional per-topic rules: retention, compaction, and the queue mapping of a static topic.
//!
//! Earlier releases stored the retention and compaction attributes but ignored them. An upgrade alone must not start
//! deleting or rejecting messages, so an attribute takes effect only once an operator sets it at this feature level.
//!
//! An attribute's value is stored only in the topic's settings. Rules are deleted with their topic.

use std::sync::Arc;

use raft_log::Position;
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::static_topic::Mapping;
use raftmq_protocol::topic::TopicConfig;

use super::command::{TopicSettings, topic_settings};
use super::{Command, Effects, Kind, State, Topic};

/// The rules that commands have enabled for a topic, in addition to its settings.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct EnabledRules {
    /// Whether the attribute `reserve.time` is in effect.
    #[prost(bool, tag = "1")]
    pub confirms_reserve_time: bool,
    /// Whether the attribute `cleanup.policy` is in effect.
    #[prost(bool, tag = "2")]
    pub confirms_cleanup_policy: bool,
    /// The [`Mapping`] as JSON.
    #[prost(bytes = "vec", optional, tag = "3")]
    pub mapping_json: Option<Vec<u8>>,
}

/// See [`Kind::SetTopicRules`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetTopicRules {
    /// The topic's settings from now on.
    #[prost(message, required, tag = "1")]
    pub settings: TopicSettings,
    /// The rules to add. False or absent fields leave the current rule unchanged.
    #[prost(message, required, tag = "2")]
    pub rules: EnabledRules,
}

/// A topic's effective rules.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TopicRules {
    /// The topic's retention time, if it overrides the log's.
    pub reserve_ms: Option<i64>,
    /// Whether the topic is compacted, keeping the newest message of each key.
    pub is_compacted: bool,
    /// The logical queue mapping, if the topic is static.
    pub mapping: Option<Mapping>,
}

impl TopicRules {
    /// Returns whether the topic has its own retention time or is compacted.
    pub fn has_own_retention(&self) -> bool {
        self.reserve_ms.is_some() || self.is_compacted
    }
}

impl EnabledRules {
    /// Returns the mapping, if there is one.
    pub fn mapping(&self) -> Option<Mapping> {
        Mapping::decode(self.mapping_json.as_ref()?).ok()
    }
}

impl Command {
    /// Creates the topic or replaces its settings, and adds rules if there are any.
    pub fn upsert_topic_with(config: &TopicConfig, rules: EnabledRules) -> Command {
        match rules == EnabledRules::default() {
            true => Command::upsert_topic(config),
            false => Kind::SetTopicRules(SetTopicRules { settings: topic_settings(config), rules })
                .into(),
        }
    }
}

impl Topic {
    /// Returns the topic's effective rules, if any.
    pub(crate) fn rules(&self) -> Option<TopicRules> {
        let given = self.given_rules.as_ref()?;
        let rules = TopicRules {
            reserve_ms: self.config.reserve_ms().filter(|_| given.confirms_reserve_time),
            is_compacted: self.config.is_compacted() && given.confirms_cleanup_policy,
            mapping: given.mapping(),
        };
        (rules != TopicRules::default()).then_some(rules)
    }
}

impl State {
    pub(super) fn set_topic_rules(
        &mut self,
        at: Position,
        set: &SetTopicRules,
        effects: &mut Effects,
    ) {
        self.set_topic(at, &set.settings, true, effects);
        let name: Arc<str> = set.settings.topic.as_str().into();
        let Some(topic) = self.topics.by_name.get_mut(&name) else { return };
        let given = topic.given_rules.get_or_insert_default();
        given.confirms_reserve_time |= set.rules.confirms_reserve_time;
        given.confirms_cleanup_policy |= set.rules.confirms_cleanup_policy;
        if set.rules.mapping_json.is_some() {
            given.mapping_json.clone_from(&set.rules.mapping_json);
        }
        super::topics::bump(&mut self.topics.version, self.last_store_timestamp_ms);
        self.topic_changed(Arc::clone(&name));
        effects.topics_changed.push(name);
    }
}
