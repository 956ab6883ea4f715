//! Every delivered byte was sent.
//!
//! Clients compare what they receive with what was sent or stored. This module checks the log: each record has a body
//! that a client sent, and each copy made by a leader has the fields of an earlier record.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use raftmq_protocol::properties::{ORIGIN_MESSAGE_ID, REAL_TOPIC, RETRY_TOPIC, UNIQ_KEY};
use raftmq_protocol::record::{RecordView, records};
use raftmq_state_machine::state::payload;
use raftmq_state_machine::store::log::LogEntry;

use super::Findings;
use crate::workload::{ARCHIVE, message};

/// The name of the check of delivered bytes.
pub const DELIVERED: &str = "every delivered byte was sent";
/// A dead letter of AMQP is published anew, with the same body.
const AMQP_DEAD_LETTERS: &str = "%DLQ%AMQP_DEFAULT";
const STORED: &str = "every stored byte was sent";

/// The fields that a copy of a message preserves: number, flag, born timestamp, born host and unique key.
type Sent = (u64, i32, i64, SocketAddr, Option<String>);

/// Checks the committed entries of a group.
pub fn judge(entries: &[LogEntry], body_bytes_max: u64, findings: &Findings) {
    let mut sent = BTreeSet::new();
    for parsed in entries.iter().filter_map(|entry| payload::parse(&entry.payload).ok()) {
        let stored = records(&parsed.records).map_while(Result::ok);
        for record in stored.filter(|record| record.topic != ARCHIVE) {
            if let Err(what) = take(&record, body_bytes_max, &mut sent) {
                let (position, topic) = (record.physical_offset, record.topic);
                findings.report(STORED, format!("the record at {position} in {topic} {what}"));
            }
        }
    }
}

fn take(
    record: &RecordView<'_>,
    body_bytes_max: u64,
    sent: &mut BTreeSet<Sent>,
) -> Result<(), String> {
    let number = message::number_of(record.body, body_bytes_max).ok_or("has an unknown body")?;
    let key = record.property(UNIQ_KEY).map(str::to_owned);
    let fields = (number, record.flag, record.born_timestamp_ms, record.born_host, key);
    let is_copy = record.property(REAL_TOPIC) == Some(record.topic)
        || [RETRY_TOPIC, ORIGIN_MESSAGE_ID].iter().any(|name| record.property(name).is_some());
    let is_unknown = match record.topic {
        AMQP_DEAD_LETTERS => !sent.iter().any(|earlier| earlier.0 == number),
        _ => is_copy && !sent.contains(&fields),
    };
    if is_unknown {
        return Err(format!("is a copy of no earlier one: {fields:?}"));
    }
    sent.insert(fields);
    Ok(())
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use raftmq_protocol::record::RecordParts;

    use super::*;

    #[test]
    fn checker_flags_an_unsent_body_or_a_copy_with_a_changed_unique_key() {
        let mut sent = BTreeSet::new();
        let mut is_taken = |body: &[u8], properties: &str| {
            let host = SocketAddr::from(([10, 0, 0, 1], 1));
            let parts = RecordParts {
                queue_id: 0,
                flag: 0,
                queue_offset: 0,
                physical_offset: 0,
                sys_flag: 0,
                born_timestamp_ms: 0,
                born_host: host,
                store_timestamp_ms: 0,
                store_host: host,
                reconsume_times: 0,
                prepared_transaction_offset: 0,
                body,
                topic: "a",
                properties: properties.as_bytes(),
            };
            let mut bytes = BytesMut::new();
            parts.encode(&mut bytes);
            take(&RecordView::parse(&bytes).expect("it was encoded"), 64, &mut sent).is_ok()
        };
        let body = message::body(1, 64);
        assert!(is_taken(&body, "UNIQ_KEY\x01k\x02"));
        assert!(is_taken(&body, "UNIQ_KEY\x01k\x02REAL_TOPIC\x01a\x02"));
        assert!(!is_taken(&body, "UNIQ_KEY\x01j\x02REAL_TOPIC\x01a\x02"));
        assert!(!is_taken(b"nobody sent this", "UNIQ_KEY\x01k\x02"));
    }
}
