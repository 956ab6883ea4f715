//! The service's methods and their request limits. Limits are checked before decoding, because an empty list entry
//! takes two bytes on the wire but can take hundreds once decoded.
//!
//! Invariant: every list in a request has a limit here, as does every string that is copied per list entry. The check
//! does not allocate. It lets malformed requests through, and decoding rejects them.

use prost::encoding::{WireType, decode_key, decode_varint};
use raftmq_protocol::json_limits::{EXPRESSION_BYTES_MAX, TEXT_BYTES_MAX};

use super::wire::{Code, Status};

/// Maximum number of messages sent or acked in one call.
const MESSAGES_MAX: usize = 1_024;
/// Maximum number of properties decoded per message, and of addresses or backoff intervals in a client's settings.
const ENTRIES_MAX: usize = 256;
/// Maximum number of keys per message.
const KEYS_MAX: usize = 1_024;
/// Maximum number of topics in a client's settings.
const TOPICS_MAX: usize = 4_096;
/// Maximum number of lite topics in one subscription change.
const LITE_TOPICS_MAX: usize = 100_000;
/// Maximum size of a send request: the largest message that brokers accept, plus its properties.
const SEND_BYTES_MAX: usize = 17 << 20;
/// Maximum size of a request that changes lite topic subscriptions.
const LITE_BYTES_MAX: usize = 8 << 20;
/// Maximum size of a telemetry command, and of any request without a limit of its own.
const REQUEST_BYTES_MAX: usize = 1 << 20;
/// Maximum number of fields with limits in one protobuf message.
const LIMITED_FIELDS_MAX: usize = 5;

/// A method of the service.
#[derive(Debug)]
pub struct Method {
    /// The method name, such as `SendMessage`.
    pub name: &'static str,
    /// Maximum size of an encoded request.
    pub request_bytes_max: usize,
    fields: &'static [Field],
}

/// The limits of a field.
#[derive(Debug)]
struct Field {
    number: u32,
    name: &'static str,
    /// Maximum number of occurrences. Singular message fields need this too, because protobuf merges duplicates and
    /// concatenates their lists.
    count_max: usize,
    bytes_max: usize,
    fields: &'static [Field],
    /// The status code returned when the field occurs too often.
    code: Code,
}

const fn list(
    number: u32,
    name: &'static str,
    count_max: usize,
    fields: &'static [Field],
) -> Field {
    assert!(fields.len() <= LIMITED_FIELDS_MAX);
    Field { number, name, count_max, bytes_max: usize::MAX, fields, code: Code::BadRequest }
}

const fn one(number: u32, name: &'static str, fields: &'static [Field]) -> Field {
    list(number, name, 1, fields)
}

/// Returns a size limit for a string field, or for a message field that contains no lists.
const fn short(number: u32, name: &'static str) -> Field {
    Field { bytes_max: TEXT_BYTES_MAX, ..list(number, name, usize::MAX, &[]) }
}

const fn method(name: &'static str, request_bytes_max: usize, fields: &'static [Field]) -> Method {
    assert!(fields.len() <= LIMITED_FIELDS_MAX);
    Method { name, request_bytes_max, fields }
}

const ENDPOINTS: &[Field] = &[list(2, "addresses", ENTRIES_MAX, &[short(1, "host")])];
/// Maximum size of the endpoints in a route query, because the response repeats them for each queue.
const ROUTE_ENDPOINTS_BYTES_MAX: usize = 4 << 10;
const FILTER: &[Field] = &[Field { bytes_max: EXPRESSION_BYTES_MAX, ..short(2, "expression") }];
const MESSAGE: &[Field] = &[
    short(1, "topic"),
    Field { code: Code::MessagePropertiesTooLarge, ..list(2, "user_properties", ENTRIES_MAX, &[]) },
    one(
        3,
        "system_properties",
        &[
            Field { code: Code::MessagePropertiesTooLarge, ..list(2, "keys", KEYS_MAX, &[]) },
            short(3, "message_id"),
        ],
    ),
];
const QUEUE: &[Field] = &[
    short(1, "topic"),
    one(4, "broker", &[short(1, "name"), one(3, "endpoints", ENDPOINTS)]),
    // Limit the size too, because the entries may be packed into one occurrence.
    Field { count_max: 16, bytes_max: 16, ..short(5, "accept_message_types") },
];
const SETTINGS: &[Field] = &[
    one(2, "access_point", ENDPOINTS),
    one(3, "backoff_policy", &[one(3, "customized_backoff", &[list(1, "next", ENTRIES_MAX, &[])])]),
    one(5, "publishing", &[list(1, "topics", TOPICS_MAX, &[])]),
    one(
        6,
        "subscription",
        &[list(2, "subscriptions", TOPICS_MAX, &[one(2, "expression", FILTER)])],
    ),
    one(8, "metric", &[one(2, "endpoints", ENDPOINTS)]),
];

const fn route_endpoints(number: u32) -> Field {
    Field { bytes_max: ROUTE_ENDPOINTS_BYTES_MAX, ..one(number, "endpoints", ENDPOINTS) }
}

/// The methods that this server has.
pub static METHODS: [Method; 13] = [
    method("QueryRoute", REQUEST_BYTES_MAX, &[short(1, "topic"), route_endpoints(2)]),
    method("Heartbeat", REQUEST_BYTES_MAX, &[]),
    method(
        "SendMessage",
        SEND_BYTES_MAX,
        &[Field { code: Code::MessageCorrupted, ..list(1, "messages", MESSAGES_MAX, MESSAGE) }],
    ),
    method(
        "EndTransaction",
        REQUEST_BYTES_MAX,
        &[short(2, "message_id"), short(3, "transaction_id")],
    ),
    method("RecallMessage", REQUEST_BYTES_MAX, &[short(2, "recall_handle")]),
    method("QueryAssignment", REQUEST_BYTES_MAX, &[short(1, "topic"), route_endpoints(3)]),
    method(
        "ReceiveMessage",
        REQUEST_BYTES_MAX,
        &[
            one(2, "message_queue", QUEUE),
            one(3, "filter_expression", FILTER),
            short(8, "attempt_id"),
        ],
    ),
    method(
        "AckMessage",
        REQUEST_BYTES_MAX,
        &[list(3, "entries", MESSAGES_MAX, &[short(1, "message_id"), short(2, "receipt_handle")])],
    ),
    method("ChangeInvisibleDuration", REQUEST_BYTES_MAX, &[short(3, "receipt_handle")]),
    method(
        "ForwardMessageToDeadLetterQueue",
        REQUEST_BYTES_MAX,
        &[short(3, "receipt_handle"), short(4, "message_id")],
    ),
    method(
        "SyncLiteSubscription",
        LITE_BYTES_MAX,
        &[list(4, "lite_topic_set", LITE_TOPICS_MAX, &[])],
    ),
    method("NotifyClientTermination", REQUEST_BYTES_MAX, &[]),
    method(
        "Telemetry",
        REQUEST_BYTES_MAX,
        &[
            one(2, "settings", SETTINGS),
            one(5, "recover_orphaned_transaction_command", &[one(1, "message", MESSAGE)]),
        ],
    ),
];

impl Method {
    /// The method with this name.
    pub fn named(name: &str) -> Option<&'static Method> {
        METHODS.iter().find(|method| method.name == name)
    }

    /// Checks an encoded request.
    ///
    /// # Errors
    /// The first limit that the request exceeds.
    pub fn check(&self, request: &[u8]) -> Result<(), Status> {
        check(self.fields, request)
    }
}

fn check(fields: &[Field], mut message: &[u8]) -> Result<(), Status> {
    let mut counts = [0; LIMITED_FIELDS_MAX];
    while !fields.is_empty() && !message.is_empty() {
        let Some((number, content)) = take_field(&mut message)? else { return Ok(()) };
        let Some(at) = fields.iter().position(|field| field.number == number) else { continue };
        let Field { name, count_max, bytes_max, code, .. } = fields[at];
        counts[at] += 1;
        if counts[at] > count_max {
            return Err(Status::new(
                code,
                format!("a call may have {count_max} of `{name}` at most"),
            ));
        }
        if content.len() > bytes_max {
            let text = format!(
                "`{name}` has {} bytes, but at most {bytes_max} are allowed",
                content.len()
            );
            return Err(Status::new(Code::BadRequest, text));
        }
        check(fields[at].fields, content)?;
    }
    Ok(())
}

/// Consumes the next protobuf field. Returns its field number and payload (empty for a varint), or `None` if it is
/// malformed.
fn take_field<'a>(message: &mut &'a [u8]) -> Result<Option<(u32, &'a [u8])>, Status> {
    let Ok((number, kind)) = decode_key(message) else { return Ok(None) };
    let bytes = match kind {
        WireType::Varint => decode_varint(message).map(|_| 0),
        WireType::ThirtyTwoBit => Ok(4),
        WireType::SixtyFourBit => Ok(8),
        WireType::LengthDelimited => decode_varint(message),
        // Reject protobuf groups: the decoder would skip a group and continue with fields that were not counted.
        WireType::StartGroup | WireType::EndGroup => {
            return Err(Status::new(
                Code::BadRequest,
                "the request has a group field, which proto3 does not support",
            ));
        }
    };
    let bytes = bytes.ok().and_then(|bytes| usize::try_from(bytes).ok());
    Ok(bytes.and_then(|bytes| message.split_off(..bytes)).map(|content| (number, content)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use prost::Message as _;

    use super::*;
    use crate::wire::{Message, SendMessageRequest, SystemProperties};

    fn refusal(request: &[u8]) -> Option<String> {
        Method::named("SendMessage").unwrap().check(request).err().map(|status| status.message)
    }

    #[test]
    fn oversized_repeated_fields_are_rejected_before_decoding() {
        assert_eq!(refusal(&b"\n\0".repeat(MESSAGES_MAX)), None);
        let refused = refusal(&b"\n\0".repeat(MESSAGES_MAX + 1));
        assert_eq!(refused.unwrap(), "a call may have 1024 of `messages` at most");
        let system = SystemProperties { keys: vec![String::new(); 1_025], ..Default::default() };
        let messages = vec![Message { system_properties: Some(system), ..Default::default() }];
        assert!(
            refusal(&SendMessageRequest { messages }.encode_to_vec()).unwrap().contains("`keys`")
        );
    }

    #[test]
    fn protobuf_groups_and_duplicate_fields_cannot_bypass_list_limits() {
        let behind_group = [&b"\x13\x14"[..], &b"\n\0".repeat(2_000)].concat();
        assert_eq!(SendMessageRequest::decode(&behind_group[..]).unwrap().messages.len(), 2_000);
        assert!(refusal(&behind_group).unwrap().contains("group"));
        assert!(refusal(b"\n\x04\x1a\0\x1a\0").unwrap().contains("`system_properties`"));
    }
}
