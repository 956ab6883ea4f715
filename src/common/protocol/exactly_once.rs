//! Message properties for exactly-once processing: an output message identifies the input message that it was produced
//! from, so that the broker stores the output only once.
//!
//! These properties are raftmq extensions. Their prefix avoids collisions with applications' existing properties.

use std::fmt;

/// The prefix of the properties that only raftmq acts on.
pub const PREFIX: &str = "RAFTMQ_";
/// Property of an output message: the [`InputName`] of the consumed message that it was produced from.
pub const OUTPUT_OF: &str = "RAFTMQ_OUTPUT_OF";
/// Property of an output message: its index among the same input's outputs to this topic, from 0 to 255. Defaults to 0.
pub const OUTPUT_NUMBER: &str = "RAFTMQ_OUTPUT_NUMBER";
/// Property of a message delivered over gRPC: its [`InputName`]. Needed because gRPC clients do not expose log
/// positions.
pub const INPUT: &str = "RAFTMQ_INPUT";
/// Property of a retried message: its original location, as a [`OriginalLocation`].
pub const FIRST_PLACE: &str = "RAFTMQ_FIRST_PLACE";
/// Property that replaces the unique key as the deduplication key, in a topic with deduplication.
pub const DEDUP_KEY: &str = "RAFTMQ_DEDUP_KEY";
/// The attribute of a group whose gRPC consumers get [`INPUT`].
pub const GROUP_ATTRIBUTE: &str = "exactly.once";

/// Identifies a message as consumed by one consumer group: `group:brokerName:position:messageId`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct InputName<'a> {
    /// The consumer group.
    pub group: &'a str,
    /// The broker group that delivered the message.
    pub broker_name: &'a str,
    /// The message's position in that group's log.
    pub position: u64,
    /// The message's id. Needed because a different message may occupy the same position after a restore.
    pub message_id: &'a str,
}

impl<'a> InputName<'a> {
    /// Parses an input identifier. Returns `None` if it is malformed.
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

/// A message's location before its first retry: `topic:queueId:queueOffset:position:brokerName`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OriginalLocation<'a> {
    pub topic: &'a str,
    pub queue_id: i32,
    /// The offset in the queue.
    pub queue_offset: i64,
    /// The log position, which also identifies the incarnation of a recreated topic.
    pub position: u64,
    /// The original broker group. A client may send its own retry copy to a different group.
    pub broker_name: &'a str,
}

impl<'a> OriginalLocation<'a> {
    /// Returns the location of a record stored in `broker_name`.
    pub fn of(
        record: &super::record::RecordView<'a>,
        broker_name: &'a str,
    ) -> OriginalLocation<'a> {
        OriginalLocation {
            topic: record.topic,
            queue_id: record.queue_id,
            queue_offset: record.queue_offset,
            position: record.physical_offset.cast_unsigned(),
            broker_name,
        }
    }

    /// Parses a location. Returns `None` if it is malformed.
    pub fn parse(text: &'a str) -> Option<OriginalLocation<'a>> {
        let mut parts = text.splitn(5, ':');
        Some(OriginalLocation {
            topic: parts.next()?,
            queue_id: parts.next()?.parse().ok()?,
            queue_offset: parts.next()?.parse().ok()?,
            position: parts.next()?.parse().ok()?,
            broker_name: parts.next()?,
        })
    }
}

impl fmt::Display for OriginalLocation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let OriginalLocation { topic, queue_id, queue_offset, position, broker_name } = self;
        write!(f, "{topic}:{queue_id}:{queue_offset}:{position}:{broker_name}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exactly_once_source_message_reference_round_trips_and_is_validated() {
        let name = InputName { group: "g", broker_name: "b", position: 7, message_id: "a:1" };
        assert_eq!(InputName::parse(&name.to_string()), Some(name));
        for wrong in ["", "g:b:7", "g:b:7:", "g::7:id", "g:b:-7:id", "b:7:id", "g:b:null:id"] {
            assert_eq!(InputName::parse(wrong), None, "{wrong}");
        }
    }
}
