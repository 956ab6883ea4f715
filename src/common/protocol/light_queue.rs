//! Light queues (LMQ): extra queues in which a message is indexed in addition to its topic's queue. The message is
//! stored only once.
//!
//! The producer names them in the property `INNER_MULTI_DISPATCH`, as `%LMQ%a,%LMQ%b`. The broker adds
//! `INNER_MULTI_QUEUE_OFFSET`, as `7,0`: the message's offset in each of them, in the same order. Clients pull from
//! queue 0 of a topic with the light queue's name.
//!
//! Invariant: whether a message can be dispatched to its light queues depends only on its properties other than the
//! offsets, so validation gives the same result before and after the offsets are written.

use std::collections::HashSet;

use bytes::Bytes;

use super::properties::{
    self, INNER_MULTI_DISPATCH, INNER_MULTI_QUEUE_OFFSET, PROPERTIES_BYTES_MAX, PROPERTY_SEPARATOR,
};
use super::{gateway, names};

/// Prefix of every light queue's name, and of the consumer groups of RocketMQ's MQTT proxy.
pub const PREFIX: &str = "%LMQ%";
/// The queue id that clients use for a light queue, which has only one.
pub const QUEUE_ID: i32 = 0;
/// The longest name, prefix included.
pub const NAME_BYTES_MAX: usize = 255;

const SEPARATOR: char = ',';
/// Maximum length of a decimal offset, including its separator.
const OFFSET_BYTES_MAX: usize = 20;

/// Why a message cannot be dispatched to the light queues that it lists.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LightQueueError {
    /// Not the name of a light queue.
    #[error(
        "INNER_MULTI_DISPATCH names {0:?}; a light queue's name is {PREFIX} and 1 to {rest} bytes, without a comma, a \
         slash or a control character",
        rest = NAME_BYTES_MAX - PREFIX.len()
    )]
    Name(String),
    /// The same light queue is listed twice.
    #[error("INNER_MULTI_DISPATCH names {0} twice")]
    Twice(String),
    /// Adding the offsets property would exceed the size limit of the properties.
    #[error(
        "the message names {queues} light queues, and its properties have no room for its offsets in them: send it to \
         fewer at once"
    )]
    NoRoom {
        /// Number of light queues that the message lists.
        queues: usize,
    },
}

/// Returns whether `name` is a valid `%LMQ%` name, of a light queue or of a consumer group with its own light queue.
pub fn is_light(name: &str) -> bool {
    name.len() <= NAME_BYTES_MAX
        && name.strip_prefix(PREFIX).is_some_and(|rest| {
            !rest.is_empty()
                && !rest.chars().any(|c| c.is_control() || matches!(c, SEPARATOR | '/'))
        })
}

/// Returns whether a topic's messages are dispatched to light queues. Those in retry, dead-letter and system topics are
/// not.
pub fn has_light_queues(topic: &str) -> bool {
    !names::is_retry_topic(topic)
        && !names::is_dead_letter_topic(topic)
        && !names::is_system_topic(topic)
}

/// Returns the light queues that a message lists, or `None` if it lists none.
///
/// # Errors
/// When a name is invalid or duplicated, or the offsets would not fit in the properties.
pub fn wanted(
    message: &[u8],
) -> Result<Option<impl Iterator<Item = &str> + Clone>, LightQueueError> {
    let Some(text) = properties::get(message, INNER_MULTI_DISPATCH) else { return Ok(None) };
    let queues = text.split(SEPARATOR);
    let (mut seen, mut count) = (HashSet::new(), 0);
    for queue in queues.clone() {
        if !is_light(queue) && !gateway::is_queue(queue) {
            return Err(LightQueueError::Name(queue.to_owned()));
        }
        if !seen.insert(queue) {
            return Err(LightQueueError::Twice(queue.to_owned()));
        }
        count += 1;
    }
    let known = properties::get(message, INNER_MULTI_QUEUE_OFFSET);
    let entry_bytes = |value_bytes: usize| INNER_MULTI_QUEUE_OFFSET.len() + value_bytes + 2;
    let known_bytes = known.map_or(0, |offsets| entry_bytes(offsets.len()));
    let end_bytes = usize::from(message.last() != Some(&PROPERTY_SEPARATOR));
    let added_bytes = entry_bytes(count * OFFSET_BYTES_MAX);
    if message.len() + end_bytes + added_bytes > PROPERTIES_BYTES_MAX + known_bytes {
        return Err(LightQueueError::NoRoom { queues: count });
    }
    Ok(Some(queues))
}

/// The properties with the message's offset in each light queue that it names.
pub fn with_offsets(message: &[u8], offsets: impl Iterator<Item = i64>) -> Bytes {
    let mut text = String::new();
    for offset in offsets {
        if !text.is_empty() {
            text.push(SEPARATOR);
        }
        text.push_str(&offset.to_string());
    }
    properties::with(message, INNER_MULTI_QUEUE_OFFSET, &text).freeze()
}

/// Returns the light queues that a stored message was dispatched to, with its offset in each.
pub fn places(message: &[u8]) -> impl Iterator<Item = (&str, i64)> {
    let list = |key| properties::get(message, key).unwrap_or_default().split(SEPARATOR);
    list(INNER_MULTI_DISPATCH)
        .zip(list(INNER_MULTI_QUEUE_OFFSET))
        .filter_map(|(queue, offset)| Some((queue, offset.parse().ok()?)))
}

/// Returns a stored message's offset in one light queue, if it was dispatched there.
pub fn offset_in(message: &[u8], queue: &str) -> Option<i64> {
    places(message).find(|(name, _)| *name == queue).map(|(_, offset)| offset)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::properties::PropertiesBuilder;

    fn naming(queues: &str) -> Bytes {
        let mut properties = PropertiesBuilder::new();
        properties.put("KEYS", "k").put(INNER_MULTI_DISPATCH, queues);
        properties.build()
    }

    fn refused(queues: &str) -> LightQueueError {
        wanted(&naming(queues)).err().unwrap()
    }

    #[test]
    fn multi_dispatch_properties_record_the_offset_in_each_target_queue() {
        let message = naming("%LMQ%a,%LMQ%b%c d");
        let queues: Vec<&str> = wanted(&message).unwrap().unwrap().collect();
        assert_eq!(queues, ["%LMQ%a", "%LMQ%b%c d"]);
        let stored = with_offsets(&message, [7, 0].into_iter());
        assert_eq!(properties::get(&stored, INNER_MULTI_QUEUE_OFFSET), Some("7,0"));
        assert_eq!(places(&stored).collect::<Vec<_>>(), [("%LMQ%a", 7), ("%LMQ%b%c d", 0)]);
        let again = with_offsets(&stored, [8, 1].into_iter());
        assert_eq!(places(&again).collect::<Vec<_>>(), [("%LMQ%a", 8), ("%LMQ%b%c d", 1)]);
        assert_eq!(places(b"KEYS\x01k").count(), 0);
        assert!(wanted(b"KEYS\x01k").unwrap().is_none());
    }

    #[test]
    fn invalid_or_duplicate_multi_dispatch_queue_names_are_rejected() {
        for name in
            ["Orders", "%LMQ%", "", "%LMQ%a/b", "%LMQ%a\n", &format!("%LMQ%{}", "a".repeat(251))]
        {
            assert!(!is_light(name), "{name}");
            assert_eq!(refused(&format!("%LMQ%x,{name}")), LightQueueError::Name(name.to_owned()));
        }
        assert_eq!(refused("%LMQ%a,%LMQ%a"), LightQueueError::Twice("%LMQ%a".to_owned()));
        assert!(is_light(&format!("%LMQ%{}", "a".repeat(250))));
    }

    #[test]
    fn multi_dispatch_is_rejected_if_queue_offsets_could_exceed_the_properties_size_limit() {
        let many = |count: usize| {
            let names: Vec<String> = (0..count).map(|number| format!("%LMQ%{number}")).collect();
            naming(&names.join(","))
        };
        assert_eq!(wanted(&many(2_000)).err().unwrap(), LightQueueError::NoRoom { queues: 2_000 });
        let most = (1..2_000).rev().find(|count| wanted(&many(*count)).is_ok()).unwrap();
        assert!(most > 1_000, "{most}");
        let message = many(most);
        let stored = with_offsets(&message, std::iter::repeat_n(i64::MAX, most));
        assert!(stored.len() <= PROPERTIES_BYTES_MAX);
        assert!(wanted(&stored).unwrap().is_some(), "the answer stays the same");
    }

    #[test]
    fn retry_dead_letter_and_delay_topics_do_not_support_multi_queue_dispatch() {
        assert!(has_light_queues("Orders"));
        for topic in ["%RETRY%g", "%DLQ%g", names::SCHEDULE_TOPIC, names::TIMER_TOPIC] {
            assert!(!has_light_queues(topic), "{topic}");
        }
    }
}
