//! Tells whether the source still has the message that was copied from an offset.

use raftmq_protocol::code::response;
use raftmq_protocol::mirror::COPIES_MAX;
use raftmq_protocol::record::{RecordView, body_crc, records};

use super::error::MirrorError;
use super::link::Link;
use super::mark;
use super::site::Queue;

/// Successively larger windows at the end of the target queue in which to search for a copy.
const LOOK_BACK_MESSAGES: [i64; 3] = [1, 32, 2048];

/// What a message and its copy have in common.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Fingerprint {
    /// The message's offset at the source.
    pub offset: i64,
    born_timestamp_ms: i64,
    body_crc: i32,
}

impl Fingerprint {
    pub fn of(record: &RecordView<'_>, offset: i64) -> Fingerprint {
        Fingerprint {
            offset,
            born_timestamp_ms: record.born_timestamp_ms,
            // A RocketMQ record may have no stored body CRC.
            body_crc: if record.body_crc == 0 { body_crc(record.body) } else { record.body_crc },
        }
    }
}

/// Returns the fingerprint of the newest copy at the target, if there is one near the end of the queue.
pub(super) async fn of_last_copy(
    link: &Link,
    queue: &Queue,
) -> Result<Option<Fingerprint>, MirrorError> {
    let (end, mut last) = (link.target.end(queue).await?, None);
    for count in LOOK_BACK_MESSAGES {
        let mut at = (end - count).max(0);
        while at < end {
            let page = match link.target.page(queue, at, COPIES_MAX, false).await {
                // A target may deny reads and still accept copies.
                Err(error) if error.code() == Some(response::NO_PERMISSION) => return Ok(None),
                page => page?,
            };
            for record in records(&page.records) {
                let record = record?;
                last = mark::origin(queue, &record, &link.source.name)
                    .map(|it| Fingerprint::of(&record, it))
                    .or(last);
            }
            at = if page.next > at { page.next } else { end };
        }
        if last.is_some() || count >= end {
            break;
        }
    }
    Ok(last)
}
