//! Reading the log from any thread: its end from memory, the rest from files. Whole entries are read into buffers
//! (`stretch`). Parts of entries are copied from the mapped files (`checked`).
//!
//! Invariants:
//! - Every byte read from a file is verified.
//! - Only published bytes are read. A reader registers with the segment while the table is locked, so a truncation sees
//!   every reader before it decides how to remove bytes.
//! - Files are read only for written data that has left the tail cache.
//! - The table lock is never held during disk I/O, because the task that owns the Raft node needs it.

mod checked;
pub(crate) mod fetch;
mod read_ahead;
mod segment_cursor;

use std::sync::Arc;

use crate::disk::Disk;
use crate::entry::{EntryDamage, StoredEntry};
use crate::error::LogError;
use crate::memory::Shared;
use crate::memory::tail::TailEntry;
use crate::read::segment_cursor::{SegmentCursor, damaged};
use crate::types::{Boundary, LogIndex, Position};

/// Minimum read size that triggers read-ahead. Smaller reads are treated as point lookups.
const SEQUENTIAL_READ_BYTES_MIN: usize = 4 << 10;

/// Reads the log from any thread. Entries are visible as soon as they are appended, durable or not. A caller that needs
/// only committed entries must limit the range itself.
pub struct LogReader<D: Disk> {
    pub(crate) shared: Arc<Shared<D>>,
}

impl<D: Disk> Clone for LogReader<D> {
    fn clone(&self) -> Self {
        Self { shared: self.shared.clone() }
    }
}

impl<D: Disk> LogReader<D> {
    pub(crate) fn new(shared: Arc<Shared<D>>) -> Self {
        Self { shared }
    }

    /// Hints that the caller will read about `bytes` bytes at `position` and continue sequentially. Returns false if
    /// they are in memory or not in the log.
    pub fn will_read(&self, position: Position, bytes: usize) -> bool {
        self.shared.will_read(position.0, bytes as u64)
    }

    /// Verified entries from the one whose header is at `position` on (or, when nothing but padding
    /// is left there, from the next segment on): at least one if there is any, then as many as
    /// `limit_bytes` of payload allow. Empty at the tail. Blocks on the disk.
    ///
    /// # Errors
    /// `Corrupt` when an entry fails verification, `Compacted` when `position` was compacted away.
    pub fn entries_from(
        &self,
        position: Position,
        limit_bytes: usize,
    ) -> Result<Vec<StoredEntry>, LogError> {
        self.shared
            .noting_damage(self.walk(position, LogIndex(u64::MAX), limit_bytes, &|_, _| Ok(true)))
    }

    /// Entries `first..=last`, each checked against the log's index: at least one, then as many as `limit_bytes` of
    /// payload allow. Blocks on the disk.
    ///
    /// # Errors
    /// `Corrupt` when an entry fails verification, `Compacted` or `Unavailable` when entry `first` is not in the log.
    pub fn entries_between(
        &self,
        first: LogIndex,
        last: LogIndex,
        limit_bytes: usize,
    ) -> Result<Vec<StoredEntry>, LogError> {
        let position = Position(self.shared.locate(first.0)?.position);
        let known = |index: u64, crc: u32| Ok(self.shared.locate(index)?.record.header_crc == crc);
        self.shared.noting_damage(self.walk(position, last, limit_bytes, &known))
    }

    /// Entries `first..=last` if memory holds them all.
    pub fn in_memory(&self, first: LogIndex, last: LogIndex) -> Option<Vec<StoredEntry>> {
        let table = self.shared.table();
        let count = usize::try_from((last.0 + 1).checked_sub(first.0)?).ok()?;
        let held = first.0 >= table.tail.first_index() && last <= table.end.index;
        let entries = || table.tail.starting_at_index(first.0).take(count);
        held.then(|| entries().map(TailEntry::stored).collect())
    }

    /// Reads entries from `position` up to index `last`, and no further. `is_known` checks that a header checksum is
    /// the expected one for its index.
    fn walk(
        &self,
        position: Position,
        last: LogIndex,
        limit_bytes: usize,
        is_known: &dyn Fn(u64, u32) -> Result<bool, LogError>,
    ) -> Result<Vec<StoredEntry>, LogError> {
        let mut entries: Vec<StoredEntry> = Vec::new();
        let (mut left, mut at) = (limit_bytes, position.0);
        let is_last = |entry: &StoredEntry| entry.index >= last;
        while !entries.last().is_some_and(is_last) {
            if limit_bytes >= SEQUENTIAL_READ_BYTES_MIN {
                self.shared.will_read(at, limit_bytes as u64);
            }
            let stretch = {
                let table = self.shared.table();
                at = table.skip_padding(at);
                if at < table.first_position() {
                    return Err(table.compacted());
                }
                if at >= table.tail.first_position() {
                    for held in table.tail.starting_at(at) {
                        let is_full = held.payload.len() > left && !entries.is_empty();
                        if is_full || held.index > last.0 {
                            break;
                        }
                        left = left.saturating_sub(held.payload.len());
                        entries.push(held.stored());
                    }
                    return Ok(entries);
                }
                SegmentCursor::of(&table, at)?
            };
            let Some(mut stretch) = stretch else { return Ok(entries) };
            while !entries.last().is_some_and(is_last)
                && let Some((header, crc)) = stretch.peek(left as u64)?
            {
                let payload_bytes = header.payload_bytes as usize;
                if payload_bytes > left && !entries.is_empty() {
                    return Ok(entries);
                }
                let follows = entries.last().is_none_or(|last| last.index.0 + 1 == header.index);
                if !follows || !is_known(header.index, crc)? {
                    return Err(damaged(&stretch.segment, header.position, EntryDamage::Chain));
                }
                left = left.saturating_sub(payload_bytes);
                entries.push(stretch.take(&header)?);
            }
            // Continue after this range, with padding, cached entries or the next segment.
            at = stretch.position;
        }
        Ok(entries)
    }

    /// Returns the position of entry `index`. Blocks on the disk if its index record is not in memory.
    pub fn position_of(&self, index: LogIndex) -> Option<Position> {
        self.shared.locate(index.0).ok().map(|located| Position(located.position))
    }

    /// Returns the header checksum of entry `index`, which covers the whole log up to it. `None` unless the log holds
    /// that entry or starts right after it.
    pub fn chain_crc_at(&self, index: LogIndex) -> Option<u32> {
        match self.start() {
            start if start.index == index => Some(start.chain_crc),
            _ => self.shared.locate(index.0).ok().map(|located| located.record.header_crc),
        }
    }

    /// The log's first position.
    pub fn first_position(&self) -> Position {
        self.shared.table().start.position
    }

    /// Index of the log's first entry; one more than the last index when the log is empty.
    pub fn first_index(&self) -> LogIndex {
        LogIndex(self.shared.table().start.index.0 + 1)
    }

    /// Index of the last entry.
    pub fn last_index(&self) -> LogIndex {
        self.shared.table().end.index
    }

    /// Where the log ends.
    pub fn tail(&self) -> Position {
        self.shared.table().end.position
    }

    /// The first position of the segment that `position` lies in.
    pub fn segment_start(&self, position: Position) -> Position {
        Position(position.0 - position.0 % self.shared.segment_bytes)
    }

    /// The boundary right before the entry at `position`, when that entry is the first of a segment:
    /// the moment at which the state's snapshot may be saved, after the entry before was applied.
    ///
    /// # Errors
    /// `Corrupt` when the index is damaged.
    pub fn boundary_before(&self, position: Position) -> Result<Option<Boundary>, LogError> {
        self.shared.table().boundary_before(position.0)
    }

    /// The boundary at the log's start.
    pub fn start(&self) -> Boundary {
        self.shared.table().start
    }
}
