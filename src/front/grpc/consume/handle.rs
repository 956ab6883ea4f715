//! Receipt handles: the texts by which consumers name the messages that they received.
//!
//! Invariant: a handle has RocketMQ's form. Behind that stand the position of the message, so that its dead letter can
//! be written without a search, and its lite topic if it has one.

use std::collections::HashMap;
use std::fmt;

use raftmq_client::Answer;
use raftmq_protocol::pop::{PoppedTopic, ReceiptHandle};
use raftmq_protocol::properties::{LITE_TOPIC, POP_CK};
use raftmq_protocol::record::RecordView;
use raftmq_protocol::{light_queue, lite_topic, names};

use crate::grpc::wire::{Code, Status};

/// The name of a received message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Handle {
    receipt: ReceiptHandle,
    /// Position of the message in the log of its broker.
    position: i64,
    /// The lite topic from which the message was received.
    lite_topic: Option<String>,
}

/// What the answer to a pop says of all its messages.
pub struct Popped {
    pop_time_ms: i64,
    invisible_ms: i64,
    revive_queue_id: i32,
    /// The start offset of each queue, by the digit of its topic and its number.
    start_offsets: HashMap<(char, i32), i64>,
    /// For messages in order: how often they were handed out before, by the names that the answer has for them.
    attempts: HashMap<String, i32>,
    /// The same for messages of lite topics, in their order in the answer.
    lite_attempts: Vec<i32>,
}

impl Popped {
    /// Reads the fields of an answer.
    pub fn of(answer: &Answer) -> Result<Popped, Status> {
        let info = answer.text("startOffsetInfo").unwrap_or_default();
        let start = |part: &str| {
            let (key, offset) = part.rsplit_once(' ')?;
            let (topic, queue_id) = key.split_once(' ')?;
            Some(((topic.chars().next()?, queue_id.parse().ok()?), offset.parse().ok()?))
        };
        let counts = answer.text("orderCountInfo").unwrap_or_default();
        let count = |part: &str| {
            let (name, count) = part.rsplit_once(' ')?;
            Some((name.to_owned(), count.parse().ok()?))
        };
        Ok(Popped {
            attempts: counts.split(';').filter_map(count).collect(),
            lite_attempts: counts.split(';').map_while(|count| count.parse().ok()).collect(),
            pop_time_ms: answer.number("popTime")?,
            invisible_ms: answer.number("invisibleTime")?,
            revive_queue_id: i32::try_from(answer.number("reviveQid")?).unwrap_or_default(),
            start_offsets: info.split(';').filter_map(start).collect(),
        })
    }

    /// How often a message was handed out before.
    pub fn earlier_attempts(&self, record: &RecordView<'_>) -> i32 {
        if self.attempts.is_empty() {
            return record.reconsume_times;
        }
        let (topic, queue_id) = (PoppedTopic::Normal.digit(), record.queue_id);
        let own = format!("{topic} qo{queue_id}%{}", record.queue_offset);
        let of_queue = || self.attempts.get(&format!("{topic} {queue_id}"));
        self.attempts.get(&own).or_else(of_queue).copied().unwrap_or(record.reconsume_times)
    }

    /// How often a message of a lite topic was handed out before. `number` is its place in the answer.
    pub fn earlier_lite_attempts(&self, number: usize) -> i32 {
        self.lite_attempts.get(number).copied().unwrap_or_default()
    }

    /// The handle of a message from one of the lite topics below `parent`.
    pub fn lite_handle(
        &self,
        record: &RecordView<'_>,
        parent: &str,
        broker_name: &str,
    ) -> Option<Handle> {
        let name = record.property(LITE_TOPIC)?;
        let offset = light_queue::offset_in(record.properties, &lite_topic::queue(parent, name))?;
        let receipt = ReceiptHandle {
            start_offset: offset,
            pop_time_ms: self.pop_time_ms,
            invisible_ms: self.invisible_ms,
            revive_queue_id: self.revive_queue_id,
            topic: PoppedTopic::Normal,
            broker_name: broker_name.to_owned(),
            queue_id: light_queue::QUEUE_ID,
            queue_offset: Some(offset),
        };
        let lite_topic = Some(name.to_owned());
        Some(Handle { receipt, position: record.physical_offset, lite_topic })
    }

    /// The handle of one of the messages.
    pub fn handle(&self, record: &RecordView<'_>, broker_name: &str) -> Handle {
        let position = record.physical_offset;
        // The broker has renamed the topic of this message, and says here where it lies.
        let given = record.property(POP_CK).and_then(|text| ReceiptHandle::parse(text).ok());
        if let Some(receipt) = given {
            return Handle { receipt, position, lite_topic: None };
        }
        let topic = match names::is_retry_topic(record.topic) {
            true => PoppedTopic::Retry,
            false => PoppedTopic::Normal,
        };
        let start = self.start_offsets.get(&(topic.digit(), record.queue_id)).copied();
        let receipt = ReceiptHandle {
            start_offset: start.unwrap_or(record.queue_offset),
            pop_time_ms: self.pop_time_ms,
            invisible_ms: self.invisible_ms,
            revive_queue_id: self.revive_queue_id,
            topic,
            broker_name: broker_name.to_owned(),
            queue_id: record.queue_id,
            queue_offset: Some(record.queue_offset),
        };
        Handle { receipt, position, lite_topic: None }
    }
}

impl Handle {
    /// Reads a handle.
    ///
    /// # Errors
    /// When the text is not one of ours.
    pub fn parse(text: &str) -> Result<Handle, Status> {
        let mut own = text.split(' ').skip(8);
        let position = own.next().and_then(|position| position.parse().ok());
        let lite_topic = own.next().map(str::to_owned);
        let receipt = ReceiptHandle::parse(text).ok().filter(|it| it.queue_offset.is_some());
        match (receipt, position) {
            (Some(receipt), Some(position)) => Ok(Handle { receipt, position, lite_topic }),
            _ => Err(Status::new(Code::InvalidReceiptHandle, "the receipt handle is malformed")),
        }
    }

    /// The handle after the message's invisible time was changed.
    pub fn changed(&self, answer: &Answer) -> Result<Handle, Status> {
        let mut changed = self.clone();
        changed.receipt.start_offset = self.offset();
        changed.receipt.pop_time_ms = answer.number("popTime")?;
        changed.receipt.invisible_ms = answer.number("invisibleTime")?;
        Ok(changed)
    }

    /// For how long the message was made invisible.
    pub fn invisible_ms(&self) -> i64 {
        self.receipt.invisible_ms
    }

    /// The broker that has the message.
    pub fn broker_name(&self) -> &str {
        &self.receipt.broker_name
    }

    /// The topic in which the message lies, for a group that received it from `topic`.
    pub fn topic(&self, group: &str, topic: &str) -> String {
        if let Some(name) = &self.lite_topic {
            return lite_topic::queue(topic, name);
        }
        match self.receipt.topic {
            PoppedTopic::Normal => topic.to_owned(),
            PoppedTopic::Retry => names::kept_topic(names::pop_retry_topic(group, topic)),
        }
    }

    /// The queue in which it lies.
    pub fn queue_id(&self) -> i32 {
        self.receipt.queue_id
    }

    /// Its offset in the queue.
    pub fn offset(&self) -> i64 {
        self.receipt.queue_offset.unwrap_or_default()
    }

    /// Its position in the log.
    pub fn position(&self) -> i64 {
        self.position
    }

    /// The handle as brokers know it.
    pub fn extra_info(&self) -> String {
        self.receipt.to_string()
    }
}

impl fmt::Display for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.receipt, self.position)?;
        self.lite_topic.iter().try_for_each(|name| write!(f, " {name}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_handle_says_where_its_message_lies() {
        let text = "100 1700000000000 60000 0 1 RaftNode00 3 101 4096";
        let handle = Handle::parse(text).unwrap();
        assert_eq!(handle.to_string(), text);
        assert_eq!((handle.queue_id(), handle.offset(), handle.position()), (3, 101, 4096));
        assert_eq!(handle.topic("g", "T"), "%RETRY%g_T");
        assert_eq!(handle.invisible_ms(), 60_000);
        assert!(text.starts_with(&handle.extra_info()));
        let text = "7 1700000000000 60000 999 0 RaftNode00 0 7 4096 session-1";
        let handle = Handle::parse(text).unwrap();
        assert_eq!((handle.to_string().as_str(), handle.offset()), (text, 7));
        assert_eq!(handle.topic("g", "T"), "%LMQ%$T$session-1");
    }

    #[test]
    fn other_texts_are_refused() {
        for text in ["", "x", "100 1700000000000 60000 0 1 RaftNode00 3 101", "1 2 3 4 5 6 7 8 9"] {
            let code = Handle::parse(text).unwrap_err().code;
            assert_eq!(code, i32::from(Code::InvalidReceiptHandle), "{text}");
        }
    }
}
