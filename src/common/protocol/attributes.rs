//! Topic and consumer group attributes, and the values that raftmq supports.
//!
//! A value that passes the check does what RocketMQ's documentation says.

use super::topic::MESSAGE_TYPE;
use super::topic_policy::{QUEUE_TYPE, TopicType};
use super::{exactly_once, retention};

/// The topic attribute that enables deduplication.
pub const DEDUP_ATTRIBUTE: &str = "dedup";

/// Why an attribute cannot be set.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AttributeError {
    /// The key is unknown to both RocketMQ and raftmq.
    #[error("there is no attribute {key:?}; the attributes are {known}")]
    Unknown { key: String, known: String },
    /// The value is invalid for the key.
    #[error("the attribute {key} is {expected}, not {value:?}")]
    Value { key: &'static str, value: String, expected: String },
    /// RocketMQ supports the value, but raftmq would ignore it.
    #[error("{key}={value} would have no effect: {instead}")]
    NoEffect { key: &'static str, value: String, instead: &'static str },
}

/// The allowed values of an attribute. Case-insensitive, except for flags.
#[derive(Debug, Clone, Copy)]
enum Values {
    Text,
    Flag,
    OneOf(&'static [&'static str]),
    Between(i64, i64),
    Hours,
}

#[derive(Debug, Clone, Copy)]
struct Attribute {
    key: &'static str,
    values: Values,
    /// Set if raftmq supports only RocketMQ's default: that value, and a description of raftmq's fixed behaviour.
    only: Option<(&'static str, &'static str)>,
}

const fn works(key: &'static str, values: Values) -> Attribute {
    Attribute { key, values, only: None }
}

const fn fixed(
    key: &'static str,
    values: Values,
    default: &'static str,
    instead: &'static str,
) -> Attribute {
    Attribute { key, values, only: Some((default, instead)) }
}

/// The attributes of topics, or those of groups.
#[derive(Debug, Clone, Copy)]
pub struct Attributes(&'static [Attribute]);

const BY_AGE: &str = "a lite topic ends when retention has removed its last message";
const KEEPS_OFFSET: &str = "a group keeps its offset in a lite topic until an operator resets it";
const NO_LIMIT: i64 = -1;

pub const OF_TOPICS: Attributes = Attributes(&[
    works(MESSAGE_TYPE, Values::OneOf(&TopicType::NAMES)),
    works(DEDUP_ATTRIBUTE, Values::Flag),
    works(retention::CLEANUP_POLICY, Values::OneOf(&["DELETE", "COMPACTION"])),
    works(retention::RESERVE_TIME, Values::Hours),
    fixed("lite.topic.expiration", Values::Between(NO_LIMIT, 43_200), "-1", BY_AGE),
    // Both queue types give clients the same messages and offsets, so each message of a batch is indexed in either
    // case.
    works(QUEUE_TYPE, Values::OneOf(&["SimpleCQ", "BatchCQ"])),
]);

/// The attributes of consumer groups.
pub const OF_GROUPS: Attributes = Attributes(&[
    works("priority.factor", Values::Between(0, 100)),
    works(exactly_once::GROUP_ATTRIBUTE, Values::Flag),
    works("lite.bind.topic", Values::Text),
    works("lite.sub.model", Values::OneOf(&["Shared", "Exclusive"])),
    works("lite.sub.client.quota", Values::Between(NO_LIMIT, i64::MAX)),
    fixed("lite.sub.reset.offset.exclusive", Values::Flag, "false", KEEPS_OFFSET),
    fixed("lite.sub.reset.offset.unsubscribe", Values::Flag, "false", KEEPS_OFFSET),
    fixed(
        "lite.sub.client.max.event.cnt",
        Values::Between(10, i64::MAX),
        "400",
        "clients have no queue of events",
    ),
    fixed("lite.sub.wildcard", Values::Text, "", "clients subscribe to lite topics by name"),
]);

impl Attributes {
    /// Checks that there is an attribute with this key.
    ///
    /// # Errors
    /// When the key is unknown.
    pub fn check_key(self, key: &str) -> Result<(), AttributeError> {
        self.get(key).map(drop)
    }

    /// Checks that an attribute's value is valid and supported.
    ///
    /// # Errors
    /// When the key or the value is unknown, or the value would have no effect.
    pub fn check(self, key: &str, value: &str) -> Result<(), AttributeError> {
        let Attribute { key, values, only } = self.get(key)?;
        if let Some(expected) = values.expected_instead_of(value) {
            return Err(AttributeError::Value { key, value: value.to_owned(), expected });
        }
        match only {
            Some((default, instead)) if !value.eq_ignore_ascii_case(default) => {
                Err(AttributeError::NoEffect { key, value: value.to_owned(), instead })
            }
            _ => Ok(()),
        }
    }

    /// Returns whether a key is a user-defined label, which is stored but has no effect. A key whose name or value
    /// resembles a known topic or group attribute is treated as a typo instead.
    pub fn is_label(key: &str, value: &str) -> bool {
        let letters = |text: &str| text.to_ascii_lowercase().replace(['.', '_', '-'], "");
        let name = letters(key);
        let resembles = |known: &Attribute| {
            let known_name = letters(known.key);
            // Allow only one edit for short names, which are often within two edits of each other by chance.
            let edits_max = if known_name.len() > 5 { 2 } else { 1 };
            name.starts_with(&known_name)
                || (name.len().abs_diff(known_name.len()) <= edits_max
                    && strsim::osa_distance(&name, &known_name) <= edits_max)
                || matches!(known.values, Values::OneOf(words) if words.contains(&value))
        };
        !OF_TOPICS.0.iter().chain(OF_GROUPS.0).any(resembles)
    }

    fn get(self, key: &str) -> Result<Attribute, AttributeError> {
        self.0.iter().find(|known| known.key == key).copied().ok_or_else(|| {
            let known = Vec::from_iter(self.0.iter().map(|known| known.key)).join(", ");
            AttributeError::Unknown { key: key.to_owned(), known }
        })
    }
}

impl Values {
    /// Returns a description of the allowed values if `value` is invalid.
    fn expected_instead_of(self, value: &str) -> Option<String> {
        match self {
            Values::Text => None,
            Values::Flag => {
                (!matches!(value, "true" | "false")).then(|| "true or false".to_owned())
            }
            Values::OneOf(words) => {
                let is_known = words.iter().any(|word| word.eq_ignore_ascii_case(value));
                (!is_known).then(|| format!("one of {}", words.join(", ")))
            }
            Values::Hours => retention::parse_reserve_ms(value)
                .is_none()
                .then(|| "a number of hours, a number with s, m, h or d, or -1".to_owned()),
            Values::Between(least, most) => {
                let fits = value.parse().is_ok_and(|number: i64| (least..=most).contains(&number));
                (!fits).then(|| format!("a whole number from {least} to {most}"))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(attributes: Attributes, pair: &str) -> &'static str {
        let (key, value) = pair.split_once('=').expect("a pair");
        match attributes.check(key, value) {
            Ok(()) => "works",
            Err(AttributeError::Unknown { .. }) => "unknown",
            Err(AttributeError::Value { .. }) => "value",
            Err(AttributeError::NoEffect { .. }) => "no effect",
        }
    }

    #[test]
    fn a_misspelled_attribute_is_not_accepted_as_a_custom_label() {
        let is_label = |pair: &str| {
            pair.split_once('=').is_some_and(|(key, value)| Attributes::is_label(key, value))
        };
        for label in ["team=x", "debug=true", "tier=normal", "cost.center=7"] {
            assert!(is_label(label), "{label}");
        }
        for typo in [
            "dedupe=true",
            "deduplicate=true",
            "reserveTime=1",
            "resreve.time=1",
            "type=FIFO",
            "dedup=1",
        ] {
            assert!(!is_label(typo), "{typo}");
        }
    }

    #[test]
    fn topic_and_group_attributes_are_validated_by_name_and_value() {
        for (attributes, pair, expected) in [
            (OF_TOPICS, "message.type=FIFO", "works"),
            (OF_TOPICS, "message.type=fifo", "works"),
            (OF_TOPICS, "message.type=FIFOO", "value"),
            (OF_TOPICS, "dedupe=true", "unknown"),
            (OF_TOPICS, "dedup=TRUE", "value"),
            (OF_TOPICS, "reserve.time=-1", "works"),
            (OF_TOPICS, "reserve.time=soon", "value"),
            (OF_TOPICS, "reserve.time=720", "works"),
            (OF_TOPICS, "cleanup.policy=DELETE", "works"),
            (OF_TOPICS, "cleanup.policy=COMPACTION", "works"),
            (OF_TOPICS, "lite.topic.expiration=60", "no effect"),
            (OF_TOPICS, "priority.factor=1", "unknown"),
            (OF_GROUPS, "priority.factor=0", "works"),
            (OF_GROUPS, "priority.factor=101", "value"),
            (OF_GROUPS, "lite.sub.wildcard=true", "no effect"),
        ] {
            assert_eq!(verdict(attributes, pair), expected, "{pair}");
        }
    }
}
