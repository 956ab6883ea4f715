//! Lists the messages of one topic in the order of the log.
//!
//! A body is printed exactly, after it was decompressed as a client would.

use base64::Engine as _;
use bytes::Bytes;
use raftmq_grpc::decompressed;
use raftmq_protocol::record::{RecordView, records};
use raftmq_protocol::{names, properties, sysflag};
use serde_json::{Map, Value, json};

use super::overview::time;
use super::replay::{Replay, Replayed};
use super::terminal::{Terminal, quoted};
use super::{InspectArgs, InspectError};

pub fn list(
    mut replay: Replay<'_>,
    topic: &str,
    arguments: &InspectArgs,
    limit: u64,
    out: &mut Terminal,
) -> Result<(), InspectError> {
    let kept = names::kept_topic(topic.to_owned());
    let (mut left, mut has_messages) = (limit, false);
    while left > 0 {
        let Some(replayed) = replay.next_entry()? else {
            for (run, positions) in replay.tiers() {
                let (run, end) = (raftmq_base::output::escaped(&run), positions.end);
                raftmq_base::output::diagnostic(format_args!(
                    "raftmq: messages below position {end} are kept in run {run} of the archive"
                ));
            }
            let is_unknown = !has_messages && replay.lacks_topic(&kept);
            return if is_unknown { Err(InspectError::NoTopic(topic.to_owned())) } else { Ok(()) };
        };
        let Some(payload) = &replayed.payload else { continue };
        for record in records(&payload.records).flatten().filter(|record| record.topic == kept) {
            has_messages = true;
            let is_wanted = arguments.queue.is_none_or(|queue| queue == record.queue_id)
                && arguments.from_offset.is_none_or(|from| record.queue_offset >= from);
            if is_wanted && left > 0 {
                left -= 1;
                let body = plain_body(&record);
                let json = || json(&replayed, topic, &record, &body);
                out.print(|| vec![text(&replayed, &record, &body)], json)?;
            }
        }
    }
    Ok(())
}

/// The body before its producer compressed it, or as it is stored if it cannot be decompressed.
pub fn plain_body(record: &RecordView<'_>) -> Bytes {
    let compression = record.sys_flag & sysflag::COMPRESSION_TYPE_MASK;
    let is_compressed = record.sys_flag & sysflag::COMPRESSED != 0;
    let plain = is_compressed.then(|| decompressed(record.body, compression)).flatten();
    plain.unwrap_or_else(|| Bytes::copy_from_slice(record.body))
}

pub fn text(replayed: &Replayed, record: &RecordView<'_>, body: &Bytes) -> String {
    let pairs = properties::iter(record.properties);
    let pairs: Vec<_> =
        pairs.map(|(name, value)| format!("{}: {}", quoted(name), quoted(value))).collect();
    format!(
        "queue={} offset={} index={} position={} stored={}{} properties={{{}}} body={}",
        record.queue_id,
        record.queue_offset,
        replayed.entry.index,
        record.physical_offset,
        time(record.store_timestamp_ms),
        replayed.marks(),
        pairs.join(", "),
        quoted(body)
    )
}

pub fn json(replayed: &Replayed, topic: &str, record: &RecordView<'_>, body: &Bytes) -> Value {
    let lossy = |bytes| String::from_utf8_lossy(bytes).into_owned();
    let pairs = properties::iter(record.properties);
    let pairs: Map<_, _> = pairs.map(|(name, value)| (lossy(name), lossy(value).into())).collect();
    let mut message = json!({
        "topic": topic,
        "queueId": record.queue_id,
        "queueOffset": record.queue_offset,
        "index": replayed.entry.index.0,
        "position": record.physical_offset,
        "committed": (!replayed.is_unconfirmed).then_some(replayed.is_committed),
        "void": replayed.is_void(),
        "bornTimestamp": record.born_timestamp_ms,
        "bornHost": record.born_host.to_string(),
        "storeTimestamp": record.store_timestamp_ms,
        "flag": record.flag,
        "sysFlag": record.sys_flag,
        "reconsumeTimes": record.reconsume_times,
        "properties": pairs,
    });
    match std::str::from_utf8(body) {
        Ok(text) => message["body"] = text.into(),
        Err(_) => message["bodyBase64"] = base64::prelude::BASE64_STANDARD.encode(body).into(),
    }
    message
}
