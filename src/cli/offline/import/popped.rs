//! Finds the messages that consumers popped from RocketMQ and did not acknowledge.
//!
//! A pop advances the group's offset immediately. RocketMQ records each pop and ack in a message to its revive topic,
//! which is first stored as a timer.
//!
//! Invariant: a group resumes at its first unacked message, so it misses none.

use std::collections::{BTreeMap, BTreeSet};

use raftmq_protocol::fastjson;
use raftmq_protocol::properties::TAGS;
use raftmq_protocol::record::RecordView;
use serde::{Deserialize, Serialize};

use super::source::settings::Settings;

const REVIVE_TOPIC_PREFIX: &str = "rmq_sys_REVIVE_LOG_";
/// The group whose offset marks the last revive record that RocketMQ processed.
const REVIVE_GROUP: &str = "CID_RMQ_SYS_REVIVE_GROUP";

/// The body of a revive record: a pop checkpoint or an ack.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ReviveRecord {
    #[serde(rename = "t")]
    topic: String,
    #[serde(rename = "c")]
    group: String,
    #[serde(rename = "q")]
    queue_id: i32,
    #[serde(rename = "pt")]
    pop_time_ms: i64,
    #[serde(rename = "so")]
    start_offset: i64,
    #[serde(rename = "n")]
    count: u8,
    /// Each popped message's offset relative to the first. Empty if the offsets are consecutive.
    #[serde(rename = "d")]
    distances: Vec<i64>,
    /// Bitmap of the messages acked before the checkpoint was written.
    #[serde(rename = "bm")]
    acked_bits: i32,
    #[serde(rename = "ao")]
    acked_offset: i64,
    #[serde(rename = "aol")]
    acked_offsets: Vec<i64>,
}

/// Offset and pop time of each message in flight, by topic, group and queue.
#[derive(Default, Serialize, Deserialize)]
pub struct Popped(BTreeMap<String, BTreeSet<(i64, i64)>>);

impl Popped {
    /// Applies a revive record. A pop counts only if `is_open`: otherwise RocketMQ has already requeued its messages.
    /// Returns false if the record cannot be parsed.
    pub fn note(&mut self, record: &RecordView<'_>, is_open: bool) -> bool {
        let Ok(note) = fastjson::decode::<ReviveRecord>(record.body, "note") else { return false };
        let in_flight = self.0.entry(key(&note.topic, &note.group, note.queue_id)).or_default();
        let acked = match record.property(TAGS) {
            Some("ck") if is_open => {
                in_flight.extend(note.popped().map(|offset| (offset, note.pop_time_ms)));
                return true;
            }
            // This checkpoint may already have been counted while it was a pending timer.
            Some("ck") if is_revive_topic(record.topic) => &note.popped().collect::<Vec<_>>()[..],
            Some("ack") => &[note.acked_offset][..],
            Some("bAck") => &note.acked_offsets,
            _ => return true,
        };
        for offset in acked {
            in_flight.remove(&(*offset, note.pop_time_ms));
        }
        true
    }

    pub fn count(&self) -> usize {
        self.0.values().map(BTreeSet::len).sum()
    }

    pub fn first_offset(&self, topic: &str, group: &str, queue_id: i32) -> Option<i64> {
        self.0.get(&key(topic, group, queue_id))?.first().map(|(offset, _)| *offset)
    }
}

impl ReviveRecord {
    fn popped(&self) -> impl Iterator<Item = i64> {
        let is_open =
            |number: &u8| self.acked_bits.checked_shr((*number).into()).unwrap_or(0) & 1 == 0;
        (0..self.count).filter(is_open).map(|number| {
            let distance = self.distances.get(usize::from(number)).copied();
            self.start_offset.saturating_add(distance.unwrap_or(number.into()))
        })
    }
}

pub fn is_revive_topic(topic: &str) -> bool {
    topic.starts_with(REVIVE_TOPIC_PREFIX)
}

/// Whether RocketMQ has yet to deal with a message of the revive topic.
pub fn awaits_revival(note: &RecordView<'_>, settings: &Settings) -> bool {
    Some(note.queue_offset) > settings.offset(note.topic, REVIVE_GROUP, note.queue_id)
}

fn key(topic: &str, group: &str, queue_id: i32) -> String {
    format!("{topic}@{group}@{queue_id}")
}
