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

pub fn take(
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
