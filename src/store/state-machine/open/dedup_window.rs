//! Rebuilds the deduplication window at startup from the records still in the log.
//!
//! Invariant: only messages up to the last applied entry are read, and their entries are verified. The state machine
//! adds the keys of later entries.

use std::sync::Arc;

use raft_log::{LogIndex, Position};
use raftmq_protocol::{names, timer};

use crate::apply::KeyCollector;
use crate::read::{Boundary, GroupView, from_offset, unit_of};
use crate::shared::WAITING_TOPICS;
use crate::state::TimerPlace;
use crate::store::StoreError;
use crate::store::extent::{RecordFacts, Unit};
use crate::store::log::{CommittedLog, LogEntry, entry_at_or_below};

/// Number of messages whose keys are inserted into the window in one batch.
const STEP: usize = 4096;

/// Rebuilds the deduplication window from the recent messages of deduplicating topics.
///
/// # Errors
/// When an index or the log cannot be read.
pub(crate) fn rebuild_window(view: &GroupView) -> Result<(), StoreError> {
    match read(view) {
        Err(StoreError::Record { position, message }) => {
            tracing::warn!(%position, message, "an index points to no valid record; verifying indexes");
            view.doubt_indexes();
            read(view)
        }
        done => done,
    }
}

fn read(view: &GroupView) -> Result<(), StoreError> {
    let mut keys = KeyCollector::new(&view.shared);
    if keys.topics().next().is_none() {
        return Ok(());
    }
    let mut units = units(view, &keys)?;
    units.sort_unstable_by_key(|unit| unit.position);
    let mut entries = Entries { log: &*view.shared.log, last: view.applied(), entry: None };
    for step in units.chunks(STEP) {
        for unit in step {
            let entry = entries.with(unit.position)?;
            let at = (unit.position.0 - entry.payload_position.0) as usize;
            let record = RecordFacts::parse(&entry.payload[at..], unit.position)?;
            if record.topic != names::TIMER_TOPIC || is_timer_pending(view, &record) {
                keys.record(&record);
            }
        }
        keys.flush_to_window(&view.shared);
    }
    let known = view.shared.dedup.statistics();
    tracing::info!(messages = units.len(), keys = known.keys, "deduplication window loaded");
    Ok(())
}

/// Returns whether a timer is still pending. A finished timer may have been recalled; if it was delivered, the record
/// in its real topic supplies the key.
fn is_timer_pending(view: &GroupView, record: &RecordFacts<'_>) -> bool {
    let place = TimerPlace { due_ms: timer::due_of(record.properties), position: record.position };
    view.with_state(|state| {
        !state.timers().progress().has_left(place) && !state.timers().recalled().contains(&place)
    })
}

/// Returns the index entries of messages that may have a key, unordered, up to the window's capacity.
fn units(view: &GroupView, keys: &KeyCollector) -> Result<Vec<Unit>, StoreError> {
    let limits = view.shared.dedup.read(|window| window.limits());
    let last_ms = view.with_state(|state| state.last_store_timestamp_ms());
    let since_ms = last_ms.saturating_sub(limits.window_ms);
    let keys_max = limits.keys_max;
    let waiting = WAITING_TOPICS.map(Arc::from);
    let (mut units, mut rewritten) = (Vec::new(), Vec::new());
    for topic in keys.topics().chain(&waiting) {
        let queues = view.with_state(|state| {
            let topic = state.topics().get(topic);
            topic.map_or(0, |topic| topic.queues.as_slice().len())
        });
        for queue_id in 0..i32::try_from(queues).unwrap_or(i32::MAX) {
            let max = view.max_offset(topic, queue_id);
            let since = view.offset_by_time(topic, queue_id, since_ms, Boundary::Lower)?;
            let in_place =
                add_rewritten(view, (topic, queue_id), since_ms, keys_max, &mut rewritten)?;
            let from = since.max(in_place).max(max.saturating_sub_unsigned(keys_max as u64));
            units.extend(view.units(topic, queue_id, from, max - from)?.1);
            if units.len() > 2 * keys_max {
                keep_newest(&mut units, keys_max);
            }
        }
    }
    if units.len() > keys_max {
        keep_newest(&mut units, keys_max);
    }
    rewritten.truncate(keys_max - units.len());
    units.append(&mut rewritten);
    Ok(units)
}

/// Adds a queue's recent messages that retention has rewritten, if the local log has them. Returns the offset from
/// which messages are at their first position.
fn add_rewritten(
    view: &GroupView,
    (topic, queue_id): (&str, i32),
    since_ms: i64,
    keys_max: usize,
    units: &mut Vec<Unit>,
) -> Result<i64, StoreError> {
    let (kept, local_from) = view.with_state(|state| {
        (
            state.kept_queues().get(topic, queue_id).cloned(),
            state.local_position().max(view.shared.kept_from(state)),
        )
    });
    let Some(kept) = kept else { return Ok(0) };
    let Some((queue, _)) = view.queue(topic, queue_id)? else { return Ok(0) };
    for range in kept.ranges_from(0).rev().filter(|it| it.position >= local_from.0) {
        let (stored, before) = (view.read_rewritten_range(queue, range)?, units.len());
        let recent = from_offset(&stored, queue, kept.expired_below())
            .filter(|(_, it)| it.store_timestamp_ms >= since_ms);
        units.extend(recent.take(keys_max - before).map(|(_, it)| unit_of(&it)));
        if units.len() == before {
            break;
        }
    }
    Ok(kept.rewritten_until())
}

/// Reads the log entries that contain given records, in log order.
struct Entries<'a> {
    log: &'a dyn CommittedLog,
    /// The last applied entry.
    last: LogIndex,
    /// The entry that was read last.
    entry: Option<LogEntry>,
}

impl Entries<'_> {
    /// Returns the entry with the record at a position.
    fn with(&mut self, record: Position) -> Result<&LogEntry, StoreError> {
        let has = |entry: &LogEntry| (entry.payload_position..entry.end()).contains(&record);
        if !self.entry.as_ref().is_some_and(has) {
            let missing = || StoreError::Record {
                position: record,
                message: "no entry of the log has this record".to_owned(),
            };
            let start = self.start_of(record).ok_or_else(missing)?;
            let entry = self.log.entries_from(start, 1)?.into_iter().next();
            self.entry = Some(entry.filter(has).ok_or_else(missing)?);
        }
        Ok(self.entry.as_ref().expect("it was read"))
    }

    fn start_of(&self, record: Position) -> Option<Position> {
        // Fast path: the record is usually in the next entry.
        if let Some(entry) = &self.entry {
            let next = self.log.position_of(LogIndex(entry.index.0 + 1))?;
            let after = self.log.position_of(LogIndex(entry.index.0 + 2));
            if after.is_none_or(|after| after > record) {
                return Some(next);
            }
        }
        entry_at_or_below(self.log, record, self.last)
    }
}

fn keep_newest(units: &mut Vec<Unit>, count: usize) {
    let older = units.len() - count;
    units.select_nth_unstable_by_key(older, |unit| unit.position);
    units.drain(..older);
}
