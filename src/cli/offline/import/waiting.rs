//! Finds the timers and half messages that are still pending at the end of RocketMQ's log.
//!
//! RocketMQ rewrites pending messages: a timer every few days, a half message at each check. Its progress files lag its
//! log by a few seconds.
//!
//! Invariant: only a message's latest copy is pending, and only if the log has no delivery, recall, commit or rollback
//! for it.

use std::collections::{BTreeMap, BTreeSet};

use raftmq_protocol::names::{TRANSACTION_GIVEN_UP_TOPIC, TRANSACTION_HALF_TOPIC};
use raftmq_protocol::properties::{
    CHECK_IMMUNITY_TIME_IN_SECONDS, REAL_TOPIC, TIMER_DELAY_MS, TIMER_DELAY_SEC, TIMER_DELIVER_MS,
    TIMER_OUT_MS, TRANSACTION_CHECK_TIMES, UNIQ_KEY,
};
use raftmq_protocol::record::RecordView;
use raftmq_protocol::{sysflag, timer};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::source::settings::{ROCKSDB_HALF_TOPIC, Settings};

/// Marks a timer that recalls another one: `topic+key`, or in older versions the key alone.
const TIMER_DEL_UNIQKEY: &str = "TIMER_DEL_UNIQKEY";
/// Properties that mark a rewritten timer, for the timer wheel and for RocksDB respectively.
const TIMER_COPY_MARKS: [&str; 2] = ["TIMER_ROLL_TIMES", "TIMER_ROLL_LABEL"];
/// The position of the half message whose outcome is noted for RocksDB.
const TRANS_OFFSET: &str = "TRANS_OFFSET";
/// Base for numbering half messages that RocksDB identifies by position. It exceeds every queue offset.
const BY_POSITION: i64 = i64::MAX / 2;
/// Marks the copy of a half message that was too young for a check.
const TRAN_PREPARED_QUEUE_OFFSET: &str = "TRAN_PREPARED_QUEUE_OFFSET";
/// The group whose offset says how far half messages were checked.
const CHECKING_GROUP: &str = "CID_RMQ_SYS_TRANS";
/// The default of RocketMQ's `timerPrecisionMs`.
const TIMER_PRECISION_MS: i64 = 1_000;

/// A hash of what all copies of a message have in common.
type Identity = u64;

#[derive(Default, Serialize, Deserialize)]
pub struct Waiting {
    /// Pending timers with their frame positions. Two messages may share an identity.
    timers: BTreeSet<(Identity, u64)>,
    recalls: BTreeSet<u64>,
    /// Pending half messages with their numbers: the queue offset, or [`BY_POSITION`] plus the position.
    halves: BTreeSet<(Identity, i64)>,
    /// Pending half messages by number, with their frame positions.
    half_places: BTreeMap<i64, (Identity, u64)>,
}

impl Waiting {
    /// Notes a timer that [`is_in_wheel`].
    pub fn timer(&mut self, record: &RecordView<'_>, position: u64) {
        if let Some(recalled) = record.property(TIMER_DEL_UNIQKEY) {
            let topic = format!("{}+", record.property(REAL_TOPIC).unwrap_or_default());
            self.recalls
                .insert(recall_key(record, recalled.strip_prefix(&topic).unwrap_or(recalled)));
            return;
        }
        if is_copy(record) {
            self.end_timer(record);
        }
        self.timers.insert((identity(record), position));
    }

    pub fn half(&mut self, record: &RecordView<'_>, position: u64) {
        let marks = [TRANSACTION_CHECK_TIMES, TRAN_PREPARED_QUEUE_OFFSET];
        if marks.iter().any(|mark| record.property(mark).is_some()) {
            self.end_half(record);
        }
        let identity = identity(record);
        let number = match record.topic {
            ROCKSDB_HALF_TOPIC => BY_POSITION.saturating_add(record.physical_offset),
            _ => record.queue_offset,
        };
        self.halves.insert((identity, number));
        self.half_places.insert(number, (identity, position));
    }

    /// Notes a message whose body lists the offsets of half messages that were committed or rolled back.
    pub fn outcomes(&mut self, record: &RecordView<'_>) {
        let text = String::from_utf8_lossy(record.body);
        for offset in text.split(',').filter_map(|offset| offset.parse().ok()) {
            self.decide(offset);
        }
    }

    /// Notes a message that names the position of a half message which was committed or rolled back.
    pub fn outcome_by_position(&mut self, record: &RecordView<'_>) {
        if let Some(position) = record.property(TRANS_OFFSET).and_then(|text| text.parse().ok()) {
            self.decide(BY_POSITION.saturating_add(position));
        }
    }

    fn decide(&mut self, number: i64) {
        if let Some((identity, _)) = self.half_places.remove(&number) {
            self.halves.remove(&(identity, number));
        }
    }

    /// Records a consumer-visible message, which may resolve a pending timer or half message.
    pub fn arrival(&mut self, record: &RecordView<'_>) {
        let is_commit =
            record.sys_flag & sysflag::TRANSACTION_ROLLBACK == sysflag::TRANSACTION_COMMIT;
        if is_commit || record.topic == TRANSACTION_GIVEN_UP_TOPIC {
            self.end_half(record);
        }
        if !self.timers.is_empty() && record.property(TIMER_OUT_MS).is_some() {
            self.end_timer(record);
        }
    }

    fn end_timer(&mut self, copy: &RecordView<'_>) {
        let identity = identity(copy);
        if let Some(&oldest) = self.timers.range((identity, 0)..=(identity, u64::MAX)).next() {
            self.timers.remove(&oldest);
        }
    }

    fn end_half(&mut self, copy: &RecordView<'_>) {
        let identity = identity(copy);
        if let Some(&oldest) = self.halves.range((identity, 0)..=(identity, i64::MAX)).next() {
            self.halves.remove(&oldest);
            self.half_places.remove(&oldest.1);
        }
    }

    /// Returns the sorted positions of pending messages, including recalled timers.
    pub fn positions(&self, settings: &Settings) -> Vec<u64> {
        let checked = settings.offset(TRANSACTION_HALF_TOPIC, CHECKING_GROUP, 0).unwrap_or(0);
        let halves = self.half_places.range(checked..).map(|(_, place)| place);
        let mut positions: Vec<u64> = halves.chain(&self.timers).map(|place| place.1).collect();
        positions.sort_unstable();
        positions
    }

    pub fn is_recalled(&self, timer: &RecordView<'_>) -> bool {
        timer.property(UNIQ_KEY).is_some_and(|key| self.recalls.contains(&recall_key(timer, key)))
    }
}

/// Whether RocketMQ's checkpoint counts a message of the timer topic as waiting.
pub fn is_in_wheel(timer: &RecordView<'_>, settings: &Settings) -> bool {
    timer::due_of(timer.properties) >= settings.timer_read_ms
        || timer.queue_offset >= settings.timer_offset
}

/// Whether RocketMQ has stored this timer before.
pub fn is_copy(timer: &RecordView<'_>) -> bool {
    TIMER_COPY_MARKS.iter().any(|mark| timer.property(mark).is_some())
}

/// Returns a timer's due time. RocketMQ records only the start of its slot, which is earlier.
pub fn due_ms(timer: &RecordView<'_>) -> i64 {
    let slot_ms = timer::due_of(timer.properties);
    let has_delay = timer.property(TIMER_DELAY_SEC).or(timer.property(TIMER_DELAY_MS)).is_some();
    let asked_ms = timer.property(TIMER_DELIVER_MS).and_then(|text| text.parse().ok());
    asked_ms.filter(|_| !has_delay).unwrap_or(slot_ms.saturating_add(TIMER_PRECISION_MS))
}

/// Returns the earliest time for a half message's transaction check: immediately, unless it has an immunity time.
pub fn check_at_ms(half: &RecordView<'_>) -> i64 {
    let seconds = half.property(CHECK_IMMUNITY_TIME_IN_SECONDS).and_then(|text| text.parse().ok());
    seconds
        .map_or(0, |seconds: u32| half.born_timestamp_ms.saturating_add(i64::from(seconds) * 1_000))
}

fn identity(record: &RecordView<'_>) -> Identity {
    let text = |key| record.property(key).unwrap_or_default();
    let topic = record.property(REAL_TOPIC).unwrap_or(record.topic);
    let (born_ms, body_crc) = (record.born_timestamp_ms, record.body_crc);
    hash(&format!("{topic} {born_ms} {body_crc} {} {}", text(TIMER_OUT_MS), text(UNIQ_KEY)))
}

fn recall_key(timer: &RecordView<'_>, unique_key: &str) -> u64 {
    let topic = timer.property(REAL_TOPIC).unwrap_or_default();
    hash(&format!("{topic} {} {unique_key}", timer::due_of(timer.properties)))
}

fn hash(text: &str) -> u64 {
    Sha256::digest(text).iter().fold(0, |hash, byte| hash << 8 | u64::from(*byte))
}
