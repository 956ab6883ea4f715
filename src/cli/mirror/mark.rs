//! The origin mark: a property of each copy with the format `offset seal site…`, most recent site first.
//!
//! Properties propagate to other messages, such as retries and messages that applications forward. Those are new
//! messages and must be copied. A mark is therefore valid only if its seal (a checksum) matches its message.

use bytes::BytesMut;
use raftmq_protocol::exactly_once::FIRST_PLACE;
use raftmq_protocol::mirror::MIRRORED_FROM;
use raftmq_protocol::properties;
use raftmq_protocol::record::RecordView;

use super::site::Queue;

/// Parses a valid mark into the offset at the most recent site and the list of sites.
fn read<'a>(queue: &Queue, record: &RecordView<'a>) -> Option<(i64, &'a str)> {
    let (offset, rest) = record.property(MIRRORED_FROM)?.split_once(' ')?;
    let (sealed, sites) = rest.split_once(' ')?;
    let offset = offset.parse().ok().filter(|offset| (0..i64::MAX).contains(offset))?;
    (u32::from_str_radix(sealed, 16) == Ok(seal(queue, record))).then_some((offset, sites))
}

fn seal(queue: &Queue, record: &RecordView<'_>) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(queue.topic.as_bytes());
    hasher.update(&queue.id.to_be_bytes());
    hasher.update(&record.reconsume_times.to_be_bytes());
    hasher.update(&record.born_timestamp_ms.to_be_bytes());
    hasher.finalize()
}

/// The offset of a message at `site`, if it was copied directly from there.
pub(super) fn origin(queue: &Queue, record: &RecordView<'_>, site: &str) -> Option<i64> {
    let (offset, sites) = read(queue, record)?;
    (sites.split(' ').next() == Some(site)).then_some(offset)
}

/// Whether a message was copied from `site`, directly or not.
pub(super) fn was_copied_from(queue: &Queue, record: &RecordView<'_>, site: &str) -> bool {
    read(queue, record).is_some_and(|(_, sites)| sites.split(' ').any(|left| left == site))
}

/// The properties for the copy of a message of `site`.
pub(super) fn marked(queue: &Queue, record: &RecordView<'_>, site: &str) -> BytesMut {
    let earlier = read(queue, record).map_or("", |(_, sites)| sites);
    let mark = format!("{} {:x} {site} {earlier}", record.queue_offset, seal(queue, record));
    // Drop a retry's original location, which may refer to a different message at the other site.
    let mut text = properties::without(record.properties, &[MIRRORED_FROM, FIRST_PLACE]);
    properties::append(&mut text, MIRRORED_FROM, mark.trim_end());
    text
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub fn record(queue_offset: i64, properties: &[u8]) -> RecordView<'_> {
        let host = "10.0.0.1:1".parse().unwrap();
        RecordView {
            bytes: &[],
            body_crc: 0,
            queue_id: 0,
            flag: 0,
            queue_offset,
            physical_offset: 0,
            sys_flag: 0,
            born_timestamp_ms: 5,
            born_host: host,
            store_timestamp_ms: 6,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: b"body",
            topic: "t",
            properties,
        }
    }

    fn queue(topic: &str) -> Queue {
        Queue { topic: topic.into(), id: 0 }
    }

    #[test]
    fn a_mirrored_message_records_every_site_it_passed_through() {
        let queue = queue("t");
        let once = marked(&queue, &record(7, b""), "a");
        let twice = marked(&queue, &record(9, &once), "b");
        let copy = record(0, &twice);
        assert_eq!(["a", "b"].map(|site| origin(&queue, &copy, site)), [None, Some(9)]);
        assert_eq!(
            ["a", "b", "c"].map(|site| was_copied_from(&queue, &copy, site)),
            [true, true, false]
        );
    }

    #[test]
    fn a_retried_or_resent_message_is_not_mistaken_for_a_mirrored_copy() {
        let mark = marked(&queue("t"), &record(7, b""), "a");
        assert!(!was_copied_from(&queue("%RETRY%g"), &record(0, &mark), "a"));
        let retried = RecordView { reconsume_times: 1, ..record(0, &mark) };
        let sent_again = RecordView { born_timestamp_ms: 8, ..record(0, &mark) };
        for new in [retried, sent_again, record(0, b"MIRRORED_FROM\x01a")] {
            assert!(!was_copied_from(&queue("t"), &new, "a"));
        }
    }

    #[test]
    fn mirroring_a_retry_message_strips_the_property_with_its_original_queue_offset() {
        let copy = marked(
            &queue("%RETRY%g"),
            &record(7, b"RAFTMQ_FIRST_PLACE\x01t:0:0:9:a\x02KEYS\x01k"),
            "a",
        );
        assert_eq!(
            [FIRST_PLACE, "KEYS"].map(|name| properties::get(&copy, name)),
            [None, Some("k")]
        );
    }
}
