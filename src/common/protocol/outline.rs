//! Partial parsing of a stored record: only the fields needed for filtering.
//!
//! Invariant: for any record that [`RecordView`] can parse, the outline has the same values. It parses as little as
//! possible, because a filter skips far more records than it selects.

use super::record::{
    FIXED_BYTES, MAGIC_V2, PHYSICAL_OFFSET_AT, RecordView, V6_EXTRA_BYTES, place_of,
};
use super::sysflag;

/// Byte offset of the system flags in a record.
const SYS_FLAG_AT: usize = 36;
/// Byte offset of the body's length in a record with two IPv4 addresses.
const BODY_LENGTH_AT: usize = 84;
const _: () = assert!(SYS_FLAG_AT == PHYSICAL_OFFSET_AT + size_of::<i64>());
// The lengths of the body, the topic and the properties are the last fixed fields.
const _: () = assert!(BODY_LENGTH_AT + 4 + 1 + 2 == FIXED_BYTES);

/// The fields of a record that filters need.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outline<'a> {
    /// Queue within the topic.
    pub queue_id: i32,
    /// Offset within the queue.
    pub queue_offset: i64,
    pub topic: &'a [u8],
    /// Property string.
    pub properties: &'a [u8],
}

impl<'a> Outline<'a> {
    /// Parses the outline of a record. Returns `None` unless the bytes are exactly one record.
    pub fn of(record: &'a [u8]) -> Option<Outline<'a>> {
        let (queue_id, queue_offset, bytes) = place_of(record)?;
        if bytes != record.len() {
            return None;
        }
        let number = |at: usize| Some(i32::from_be_bytes(*record.get(at..)?.first_chunk()?));
        let sys_flag = number(SYS_FLAG_AT)?;
        let extra = |flag: i32| if sys_flag & flag == 0 { 0 } else { V6_EXTRA_BYTES };
        let body_length_at =
            BODY_LENGTH_AT + extra(sysflag::BORN_HOST_V6) + extra(sysflag::STORE_HOST_V6);
        let body_bytes = usize::try_from(number(body_length_at)?).ok()?;
        let rest = record.get(body_length_at.checked_add(4)?.checked_add(body_bytes)?..)?;
        let (topic, rest) = match number(4)? == MAGIC_V2 {
            true => sized(rest)?,
            false => {
                let (length, rest) = rest.split_first()?;
                rest.split_at_checked(usize::try_from(length.cast_signed()).ok()?)?
            }
        };
        let (properties, rest) = sized(rest)?;
        rest.is_empty().then_some(Outline { queue_id, queue_offset, topic, properties })
    }
}

impl<'a> From<&RecordView<'a>> for Outline<'a> {
    fn from(record: &RecordView<'a>) -> Outline<'a> {
        let RecordView { queue_id, queue_offset, topic, properties, .. } = *record;
        Outline { queue_id, queue_offset, topic: topic.as_bytes(), properties }
    }
}

/// Splits off a field with a two-byte length prefix. Returns the field and the remaining bytes.
fn sized(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk()?;
    rest.split_at_checked(usize::try_from(i16::from_be_bytes(*length)).ok()?)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use bytes::BytesMut;
    use proptest::prelude::*;

    use super::*;
    use crate::record::{MAGIC_V1, RecordParts};

    /// Encodes a record, in format version 2 if `v2` is set.
    fn record(born: &str, store: &str, v2: bool, body: &[u8], properties: &[u8]) -> Vec<u8> {
        let parts = RecordParts {
            queue_id: 3,
            flag: 7,
            queue_offset: 11,
            physical_offset: 0x123,
            sys_flag: sysflag::COMPRESSED,
            born_timestamp_ms: 1_700_000_000_000,
            born_host: born.parse().unwrap(),
            store_timestamp_ms: 1_700_000_000_001,
            store_host: store.parse().unwrap(),
            reconsume_times: 2,
            prepared_transaction_offset: 0,
            body,
            topic: "Topic",
            properties,
        };
        let mut out = BytesMut::new();
        parts.encode(&mut out);
        let mut out = out.to_vec();
        if v2 {
            let topic_at = out.len() - properties.len() - 2 - "Topic".len() - 1;
            out.insert(topic_at, 0);
            let length = i32::try_from(out.len()).unwrap();
            out[..4].copy_from_slice(&length.to_be_bytes());
            assert_eq!(out[4..8], MAGIC_V1.to_be_bytes());
            out[4..8].copy_from_slice(&MAGIC_V2.to_be_bytes());
        }
        out
    }

    proptest! {
        #[test]
        fn a_partial_record_parse_matches_the_full_parse(
            born in prop::sample::select(vec!["10.0.0.9:5555", "[2001:db8::1]:5555"]),
            store in prop::sample::select(vec!["10.0.0.1:10911", "[2001:db8::2]:10911"]),
            v2 in any::<bool>(),
            body in prop::collection::vec(any::<u8>(), 0..99),
            properties in prop::collection::vec(any::<u8>(), 0..99),
        ) {
            let record = record(born, store, v2, &body, &properties);
            let view = RecordView::parse(&record).unwrap();
            prop_assert_eq!(Outline::of(&record), Some(Outline::from(&view)));
            prop_assert_eq!(Outline::of(&record[..record.len() - 1]), None, "a cut one");
        }

        #[test]
        fn a_partial_parse_of_a_corrupt_record_never_panics_or_contradicts_the_full_parse(
            at in any::<usize>(), byte in any::<u8>()
        ) {
            let mut record = record("10.0.0.9:1", "10.0.0.1:2", false, b"hello", b"A\x011\x02");
            let at = at % record.len();
            record[at] = byte;
            if let Ok(view) = RecordView::parse(&record) && view.bytes.len() == record.len() {
                prop_assert_eq!(Outline::of(&record), Some(Outline::from(&view)));
            } else {
                Outline::of(&record);
            }
        }
    }
}
