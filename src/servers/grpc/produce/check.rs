//! Checks a producer's message and turns it into the properties with which brokers store it.
//!
//! Invariant: a valid message is stored with every field that its producer set, so gRPC and remoting consumers see the
//! same message.

use std::fmt::Display;

use bytes::{Bytes, BytesMut};
use raftmq_base::clock;
use raftmq_protocol::properties::{
    self, CHECK_IMMUNITY_TIME_IN_SECONDS, KEYS, LITE_TOPIC, PGROUP, PRIORITY, SHARDING_KEY, TAGS,
    TIMER_DELIVER_MS, TRAN_MSG, UNIQ_KEY, WAIT,
};
use raftmq_protocol::{lite_topic, sysflag};

use crate::message::{BORN_HOST, TRACE_CONTEXT, inflated};
use crate::wire::{
    Code, Duration, Encoding, Message, MessageType, Status, SystemProperties, Timestamp,
};

/// Maximum total size of a message's user properties, keys and tag.
const PROPERTIES_BYTES_MAX: usize = 16 << 10;
const USER_PROPERTIES_MAX: usize = 128;
/// Enough for the properties of a typical message.
const PROPERTIES_CAPACITY_BYTES: usize = 256;
/// Exclusive upper bound on the length of a message group's name.
const MESSAGE_GROUP_BYTES_MAX: usize = 64;
/// Maximum delay that a producer may request before brokers check the outcome of its transaction.
const RECOVERY_SECONDS_MAX: i64 = 3_600;

/// A message that passed all checks.
#[derive(Debug)]
pub struct Checked {
    pub kind: MessageType,
    pub message_group: Option<String>,
    pub properties: String,
    pub sys_flag: i32,
    pub born_timestamp_ms: i64,
    pub body: Bytes,
}

fn refused(code: Code, text: impl Into<String>) -> Status {
    Status::new(code, text)
}

/// Checks a message for `topic`. `peer` is the address of its producer.
///
/// # Errors
/// When the message is invalid.
pub fn check(
    message: Message,
    topic: &str,
    peer: impl Display,
    body_bytes_max: usize,
) -> Result<Checked, Status> {
    let Message { user_properties, system_properties, body, .. } = message;
    let mut system = system_properties.unwrap_or_default();
    // The Go client sends empty values, as after `SetTag("")`. As in remoting, empty means absent.
    system.tag.take_if(|tag| tag.is_empty());
    system.keys.retain(|key| !key.is_empty());
    check_body(&body, body_bytes_max)?;
    check_labels(&system)?;
    check_user_properties(&user_properties, &system)?;
    if system.message_id.trim().is_empty() || has_control(&system.message_id) {
        return Err(refused(Code::IllegalMessageId, "the message has no valid id"));
    }
    let kind = type_of(&system)?;
    if system.born_host.is_empty() {
        system.born_host = peer.to_string();
    }
    let mut text = BytesMut::with_capacity(PROPERTIES_CAPACITY_BYTES);
    let mut put = |name: &str, value: &str| properties::append(&mut text, name, value);
    let mut user: Vec<_> = user_properties.iter().collect();
    // Sort, so that the encoding is deterministic.
    user.sort_unstable();
    user.into_iter().for_each(|(name, value)| put(name, value));
    put(UNIQ_KEY, &system.message_id);
    put(WAIT, "true");
    put(TAGS, system.tag.as_deref().unwrap_or_default());
    put(KEYS, &system.keys.join(" "));
    put(LITE_TOPIC, system.lite_topic.as_deref().unwrap_or_default());
    put(SHARDING_KEY, system.message_group.as_deref().unwrap_or_default());
    put(PRIORITY, &system.priority.map(|priority| priority.to_string()).unwrap_or_default());
    put(TRACE_CONTEXT, system.trace_context.as_deref().unwrap_or_default());
    put(PGROUP, topic);
    put(BORN_HOST, &system.born_host);
    if let Some(at) = system.delivery_timestamp {
        put(TIMER_DELIVER_MS, &at.to_ms().to_string());
    }
    if kind == MessageType::Transaction {
        put(TRAN_MSG, "true");
        if let Some(seconds) = recovery_seconds(&system)? {
            put(CHECK_IMMUNITY_TIME_IN_SECONDS, &seconds.to_string());
        }
    }
    let properties = String::from_utf8(text.into())
        .map_err(|_| refused(Code::IllegalMessagePropertyKey, "a property is not text"))?;
    let body = stored_body(body, system.body_encoding, body_bytes_max)?;
    let half = if kind == MessageType::Transaction { sysflag::TRANSACTION_PREPARED } else { 0 };
    Ok(Checked {
        kind,
        // A lite topic's messages go to one queue, like those of a message group.
        message_group: system.message_group.or(system.lite_topic),
        properties,
        sys_flag: half,
        born_timestamp_ms: system.born_timestamp.map_or_else(clock::now_ms, Timestamp::to_ms),
        body,
    })
}

fn check_body(body: &Bytes, body_bytes_max: usize) -> Result<(), Status> {
    if body.is_empty() {
        // Use the generic code: some clients panic on the newer status code for an empty body.
        return Err(refused(Code::BadRequest, "the message has no body"));
    }
    if body.len() > body_bytes_max {
        let text =
            format!("the body has {} bytes, but at most {body_bytes_max} are allowed", body.len());
        return Err(refused(Code::MessageBodyTooLarge, text));
    }
    Ok(())
}

fn has_control(text: &str) -> bool {
    text.chars().any(char::is_control)
}

/// Checks the tag, the keys and the message group.
fn check_labels(system: &SystemProperties) -> Result<(), Status> {
    let is_bad = |text: &str| text.trim().is_empty() || has_control(text);
    if system.tag.as_deref().is_some_and(|tag| is_bad(tag) || tag.contains('|')) {
        let text = "the tag is blank, or has a vertical bar or a control character";
        return Err(refused(Code::IllegalMessageTag, text));
    }
    if system.keys.iter().any(|key| is_bad(key)) {
        let text = "a key is blank or has a control character";
        return Err(refused(Code::IllegalMessageKey, text));
    }
    let is_bad_group = |group: &str| is_bad(group) || group.len() >= MESSAGE_GROUP_BYTES_MAX;
    if system.message_group.as_deref().is_some_and(is_bad_group) {
        let text = format!(
            "the message group is blank, has a control character, or is longer than {} bytes",
            MESSAGE_GROUP_BYTES_MAX - 1
        );
        return Err(refused(Code::IllegalMessageGroup, text));
    }
    Ok(())
}

fn check_user_properties(
    user: &std::collections::HashMap<String, String>,
    system: &SystemProperties,
) -> Result<(), Status> {
    if user.len() > USER_PROPERTIES_MAX {
        let text = format!("a message may have {USER_PROPERTIES_MAX} properties at most");
        return Err(refused(Code::MessagePropertiesTooLarge, text));
    }
    let bytes = user.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>()
        + system.keys.iter().map(String::len).sum::<usize>()
        + system.tag.as_ref().map_or(0, String::len);
    if bytes > PROPERTIES_BYTES_MAX {
        let text = format!(
            "the properties have {bytes} bytes, but at most {PROPERTIES_BYTES_MAX} are allowed"
        );
        return Err(refused(Code::MessagePropertiesTooLarge, text));
    }
    for (name, value) in user {
        if raftmq_protocol::reserved::is_reserved(name) {
            let text = format!("property {name} has a name that the system uses: choose another");
            return Err(refused(Code::IllegalMessagePropertyKey, text));
        }
        if name.is_empty() || has_control(name) || value.contains(['\u{1}', '\u{2}']) {
            let text = format!(
                "property `{}` has an empty name, a control character in its name, or the character 1 or 2 in its value",
                name.escape_debug()
            );
            return Err(refused(Code::IllegalMessagePropertyKey, text));
        }
    }
    Ok(())
}

/// Infers a message's type from the fields that are set, because not all clients send the type.
fn type_of(system: &SystemProperties) -> Result<MessageType, Status> {
    if let Some(name) = &system.lite_topic {
        lite_topic::validate(name)
            .map_err(|error| refused(Code::IllegalLiteTopic, error.to_string()))?;
    }
    let marks = [
        (system.message_type == i32::from(MessageType::Transaction), MessageType::Transaction),
        (system.delivery_timestamp.is_some(), MessageType::Delay),
        (system.message_group.is_some(), MessageType::Fifo),
        (system.priority.is_some(), MessageType::Priority),
        (system.lite_topic.is_some(), MessageType::Lite),
    ];
    let mut types = marks.into_iter().filter(|(has_it, _)| *has_it).map(|(_, kind)| kind);
    let kind = types.next().unwrap_or(MessageType::Normal);
    if types.next().is_some() {
        let text = "a message has a transaction, a delivery time, a message group, a priority or a lite topic, not two";
        return Err(refused(Code::MessagePropertyConflictWithType, text));
    }
    if system.priority.is_some_and(|priority| priority < 0) {
        return Err(refused(Code::BadRequest, "the priority is negative"));
    }
    Ok(kind)
}

fn recovery_seconds(system: &SystemProperties) -> Result<Option<i64>, Status> {
    let Some(ms) = system.orphaned_transaction_recovery_duration.map(Duration::to_ms) else {
        return Ok(None);
    };
    let seconds = ms / 1_000;
    if seconds > RECOVERY_SECONDS_MAX {
        let text = format!(
            "the transaction recovery duration is {seconds} s, but the limit is {RECOVERY_SECONDS_MAX} s"
        );
        return Err(refused(Code::BadRequest, text));
    }
    Ok((seconds > 0).then_some(seconds))
}

/// Returns the body to store. Decompresses gzip, which not every client can read.
fn stored_body(body: Bytes, encoding: i32, bytes_max: usize) -> Result<Bytes, Status> {
    if encoding != i32::from(Encoding::Gzip) {
        return Ok(body);
    }
    let corrupted = || refused(Code::MessageCorrupted, "the body is not valid gzip or zlib");
    // Inflate one extra byte to detect an oversized body.
    let plain = inflated(&body, bytes_max as u64 + 1).ok_or_else(corrupted)?;
    if plain.len() > bytes_max {
        let text = format!(
            "the inflated body has more than {bytes_max} bytes: send a smaller one, or fewer messages in one call"
        );
        return Err(refused(Code::MessageBodyTooLarge, text));
    }
    check_body(&plain, bytes_max)?;
    Ok(plain)
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;

    const BODY_BYTES_MAX: usize = 100;

    fn message(change: impl FnOnce(&mut Message, &mut SystemProperties)) -> Message {
        let mut system = SystemProperties { message_id: "ID".to_owned(), ..Default::default() };
        let mut message = Message { body: Bytes::from_static(b"b"), ..Default::default() };
        change(&mut message, &mut system);
        message.system_properties = Some(system);
        message
    }

    fn checked(change: impl FnOnce(&mut Message, &mut SystemProperties)) -> Result<Checked, i32> {
        check(message(change), "Orders", "1.2.3.4:5", BODY_BYTES_MAX).map_err(|status| status.code)
    }

    #[test]
    fn grpc_message_fields_map_to_the_standard_remoting_properties() {
        let checked = checked(|message, system| {
            message.user_properties = HashMap::from([("colour".to_owned(), "red".to_owned())]);
            system.tag = Some("A".to_owned());
            system.keys = vec!["k1".to_owned(), "k2".to_owned()];
            system.message_group = Some("g".to_owned());
            system.born_timestamp = Some(Timestamp::from_ms(7));
        })
        .unwrap();
        let property = |name| properties::get(checked.properties.as_bytes(), name);
        assert_eq!(property("colour"), Some("red"));
        assert_eq!((property(UNIQ_KEY), property(TAGS)), (Some("ID"), Some("A")));
        assert_eq!((property(KEYS), property(SHARDING_KEY)), (Some("k1 k2"), Some("g")));
        assert_eq!((property(PGROUP), property(BORN_HOST)), (Some("Orders"), Some("1.2.3.4:5")));
        assert_eq!((checked.kind, checked.born_timestamp_ms), (MessageType::Fifo, 7));
    }

    #[test]
    fn empty_tags_keys_and_property_values_are_dropped_from_a_grpc_message() {
        let checked = checked(|message, system| {
            message.user_properties = HashMap::from([("note".to_owned(), String::new())]);
            system.tag = Some(String::new());
            system.keys = vec![String::new(), "k".to_owned(), String::new()];
        })
        .unwrap();
        let property = |name| properties::get(checked.properties.as_bytes(), name);
        assert_eq!([TAGS, "note", KEYS].map(property), [None, None, Some("k")]);
    }

    #[test]
    fn each_kind_of_invalid_message_is_rejected_with_its_status_code() {
        let text = |text: &str| Some(text.to_owned());
        let code =
            |change: &dyn Fn(&mut Message, &mut SystemProperties)| checked(change).unwrap_err();
        assert_eq!(code(&|message, _| message.body = Bytes::new()), 40_000);
        assert_eq!(code(&|message, _| message.body = Bytes::from(vec![0; 101])), 41_301);
        assert_eq!(code(&|_, system| system.tag = text("a|b")), 40_004);
        assert_eq!(code(&|_, system| system.tag = text(" ")), 40_004);
        assert_eq!(code(&|_, system| system.keys = vec!["a\n".to_owned()]), 40_005);
        assert_eq!(code(&|_, system| system.message_group = Some("g".repeat(64))), 40_006);
        assert_eq!(code(&|_, system| system.message_id = String::new()), 40_009);
        for (name, value, expected) in [
            ("TAGS", "a", 40_007),
            ("a\u{1}b", "a", 40_007),
            ("", "a", 40_007),
            ("\0", "a", 40_007),
            ("a\nb", "a", 40_007),
            ("a", "x".repeat(PROPERTIES_BYTES_MAX).as_str(), 43_101),
        ] {
            let pair = (name.to_owned(), value.to_owned());
            let pairs = HashMap::from([pair]);
            assert_eq!(code(&|message, _| message.user_properties = pairs.clone()), expected);
        }
        let many: HashMap<_, _> = (0..129).map(|n| (n.to_string(), "v".to_owned())).collect();
        assert_eq!(code(&|message, _| message.user_properties = many.clone()), 43_101);
        let two = code(&|_, system| {
            system.message_group = text("g");
            system.delivery_timestamp = Some(Timestamp::from_ms(1));
        });
        assert_eq!(two, 40_014);
        let late = code(&|_, system| {
            system.message_type = MessageType::Transaction.into();
            system.orphaned_transaction_recovery_duration = Some(Duration::from_ms(3_601_000));
        });
        assert_eq!(late, 40_000);
        assert_eq!(code(&|_, system| system.priority = Some(-1)), 40_000);
        assert_eq!(code(&|_, system| system.lite_topic = text("a b")), 40_020);
        let two = code(&|_, system| {
            system.message_group = text("g");
            system.lite_topic = text("t");
        });
        assert_eq!(two, 40_014);
    }

    #[test]
    fn a_gzip_body_is_decompressed_and_checked_against_the_size_limit() {
        use std::io::Write as _;
        let gzip = |body: &[u8]| {
            let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
            gzip.write_all(body).unwrap();
            Bytes::from(gzip.finish().unwrap())
        };
        let sent = |body: Bytes| {
            checked(|message, system| {
                message.body = body;
                system.body_encoding = Encoding::Gzip.into();
            })
        };
        assert_eq!(sent(gzip(b"plain")).unwrap().body, b"plain"[..]);
        assert_eq!(sent(gzip(&[b'a'; 1_000])).unwrap_err(), 41_301);
        assert_eq!(sent(Bytes::from_static(b"not gzip")).unwrap_err(), 40_016);
    }
}
