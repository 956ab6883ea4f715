//! Converts stored records to gRPC messages.
//!
//! Clients in every language can read the result. Bodies are sent decompressed, because no compression format is
//! supported by all clients.

use std::collections::HashMap;
use std::fmt::Write as _;
use std::io::Read as _;
use std::str::from_utf8;

use bytes::Bytes;
use md5::{Digest as _, Md5};
use raftmq_protocol::compression::read_all;
use raftmq_protocol::heartbeat::{
    EXPRESSION_SQL92, EXPRESSION_TAG, SUBSCRIBE_ALL, SubscriptionData,
};
use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::properties::{
    self, DELAY, DLQ_ORIGIN_MESSAGE_ID, DLQ_ORIGIN_TOPIC, INNER_MULTI_DISPATCH, KEYS, LITE_TOPIC,
    PRIORITY, SHARDING_KEY, TAGS, TIMER_DELAY_MS, TIMER_DELAY_SEC, TIMER_DELIVER_MS, TRAN_MSG,
    UNIQ_KEY,
};
use raftmq_protocol::record::RecordView;
use raftmq_protocol::{reserved, sysflag};

use super::wire::{
    DeadLetterQueue, Digest, DigestType, Duration, Encoding, FilterExpression, FilterType, Message,
    MessageType, Resource, SystemProperties, Timestamp,
};

/// The property with the context of a distributed trace.
pub const TRACE_CONTEXT: &str = "TRACE_CONTEXT";
/// The property with the address of the client that sent the message.
pub const BORN_HOST: &str = "__BORNHOST";
/// A body that would be larger than this after decompression is sent as it is stored.
const BODY_BYTES_MAX: u64 = 64 << 20;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// Per-delivery metadata added to a stored message.
#[derive(Debug, Clone, Default)]
pub struct Delivery {
    /// The handle that the consumer uses to ack the message.
    pub receipt_handle: Option<String>,
    /// The visibility timeout, during which other consumers do not get the message.
    pub invisible_ms: Option<i64>,
    /// How often the message was delivered before.
    pub earlier_attempts: i32,
}

/// Returns the client-visible id of the message in a record.
pub fn id_of(record: &RecordView<'_>) -> String {
    let offset_id =
        OffsetMessageId { store_host: record.store_host, offset: record.physical_offset };
    record.property(UNIQ_KEY).map_or_else(|| offset_id.to_string(), str::to_owned)
}

/// Converts a record to a gRPC message. `topic` is the topic name that the client uses.
pub fn of_record(record: &RecordView<'_>, topic: Resource, delivery: Delivery) -> Message {
    let text = |name: &str| record.property(name).map(str::to_owned);
    let body = plain_body(record);
    let keys = record.property(KEYS).unwrap_or_default().split(' ').filter(|key| !key.is_empty());
    let due_ms = record.property(TIMER_DELIVER_MS).and_then(|text| text.parse().ok());
    let system_properties = SystemProperties {
        tag: text(TAGS),
        keys: keys.map(str::to_owned).collect(),
        message_id: id_of(record),
        body_digest: Some(Digest { kind: DigestType::Md5.into(), checksum: md5(&body) }),
        body_encoding: Encoding::Identity.into(),
        message_type: type_of(record.properties).into(),
        born_timestamp: Some(Timestamp::from_ms(record.born_timestamp_ms)),
        born_host: text(BORN_HOST).unwrap_or_else(|| record.born_host.to_string()),
        store_timestamp: Some(Timestamp::from_ms(record.store_timestamp_ms)),
        store_host: record.store_host.to_string(),
        delivery_timestamp: due_ms.map(Timestamp::from_ms),
        receipt_handle: delivery.receipt_handle,
        queue_id: record.queue_id,
        queue_offset: Some(record.queue_offset),
        invisible_duration: delivery.invisible_ms.map(Duration::from_ms),
        delivery_attempt: Some(delivery.earlier_attempts.max(0).saturating_add(1)),
        message_group: text(SHARDING_KEY),
        trace_context: text(TRACE_CONTEXT),
        orphaned_transaction_recovery_duration: None,
        dead_letter_queue: text(DLQ_ORIGIN_TOPIC).map(|topic| DeadLetterQueue {
            topic,
            message_id: text(DLQ_ORIGIN_MESSAGE_ID).unwrap_or_default(),
        }),
        lite_topic: text(LITE_TOPIC),
        priority: record.property(PRIORITY).and_then(|text| text.parse().ok()),
    };
    Message {
        topic: Some(topic),
        user_properties: user_properties(record.properties),
        system_properties: Some(system_properties),
        body,
    }
}

/// Converts a consumer's filter to a broker subscription. An empty expression matches everything.
pub fn subscription(topic: String, filter: Option<&FilterExpression>) -> SubscriptionData {
    let is_sql = filter.is_some_and(|filter| filter.kind == i32::from(FilterType::Sql));
    let expression = filter.map_or("", |filter| filter.expression.trim());
    let expression = if expression.is_empty() { SUBSCRIBE_ALL } else { expression };
    SubscriptionData {
        topic,
        expression_type: if is_sql { EXPRESSION_SQL92 } else { EXPRESSION_TAG }.to_owned(),
        sub_string: expression.to_owned(),
        ..SubscriptionData::default()
    }
}

/// Infers a message's type from its properties.
pub fn type_of(properties: &[u8]) -> MessageType {
    let has = |name| properties::get(properties, name).is_some();
    if properties::get(properties, TRAN_MSG) == Some("true") {
        MessageType::Transaction
    } else if [DELAY, TIMER_DELIVER_MS, TIMER_DELAY_MS, TIMER_DELAY_SEC].into_iter().any(has) {
        MessageType::Delay
    } else if has(LITE_TOPIC) {
        MessageType::Lite
    } else if has(SHARDING_KEY) {
        MessageType::Fifo
    } else if has(PRIORITY) {
        MessageType::Priority
    } else {
        MessageType::Normal
    }
}

fn user_properties(stored: &[u8]) -> HashMap<String, String> {
    let text = |(name, value)| Some((from_utf8(name).ok()?, from_utf8(value).ok()?));
    // For a lite topic, hide the light queue property that the broker added.
    let is_lite = properties::get(stored, LITE_TOPIC).is_some();
    properties::iter(stored)
        .filter_map(text)
        .filter(|(name, _)| !reserved::is_reserved(name) && !reserved::is_internal(name))
        .filter(|(name, _)| !is_lite || *name != INNER_MULTI_DISPATCH)
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// MD5 as hexadecimal digits in upper case.
fn md5(body: &[u8]) -> String {
    Md5::digest(body).iter().fold(String::with_capacity(32), |mut text, byte| {
        // Writing to a string cannot fail.
        let _ = write!(text, "{byte:02X}");
        text
    })
}

/// Returns the decompressed body, or the stored body if decompression fails.
pub fn plain_body(record: &RecordView<'_>) -> Bytes {
    let stored = || Bytes::copy_from_slice(record.body);
    if record.sys_flag & sysflag::COMPRESSED == 0 {
        return stored();
    }
    decompressed(record.body, record.sys_flag & sysflag::COMPRESSION_TYPE_MASK)
        .unwrap_or_else(stored)
}

pub fn decompressed(body: &[u8], compression: i32) -> Option<Bytes> {
    match compression {
        0x100 => read_all(lz4_flex::frame::FrameDecoder::new(body), BODY_BYTES_MAX),
        0x200 => read_all(ruzstd::decoding::StreamingDecoder::new(body).ok()?, BODY_BYTES_MAX),
        _ => {
            inflated(body, BODY_BYTES_MAX + 1).filter(|plain| plain.len() as u64 <= BODY_BYTES_MAX)
        }
    }
}

/// Decompresses a zlib or gzip body, truncating the output at `bytes_max` bytes.
pub fn inflated(body: &[u8], bytes_max: u64) -> Option<Bytes> {
    if body.starts_with(&GZIP_MAGIC) {
        return read_all(flate2::read::MultiGzDecoder::new(body).take(bytes_max), bytes_max);
    }
    read_all(flate2::read::ZlibDecoder::new(body).take(bytes_max), bytes_max)
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use bytes::BytesMut;
    use raftmq_protocol::properties::PropertiesBuilder;
    use raftmq_protocol::record::RecordParts;

    use super::*;

    fn message(sys_flag: i32, body: &[u8], properties: &[(&str, &str)]) -> Message {
        let mut builder = PropertiesBuilder::new();
        properties.iter().for_each(|(name, value)| {
            builder.put(name, value);
        });
        let host = "127.0.0.1:10911".parse().unwrap();
        let parts = RecordParts {
            queue_id: 3,
            flag: 0,
            queue_offset: 5,
            physical_offset: 7,
            sys_flag,
            born_timestamp_ms: 1_000,
            born_host: host,
            store_timestamp_ms: 2_000,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body,
            topic: "Orders",
            properties: &builder.build(),
        };
        let mut record = BytesMut::new();
        parts.encode(&mut record);
        let record = RecordView::parse(&record).unwrap();
        of_record(&record, Resource::named("Orders"), Delivery::default())
    }

    #[test]
    fn bodies_are_decompressed_for_delivery_with_every_codec() {
        let body = b"a body that repeats, a body that repeats".repeat(9);
        let mut zlib = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::fast());
        zlib.write_all(&body).unwrap();
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        gzip.write_all(&body).unwrap();
        let mut lz4 = lz4_flex::frame::FrameEncoder::new(Vec::new());
        lz4.write_all(&body).unwrap();
        let level = ruzstd::encoding::CompressionLevel::Fastest;
        let zstd = ruzstd::encoding::compress_to_vec(&body[..], level);
        for (sys_flag, stored) in [
            (0, body.clone()),
            (1, zlib.finish().unwrap()),
            (0x301, gzip.finish().unwrap()),
            (0x101, lz4.finish().unwrap()),
            (0x201, zstd),
        ] {
            let message = message(sys_flag, &stored, &[]);
            assert_eq!(message.body, body, "{sys_flag:x}");
            let digest = message.system_properties.unwrap().body_digest.unwrap();
            assert_eq!(digest.checksum, md5(&body));
        }
        assert_eq!(message(1, b"not compressed", &[]).body, b"not compressed"[..]);
        assert_eq!(md5(b""), "D41D8CD98F00B204E9800998ECF8427E");
    }

    #[test]
    fn system_properties_map_to_grpc_fields_and_user_properties_are_kept() {
        let message = message(
            0,
            b"b",
            &[
                (UNIQ_KEY, "ID"),
                (KEYS, "k1 k2"),
                (TAGS, "A"),
                (SHARDING_KEY, "g"),
                ("WAIT", "true"),
                ("CLUSTER", "c"),
                ("colour", "red"),
            ],
        );
        let own = HashMap::from([("colour".to_owned(), "red".to_owned())]);
        assert_eq!(message.user_properties, own);
        let system = message.system_properties.unwrap();
        assert_eq!((system.message_id.as_str(), system.tag.as_deref()), ("ID", Some("A")));
        assert_eq!(system.keys, ["k1", "k2"]);
        assert_eq!(system.message_type, i32::from(MessageType::Fifo));
        assert_eq!(system.delivery_attempt, Some(1), "Java refuses zero");
    }
}
