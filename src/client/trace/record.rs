//! The records of a trace, as Java's clients write them and RocketMQ's tools read them.
//!
//! Invariant: field values never contain separators, because names and properties cannot contain them.

use std::time::Duration;

use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::names::REGION;
use raftmq_protocol::properties;

use super::super::consumer::ConsumeResult;
use super::super::message::{Message, ReceivedMessage, SendResult, SendStatus};

pub const RECORD_END: char = '\u{2}';
/// Separates the fields of a record.
pub const FIELD_END: char = '\u{1}';
/// Java's placeholder for a missing string.
pub const ABSENT: &str = "null";

/// The Java client's message type codes.
const NORMAL: u8 = 0;
const HALF: u8 = 1;
const DELAYED: u8 = 3;
/// The Java client's consume result codes.
const CONSUMED: u8 = 0;
const FAILED: u8 = 4;

/// One message's trace record, with the keys under which it is indexed.
pub(super) struct Record {
    pub text: String,
    pub keys: String,
}

impl Record {
    /// Builds a trace record, indexed by the message's id and keys.
    fn new(fields: &[&str], id: &str, keys: Option<&str>) -> Record {
        let mut text = fields.join(FIELD_END.encode_utf8(&mut [0; 4]));
        text.push(RECORD_END);
        let keys = [Some(id), keys].into_iter().flatten().collect::<Vec<_>>().join(" ");
        Record { text, keys }
    }
}

/// The group, timestamp and duration of a traced send or listener call.
pub(super) struct TraceContext<'a> {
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

/// Builds the trace record of a send. In a batch, `id` and `offset_id` identify the individual message.
pub(super) fn sent(
    message: &Message,
    (id, offset_id): (&str, &str),
    sent: &SendResult,
    begun: &TraceContext<'_>,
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

/// Builds the trace record written before a listener call. `call` is an id shared by all records of that call.
pub(super) fn offered(message: &ReceivedMessage, call: &str, begun: &TraceContext<'_>) -> Record {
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

/// Builds the trace record written after a listener call.
pub(super) fn consumed(
    message: &ReceivedMessage,
    call: &str,
    result: ConsumeResult,
    begun: &TraceContext<'_>,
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
