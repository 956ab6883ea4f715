//! POP's string formats: receipt handles, and the offset fields of a POP response.
//!
//! The formats match RocketMQ's, because clients assemble receipt handles themselves.

use std::fmt;
use std::fmt::Write as _;

/// The `reviveQid` that marks an ordered POP. Handles of ordinary POPs have a lower number.
pub const REVIVE_QUEUE_IN_ORDER: i32 = 999;

/// The topic from which a message was popped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PoppedTopic {
    /// The topic that the consumer requested.
    Normal,
    /// The POP retry topic of the consumer's group and topic.
    Retry,
}

impl PoppedTopic {
    /// Returns the digit that encodes this kind of topic in a receipt handle.
    pub fn digit(self) -> char {
        match self {
            PoppedTopic::Normal => '0',
            PoppedTopic::Retry => '1',
        }
    }

    /// Parses the kind of topic from its digit.
    pub fn from_digit(text: &str) -> Option<PoppedTopic> {
        match text {
            "0" => Some(PoppedTopic::Normal),
            "1" => Some(PoppedTopic::Retry),
            _ => None,
        }
    }
}

/// Identifies an unacked popped message. RocketMQ also calls the handle extra info, or the property `POP_CK`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiptHandle {
    /// Offset of the first message of the pop.
    pub start_offset: i64,
    /// When the message was popped.
    pub pop_time_ms: i64,
    /// The message's visibility timeout.
    pub invisible_ms: i64,
    /// [`REVIVE_QUEUE_IN_ORDER`] for an ordered POP.
    pub revive_queue_id: i32,
    /// The topic from which it was popped.
    pub topic: PoppedTopic,
    /// The broker that stores the message.
    pub broker_name: String,
    /// The message's queue.
    pub queue_id: i32,
    /// The message's offset. The earliest clients with POP omit it.
    pub queue_offset: Option<i64>,
}

/// Error for a malformed receipt handle.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not the extraInfo of a popped message")]
pub struct NoReceiptHandle(String);

impl ReceiptHandle {
    /// Reads a handle.
    ///
    /// # Errors
    /// When the text is not a valid receipt handle.
    pub fn parse(text: &str) -> Result<ReceiptHandle, NoReceiptHandle> {
        ReceiptHandle::read(text)
            .ok_or_else(|| NoReceiptHandle(text.chars().take(SHOWN_CHARS_MAX).collect()))
    }

    fn read(text: &str) -> Option<ReceiptHandle> {
        let mut parts = text.split(' ');
        let mut next = || parts.next();
        Some(ReceiptHandle {
            start_offset: next()?.parse().ok()?,
            pop_time_ms: next()?.parse().ok()?,
            invisible_ms: next()?.parse().ok()?,
            revive_queue_id: next()?.parse().ok()?,
            topic: PoppedTopic::from_digit(next()?)?,
            broker_name: next()?.to_owned(),
            queue_id: next()?.parse().ok()?,
            queue_offset: match next() {
                Some(offset) => Some(offset.parse().ok()?),
                None => None,
            },
        })
    }
}

/// Maximum number of characters of a malformed handle quoted in the error.
const SHOWN_CHARS_MAX: usize = 200;

impl fmt::Display for ReceiptHandle {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ReceiptHandle { start_offset, pop_time_ms, invisible_ms, revive_queue_id, .. } = self;
        let (topic, broker_name, queue_id) = (self.topic.digit(), &self.broker_name, self.queue_id);
        write!(out, "{start_offset} {pop_time_ms} {invisible_ms} {revive_queue_id} ")?;
        write!(out, "{topic} {broker_name} {queue_id}")?;
        self.queue_offset.map_or(Ok(()), |offset| write!(out, " {offset}"))
    }
}

/// One queue's messages in a POP response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoppedOffsets {
    pub topic: PoppedTopic,
    pub queue_id: i32,
    /// The start offset in the handles of these messages.
    pub start_offset: i64,
    /// The offset of each message.
    pub offsets: Vec<i64>,
    /// For an ordered POP: each message's number of earlier deliveries.
    pub attempts: Vec<u32>,
}

/// The field `startOffsetInfo`. Each queue may appear once.
pub fn start_offset_info(queues: &[PoppedOffsets]) -> String {
    joined(queues, |out, queue| write!(out, "{}", queue.start_offset))
}

/// The field `msgOffsetInfo`.
pub fn message_offset_info(queues: &[PoppedOffsets]) -> String {
    joined(queues, |out, queue| {
        queue.offsets.iter().enumerate().try_for_each(|(at, offset)| {
            let separator = if at == 0 { "" } else { "," };
            write!(out, "{separator}{offset}")
        })
    })
}

/// The start offset of an ordinary queue in the field `startOffsetInfo`.
pub fn start_offset_of(info: &str, queue_id: i32) -> Option<i64> {
    let queue = format!("{} {queue_id} ", PoppedTopic::Normal.digit());
    info.split(';').find_map(|part| part.strip_prefix(&queue)?.parse().ok())
}

/// Builds the `orderCountInfo` field of an ordered POP response. It lists the redelivered messages, and each queue's
/// minimum attempt count, which older clients read.
pub fn order_count_info(queues: &[PoppedOffsets]) -> String {
    let mut counts = Vec::new();
    for PoppedOffsets { topic, queue_id, offsets, attempts, .. } in queues {
        let topic = topic.digit();
        let again = offsets.iter().zip(attempts).filter(|(_, attempts)| **attempts > 0);
        counts.extend(again.map(|(offset, n)| format!("{topic} qo{queue_id}%{offset} {n}")));
        let least = attempts.iter().min().copied().unwrap_or(0);
        counts.push(format!("{topic} {queue_id} {least}"));
    }
    counts.join(";")
}

fn joined(
    queues: &[PoppedOffsets],
    value: impl Fn(&mut String, &PoppedOffsets) -> fmt::Result,
) -> String {
    let mut out = String::new();
    for queue in queues {
        let separator = if out.is_empty() { "" } else { ";" };
        write!(out, "{separator}{} {} ", queue.topic.digit(), queue.queue_id)
            .and_then(|()| value(&mut out, queue))
            .expect("a text takes everything");
    }
    out
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_receipt_handle_round_trips() {
        for text in ["100 1700000000000 60000 0 0 RaftNode00 3 101", "7 8 9 999 1 b 0"] {
            let handle = ReceiptHandle::parse(text).unwrap();
            assert_eq!(handle.to_string(), text);
        }
        // A proxy appends the log position to the handle.
        let with_position = ReceiptHandle::parse("1 2 3 0 0 b 0 1 4096").unwrap();
        assert_eq!(with_position.queue_offset, Some(1));
    }

    #[test]
    fn malformed_receipt_handles_are_rejected() {
        for text in ["", "1 2 3 0 0 b", "1 2 3 0 5 b 0 1", "1 2 3 0 0 b 0 x", "a 2 3 0 0 b 0 1"] {
            let error = ReceiptHandle::parse(text).unwrap_err();
            assert!(error.to_string().contains(text), "{error}");
        }
        let long = "9".repeat(1 << 20);
        assert!(ReceiptHandle::parse(&long).unwrap_err().to_string().len() < 300);
    }

    #[test]
    fn pop_response_headers_list_the_offsets_of_each_queue() {
        let queue = |topic, queue_id, offsets: &[i64]| {
            let (start_offset, offsets) = (offsets[0], offsets.to_vec());
            PoppedOffsets { topic, queue_id, start_offset, offsets, attempts: vec![0, 2, 1] }
        };
        let queues =
            [queue(PoppedTopic::Retry, 0, &[4]), queue(PoppedTopic::Normal, 2, &[10, 11, 15])];
        let info = start_offset_info(&queues);
        assert_eq!(info, "1 0 4;0 2 10");
        assert_eq!([0, 2].map(|queue_id| start_offset_of(&info, queue_id)), [None, Some(10)]);
        assert_eq!(message_offset_info(&queues), "1 0 4;0 2 10,11,15");
        assert_eq!(start_offset_info(&[]), "");
        assert_eq!(order_count_info(&queues[1..]), "0 qo2%11 2;0 qo2%15 1;0 2 0");
    }
}
