//! The records of a trace, as Java's clients write them and RocketMQ's tools read them.
//!
//! Invariant: a record holds no separators but its own, because names and properties cannot contain them.

use std::time::Duration;

use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::names::REGION;
use raftmq_protocol::properties;

use super::super::consumer::ConsumeResult;
use super::super::message::{Message, ReceivedMessage, SendResult, SendStatus};

/// Ends a record.
pub const RECORD_END: char = '\u{2}';
/// Separates the fields of a record.
pub const FIELD_END: char = '\u{1}';
/// What Java writes for a text that is not there.
pub const ABSENT: &str = "null";

/// As Java numbers the kinds of messages.
const NORMAL: u8 = 0;
const HALF: u8 = 1;
const DELAYED: u8 = 3;
/// As Java numbers the outcomes of consuming.
const CONSUMED: u8 = 0;
const FAILED: u8 = 4;

/// What is written down about one message, and the keys by which it is found.
pub(super) struct Record {
    pub text: String,
    pub keys: String,
}

impl Record {
    /// The keys are the message's id and its own keys.
    fn new(fields: &[&str], id: &str, keys: Option<&str>) -> Record {
        let mut text = fields.join(FIELD_END.encode_utf8(&mut [0; 4]));
        text.push(RECORD_END);
        let keys = [Some(id), keys].into_iter().flatten().collect::<Vec<_>>().join(" ");
        Record { text, keys }
    }
}

/// A group and the time at which it began to send or to consume.
pub(super) struct Begun<'a> {
    pub group: &'a str,
    pub at_ms: i64,
    pub took: Duration,
}

fn kind(message: &Message) -> u8 {
    let has = |name: &str| message.property(name).is_some();
    let delays = [
        properties::DELAY,
        properties::TIMER_DELIVER_MS,
        properties::TIMER_DELAY_MS,
        properties::TIMER_DELAY_SEC,
    ];
    if has(properties::TRAN_MSG) {
        HALF
    } else if delays.into_iter().any(has) {
        DELAYED
    } else {
        NORMAL
    }
}

/// A message was sent. Of a batch, `id` and `offset_id` are those of this message.
pub(super) fn sent(
    message: &Message,
    (id, offset_id): (&str, &str),
    sent: &SendResult,
    begun: &Begun<'_>,
) -> Record {
    let keys = message.property(properties::KEYS);
    let store_host = OffsetMessageId::decode(offset_id).map(|id| id.store_host.to_string());
    let fields = [
        "Pub",
        &begun.at_ms.to_string(),
        REGION,
        begun.group,
        &message.topic,
        id,
        message.property(properties::TAGS).unwrap_or(ABSENT),
        keys.unwrap_or(ABSENT),
        store_host.as_deref().unwrap_or(ABSENT),
        &message.body.len().to_string(),
        &begun.took.as_millis().to_string(),
        &kind(message).to_string(),
        offset_id,
        if sent.status == SendStatus::SendOk { "true" } else { "false" },
    ];
    Record::new(&fields, id, keys)
}

/// A listener gets a message. `call` is the same for all records of this call.
pub(super) fn offered(message: &ReceivedMessage, call: &str, begun: &Begun<'_>) -> Record {
    let (id, keys) = (message.message_id(), message.property(properties::KEYS));
    let fields = [
        "SubBefore",
        &begun.at_ms.to_string(),
        message.property(properties::MSG_REGION).unwrap_or(REGION),
        begun.group,
        call,
        &id,
        &message.reconsume_times.to_string(),
        keys.unwrap_or(ABSENT),
    ];
    Record::new(&fields, &id, keys)
}

/// The listener is done with a message.
pub(super) fn consumed(
    message: &ReceivedMessage,
    call: &str,
    result: ConsumeResult,
    begun: &Begun<'_>,
) -> Record {
    let (id, keys) = (message.message_id(), message.property(properties::KEYS));
    let (success, outcome) = match result {
        ConsumeResult::Success => ("true", CONSUMED),
        _ => ("false", FAILED),
    };
    let fields = [
        "SubAfter",
        call,
        &id,
        &begun.took.as_millis().to_string(),
        success,
        keys.unwrap_or(ABSENT),
        &outcome.to_string(),
        &begun.at_ms.to_string(),
        begun.group,
    ];
    Record::new(&fields, &id, keys)
}
