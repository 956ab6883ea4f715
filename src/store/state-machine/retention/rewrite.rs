//! Rewrites live messages: appends them again with the same offsets, before retention deletes their segment.
//!
//! A queue is rewritten in offset order, one entry at a time. Each entry replaces whole previously rewritten ranges, or
//! the oldest messages still at their original positions, or both.
//!
//! Invariant: a tombstone outlives every earlier message of its key. It is rewritten once, which puts it after all of
//! them in the log.

use raft_log::Position;
use raftmq_protocol::names::SCHEDULE_TOPIC;
use raftmq_protocol::record::{self, RecordView};
use raftmq_protocol::retention::is_deletion;

use super::compaction::{KeyTable, key_of};
use crate::read::{FetchLimits, GroupView, MessageLocation, QueueBounds, Wanted, from_offset};
use crate::state::{Carry, LIGHT_QUEUE_ID, RewrittenRange};
use crate::store::StoreError;
use crate::store::extent::{QueueKey, set_store_timestamp_ms};
use crate::write::{MessageKey, RewritePart, origin_marker};

/// Maximum size of a rewritten range of several messages. A pull reads a whole range, and each range takes one state
/// item.
const REWRITTEN_RANGE_BYTES_MAX: usize = if cfg!(any(test, madsim)) { 4 << 10 } else { 128 << 10 };
/// A rewritten range below this size is merged into the previous range, even if its own segment is not being deleted.
const MERGE_THRESHOLD_BYTES: usize = REWRITTEN_RANGE_BYTES_MAX / 4;
/// Maximum bytes read for one entry, because the read competes with sends for CPU.
const READ_BYTES_MAX: usize = 2 * REWRITTEN_RANGE_BYTES_MAX;

/// Selects which messages of a topic survive a rewrite.
#[derive(Clone, Copy)]
pub enum Keeps<'a> {
    /// All unexpired messages.
    All,
    /// The messages whose offsets satisfy the predicate.
    Offsets(&'a dyn Fn(i64) -> bool),
    /// The newest message of each key.
    Newest {
        /// The key table. It must cover at least all previously rewritten messages.
        table: &'a KeyTable,
        /// Tombstones stored at or after this time are kept.
        deleted_before_ms: i64,
    },
}

/// The next rewrite entry to propose for a queue.
pub struct Rewrite {
    /// What to propose.
    pub part: RewritePart,
    /// The offset at which rewriting continues.
    pub until: i64,
    /// The bytes that were read.
    pub read_bytes: usize,
    /// The bytes that are stored again.
    pub bytes: usize,
    /// The dropped tombstones, to pass to [`KeyTable::forget`] once the entry is applied.
    pub deleted: Vec<(MessageKey, i64)>,
}

/// Gathers the records of one entry.
struct RecordCollector<'a> {
    view: &'a GroupView,
    keeps: Keeps<'a>,
    records: Vec<u8>,
    offsets: Vec<i64>,
    deleted: Vec<(MessageKey, i64)>,
}

impl RecordCollector<'_> {
    /// Adds the surviving records of `source`, all or nothing. Returns false if they do not fit in the entry.
    fn add<'r>(
        &mut self,
        source: impl Iterator<Item = (i64, RecordView<'r>)>,
        ends_deletions: bool,
    ) -> bool {
        let before = (self.records.len(), self.offsets.len(), self.deleted.len());
        for (offset, record) in source {
            if self.stays(offset, &record, ends_deletions) {
                let start = self.records.len();
                match record.topic {
                    SCHEDULE_TOPIC => record::copy_with_transaction_offset(
                        &record,
                        origin_marker(&record),
                        &mut self.records,
                    ),
                    _ => self.records.extend_from_slice(record.bytes),
                }
                // A rewind of the log's time corrects only the records before it, and the copy comes after it.
                let stored_ms = self.view.corrected_store_ms(&record);
                set_store_timestamp_ms(&mut self.records[start..], stored_ms);
                self.offsets.push(offset);
            }
        }
        let fits = before.0 == 0 || self.records.len() <= REWRITTEN_RANGE_BYTES_MAX.max(before.0);
        if !fits {
            self.records.truncate(before.0);
            self.offsets.truncate(before.1);
            self.deleted.truncate(before.2);
        }
        fits
    }

    fn stays(&mut self, offset: i64, record: &RecordView<'_>, ends_deletions: bool) -> bool {
        let (table, deleted_before_ms) = match self.keeps {
            Keeps::All => return true,
            Keeps::Offsets(accepts) => return accepts(offset),
            Keeps::Newest { table, deleted_before_ms } => (table, deleted_before_ms),
        };
        // A message sent before compaction was enabled may have no key. It expires under normal retention.
        let Some(key) = key_of(record.properties) else { return false };
        inject_bug!(CarriesOldestValues => return table.is_superseded(record, key));
        if table.is_superseded(record, key) {
            return false;
        }
        let is_over = ends_deletions
            && self.view.corrected_store_ms(record) < deleted_before_ms
            && is_deletion(record.body, record.properties);
        if is_over {
            self.deleted.push((key, record.queue_offset));
        }
        !is_over
    }
}

impl GroupView {
    /// Builds a queue's next rewrite entry, starting at `offset`, so that the log before `below` can be deleted.
    ///
    /// # Errors
    /// When the queue cannot be read now.
    pub fn next_carried(
        &self,
        (topic, queue_id): (&str, i32),
        offset: i64,
        below: Position,
        keeps: Keeps<'_>,
    ) -> Result<Option<Rewrite>, StoreError> {
        let read_at = self.applied();
        let Some((queue, bounds)) = self.any_queue(topic, queue_id)? else { return Ok(None) };
        let from = self.first_offset_to_rewrite(queue, offset.max(bounds.min), below);
        let mut collector = RecordCollector {
            view: self,
            keeps,
            records: Vec::new(),
            offsets: Vec::new(),
            deleted: Vec::new(),
        };
        let (mut until, mut read_bytes) = (from, 0);
        while read_bytes < READ_BYTES_MAX {
            let (next, bytes) = match self.locate(queue, until) {
                MessageLocation::Rewritten(stretch) => {
                    let is_due = stretch.position < below.0;
                    if !is_due && stretch.bytes as usize >= MERGE_THRESHOLD_BYTES {
                        break;
                    }
                    let stored = self.read_rewritten_range(queue, stretch)?;
                    let fits = collector.add(from_offset(&stored, queue, bounds.min), is_due);
                    (if fits { stretch.last_offset + 1 } else { until }, stored.len())
                }
                MessageLocation::InPlace(next) if next >= bounds.max => break,
                MessageLocation::InPlace(next) => {
                    let (behind, bytes) =
                        self.gather_in_place((queue, bounds), next, below, &mut collector)?;
                    (behind.unwrap_or(until), bytes)
                }
            };
            read_bytes += bytes;
            if std::mem::replace(&mut until, next) == next {
                break;
            }
        }
        let RecordCollector { records, offsets, deleted, .. } = collector;
        let stretch = offsets.first().zip(offsets.last()).map(|(first, last)| RewrittenRange {
            first_offset: *first,
            last_offset: *last,
            position: 0,
            bytes: records.len() as u32,
        });
        let carry = Carry { topic: topic.to_owned(), queue_id, from, until, stretch };
        let (bytes, record_count) = (records.len(), offsets.len());
        let part =
            RewritePart { carry, records, record_count, created_position: queue.created, read_at };
        Ok((until > from).then_some(Rewrite { part, until, read_bytes, bytes, deleted }))
    }

    /// Returns the size of a queue's messages that would be rewritten for the first time, from `offset` on and before
    /// the position `below`.
    ///
    /// # Errors
    /// When an index is corrupt and cannot be rebuilt.
    pub fn bytes_to_carry(
        &self,
        (topic, queue_id): (&str, i32),
        offset: i64,
        below: Position,
        accepts: &dyn Fn(i64) -> bool,
    ) -> Result<u64, StoreError> {
        let Some((queue, bounds)) = self.any_queue(topic, queue_id)? else { return Ok(0) };
        let (from, mut bytes) =
            (self.first_offset_to_rewrite(queue, offset.max(bounds.min), Position(0)), 0);
        if from < bounds.max {
            self.shared.extents.scan(queue, from, bounds.max, &mut |at, unit| {
                if unit.position < below && accepts(at) {
                    bytes += u64::from(unit.size);
                }
                unit.position < below
            })?;
        }
        Ok(bytes)
    }

    fn any_queue<'a>(
        &self,
        topic: &'a str,
        queue_id: i32,
    ) -> Result<Option<(QueueKey<'a>, QueueBounds)>, StoreError> {
        match queue_id {
            LIGHT_QUEUE_ID => self.any_light_queue(topic).map(Some),
            _ => self.queue(topic, queue_id),
        }
    }

    /// Returns the first offset of the first rewritten range before `below`, or else the first offset not yet
    /// rewritten.
    fn first_offset_to_rewrite(&self, queue: QueueKey<'_>, offset: i64, below: Position) -> i64 {
        let state = self.shared.state.read();
        let Some(kept) = state.kept_queues().get(queue.topic, queue.queue_id) else {
            return offset;
        };
        let due = kept.ranges_from(offset).find(|stretch| stretch.position < below.0);
        due.map_or(offset.max(kept.rewritten_until()), |stretch| stretch.first_offset)
    }

    /// Collects messages stored before `below`. Returns the offset after the last one, if any, and the bytes read.
    fn gather_in_place(
        &self,
        (queue, bounds): (QueueKey<'_>, QueueBounds),
        offset: i64,
        below: Position,
        collector: &mut RecordCollector<'_>,
    ) -> Result<(Option<i64>, usize), StoreError> {
        if self.shared.extents.unit(queue, offset)?.is_some_and(|unit| unit.position >= below) {
            return Ok((None, 0));
        }
        let limits = FetchLimits::of_pull(usize::MAX, MERGE_THRESHOLD_BYTES);
        let stored =
            self.fetch_within((queue, bounds), offset, limits, Wanted::All, &|_| true)?.records;
        let mut behind = None;
        for (offset, record) in from_offset(&stored, queue, offset) {
            let position = record.physical_offset.cast_unsigned();
            if position >= below.0 || !collector.add(std::iter::once((offset, record)), false) {
                break;
            }
            behind = Some(offset + 1);
        }
        Ok((behind, stored.len()))
    }
}
