//! Messages with a priority. Their topic has the type PRIORITY, and each of its queues is for one priority: queue 0 for
//! the lowest. Consumers that pop look at the highest queue first.
//!
//! Invariant: messages with the same priority are in the same queue, in the order of their sends.

use raftmq_protocol::properties::{self, PRIORITY, SHARDING_KEY};
use raftmq_protocol::topic::TopicConfig;

/// Returns the priority queue for a message, or `None` if the topic or the message has no priority.
pub fn queue(topic: &TopicConfig, message: &[u8]) -> Option<i32> {
    if !topic.has_priorities() || properties::get(message, SHARDING_KEY).is_some() {
        return None;
    }
    let priority: i64 = properties::get(message, PRIORITY)?.parse().ok()?;
    let highest = i64::from(topic.write_queue_nums) - 1;
    i32::try_from(priority.min(highest).max(0)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue_of(kind: &str, properties: &[(&str, &str)]) -> Option<i32> {
        let mut topic = TopicConfig::new("T", 4, 6);
        topic.attributes.insert("message.type".to_owned(), kind.to_owned());
        let mut text = bytes::BytesMut::new();
        properties.iter().for_each(|(name, value)| properties::append(&mut text, name, value));
        queue(&topic, &text)
    }

    #[test]
    fn message_priority_maps_to_a_queue_clamped_to_the_queue_count() {
        for (priority, queue) in [("0", 0), ("3", 3), ("4", 3), ("99999999999", 3), ("-1", 0)] {
            assert_eq!(queue_of("PRIORITY", &[(PRIORITY, priority)]), Some(queue), "{priority}");
        }
        assert_eq!(queue_of("NORMAL", &[(PRIORITY, "1")]), None);
        assert_eq!(queue_of("PRIORITY", &[(PRIORITY, "high")]), None);
        assert_eq!(queue_of("PRIORITY", &[("a", "1")]), None);
        assert_eq!(queue_of("PRIORITY", &[(PRIORITY, "1"), (SHARDING_KEY, "g")]), None);
    }
}
