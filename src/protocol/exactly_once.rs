//! The properties by which an output names its input, so that it is stored once.
//!
//! RocketMQ has none of them. Their prefix keeps them apart from the properties that applications have already.

use std::fmt;

/// The prefix of the properties that only raftmq acts on.
pub const PREFIX: &str = "RAFTMQ_";
/// On an output: the [`InputName`] of its input.
pub const OUTPUT_OF: &str = "RAFTMQ_OUTPUT_OF";
/// On an output: which of its input's outputs for this topic it is, from 0 to 255. Without it the number is 0.
pub const OUTPUT_NUMBER: &str = "RAFTMQ_OUTPUT_NUMBER";
/// On a message that gRPC delivers: its [`InputName`]. Those clients show no positions.
pub const INPUT: &str = "RAFTMQ_INPUT";
/// On a copy for a further attempt: the [`FirstPlace`].
pub const FIRST_PLACE: &str = "RAFTMQ_FIRST_PLACE";
/// In a topic that deduplicates: the key that counts in place of the unique key.
pub const DEDUP_KEY: &str = "RAFTMQ_DEDUP_KEY";
/// The attribute of a group whose gRPC consumers get [`INPUT`].
pub const GROUP_ATTRIBUTE: &str = "exactly.once";

/// A message as one consumer group got it: `group:brokerName:position:messageId`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InputName<'a> {
    /// The consumer group.
    pub group: &'a str,
    /// The broker group that delivered the message.
    pub broker_name: &'a str,
    /// The message's position in that group's log.
    pub position: u64,
    /// The message's id. After a restore, another message may have the position.
    pub message_id: &'a str,
}

impl<'a> InputName<'a> {
    /// None if the text is no such name.
    pub fn parse(text: &'a str) -> Option<InputName<'a>> {
        let mut parts = text.splitn(4, ':');
        let mut next = || parts.next().filter(|part| !part.is_empty());
        let (group, broker_name, position) = (next()?, next()?, next()?.parse().ok()?);
        Some(InputName { group, broker_name, position, message_id: next()? })
    }
}

impl fmt::Display for InputName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}:{}", self.group, self.broker_name, self.position, self.message_id)
    }
}

/// Where a message lay before its first retry: `topic:queueId:queueOffset:position:brokerName`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FirstPlace<'a> {
    /// The topic.
    pub topic: &'a str,
    /// The queue.
    pub queue_id: i32,
    /// The offset in the queue.
    pub queue_offset: i64,
    /// The position in the log, which tells the topic's life.
    pub position: u64,
    /// The broker group. A client may send its own copy to another one.
    pub broker_name: &'a str,
}

impl<'a> FirstPlace<'a> {
    /// The place of a record in this broker group.
    pub fn of(record: &super::record::RecordView<'a>, broker_name: &'a str) -> FirstPlace<'a> {
        FirstPlace {
            topic: record.topic,
            queue_id: record.queue_id,
            queue_offset: record.queue_offset,
            position: record.physical_offset.cast_unsigned(),
            broker_name,
        }
    }

    /// None if the text is no such place.
    pub fn parse(text: &'a str) -> Option<FirstPlace<'a>> {
        let mut parts = text.splitn(5, ':');
        Some(FirstPlace {
            topic: parts.next()?,
            queue_id: parts.next()?.parse().ok()?,
            queue_offset: parts.next()?.parse().ok()?,
            position: parts.next()?.parse().ok()?,
            broker_name: parts.next()?,
        })
    }
}

impl fmt::Display for FirstPlace<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FirstPlace { topic, queue_id, queue_offset, position, broker_name } = self;
        write!(f, "{topic}:{queue_id}:{queue_offset}:{position}:{broker_name}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_four_parts_and_its_id_may_be_any_text() {
        let name = InputName { group: "g", broker_name: "b", position: 7, message_id: "a:1" };
        assert_eq!(InputName::parse(&name.to_string()), Some(name));
        for wrong in ["", "g:b:7", "g:b:7:", "g::7:id", "g:b:-7:id", "b:7:id", "g:b:null:id"] {
            assert_eq!(InputName::parse(wrong), None, "{wrong}");
        }
    }
}
