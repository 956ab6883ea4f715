//! Receipt handles: the strings that consumers use to refer to received messages.
//!
//! A handle starts in RocketMQ's format. It is followed by the message's log position, so that dead-lettering needs no
//! lookup, and by its lite topic if it has one.

use std::collections::HashMap;
use std::fmt;

use raftmq_client::Answer;
use raftmq_protocol::pop::{PoppedTopic, ReceiptHandle};
use raftmq_protocol::properties::{LITE_TOPIC, POP_CK};
use raftmq_protocol::record::RecordView;
use raftmq_protocol::{light_queue, lite_topic, names};

use crate::wire::Status;

/// The receipt handle of a received message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Handle {
    receipt: ReceiptHandle,
    /// Position of the message in the log of its broker.
    position: i64,
    /// The lite topic from which the message was received.
    lite_topic: Option<String>,
}

/// The fields of a POP response that apply to all its messages.
pub struct Popped {
    pop_time_ms: i64,
    invisible_ms: i64,
    revive_queue_id: i32,
    /// The start offset of each queue, by topic marker (normal or retry) and queue id.
    start_offsets: HashMap<(char, i32), i64>,
    /// For ordered consumption: the number of earlier deliveries, keyed as in the response's `orderCountInfo`.
    attempts: HashMap<String, i32>,
    /// For lite topics: the number of earlier deliveries of each message, in response order.
    lite_attempts: Vec<i32>,
}

impl Popped {
    /// Parses the fields of a POP response.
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

    /// Returns how many times a message was delivered before.
    pub fn earlier_attempts(&self, record: &RecordView<'_>) -> i32 {
        if self.attempts.is_empty() {
            return record.reconsume_times;
        }
        let (topic, queue_id) = (PoppedTopic::Normal.digit(), record.queue_id);
        let own = format!("{topic} qo{queue_id}%{}", record.queue_offset);
        let of_queue = || self.attempts.get(&format!("{topic} {queue_id}"));
        self.attempts.get(&own).or_else(of_queue).copied().unwrap_or(record.reconsume_times)
    }

    /// Returns how many times a lite topic's message was delivered before. `number` is its index in the response.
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

    /// Returns the receipt handle for one message of the response.
    pub fn handle(&self, record: &RecordView<'_>, broker_name: &str) -> Handle {
        let position = record.physical_offset;
        // If the broker rewrote this message's topic, `POP_CK` holds its real location.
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
    /// Parses a receipt handle.
    ///
    /// # Errors
    /// When the text is not a receipt handle in this front end's format.
    pub fn parse(text: &str) -> Result<Handle, Status> {
        let mut own = text.split(' ').skip(8);
        let position = own.next().and_then(|position| position.parse().ok());
        let lite_topic = own.next().map(str::to_owned);
        let receipt = ReceiptHandle::parse(text).ok().filter(|it| it.queue_offset.is_some());
        match (receipt, position) {
            (Some(receipt), Some(position)) => Ok(Handle { receipt, position, lite_topic }),
            _ => Err(super::settle::invalid_handle("the receipt handle is malformed")),
        }
    }

    /// Returns the new handle after a change of the message's visibility timeout.
    pub fn changed(&self, answer: &Answer) -> Result<Handle, Status> {
        let mut changed = self.clone();
        changed.receipt.start_offset = self.offset();
        changed.receipt.pop_time_ms = answer.number("popTime")?;
        changed.receipt.invisible_ms = answer.number("invisibleTime")?;
        Ok(changed)
    }

    /// The message's visibility timeout.
    pub fn invisible_ms(&self) -> i64 {
        self.receipt.invisible_ms
    }

    /// The broker that has the message.
    pub fn broker_name(&self) -> &str {
        &self.receipt.broker_name
    }

    /// Returns the topic that stores the message, given the group and the topic that it was received from.
    pub fn topic(&self, group: &str, topic: &str) -> String {
        if let Some(name) = &self.lite_topic {
            return lite_topic::queue(topic, name);
        }
        match self.receipt.topic {
            PoppedTopic::Normal => topic.to_owned(),
            PoppedTopic::Retry => names::kept_topic(names::pop_retry_topic(group, topic)),
        }
    }

    /// The queue that stores the message.
    pub fn queue_id(&self) -> i32 {
        self.receipt.queue_id
    }

    /// The message's queue offset.
    pub fn offset(&self) -> i64 {
        self.receipt.queue_offset.unwrap_or_default()
    }

    /// The message's position in the log.
    pub fn position(&self) -> i64 {
        self.position
    }

    /// Returns the handle in the brokers' `extraInfo` format.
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
    use crate::wire::Code;

    #[test]
    fn a_receipt_handle_round_trips_and_locates_its_message() {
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
    fn malformed_receipt_handles_are_rejected() {
        for text in ["", "x", "100 1700000000000 60000 0 1 RaftNode00 3 101", "1 2 3 4 5 6 7 8 9"] {
            let code = Handle::parse(text).unwrap_err().code;
            assert_eq!(code, i32::from(Code::InvalidReceiptHandle), "{text}");
        }
    }
}
