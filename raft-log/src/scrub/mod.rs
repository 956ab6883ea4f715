//! Scrubbing: finds and repairs corrupt entries while the log is in use.
//!
//! The index of an open log is known to be intact. It holds every entry's header checksum, which covers every byte of
//! the entry, so the Raft index alone identifies a corrupt entry. An unreadable page corrupts every entry that overlaps
//! it.

mod fork;
pub(crate) mod mend;
mod noted;
mod snapshot;

use std::future::Future;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::disk::{Disk, Lane};
use crate::error::LogError;
use crate::files::pages;
use crate::files::segment::Segment;
use crate::memory::Shared;
use crate::memory::suspect::ExpectedEntry;
use crate::memory::table::TableSegment;
use crate::read::LogReader;
use crate::types::{LogIndex, Position};

/// An entry that failed verification.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamagedEntry {
    /// The entry's Raft index.
    pub index: LogIndex,
    /// The entry's position.
    pub position: Position,
    /// The segment file that holds the entry.
    pub file: PathBuf,
}

/// The progress of a scrub step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Scrubbed {
    /// The next entry to scrub.
    pub next: LogIndex,
    /// Bytes that were read.
    pub bytes: u64,
}

/// Entries of one segment to be checked, one after the other.
type ScrubBatch<D> = (Arc<Segment<D>>, Vec<ExpectedEntry>);

impl<D: Disk> TableSegment<D> {
    /// Selects entries in `from..=to` to verify: at least one, up to about `limit_bytes`, and only those already
    /// written to the file.
    fn suspects(
        &self,
        from: u64,
        to: u64,
        limit_bytes: u64,
        (data_end, written_to): (u64, u64),
    ) -> Result<ScrubBatch<D>, LogError> {
        let mut suspects: Vec<ExpectedEntry> = Vec::new();
        let last = self.base_index + self.index.count() - 1;
        for index in from..=to.min(last) {
            let suspect = self.suspect(index, data_end).ok_or_else(|| {
                let reason = format!("the segment's index file is damaged at entry {index}");
                LogError::corrupt(&self.segment.path, self.segment.start, reason)
            })?;
            let first = suspects.first().map_or(suspect.offset, |first| first.offset);
            let enough = !suspects.is_empty() && suspect.end - first > limit_bytes;
            if enough || self.segment.start + suspect.end > written_to {
                break;
            }
            suspects.push(suspect);
        }
        Ok((self.segment.clone(), suspects))
    }
}

impl<D: Disk> Shared<D> {
    pub(crate) fn scrub_now(
        &self,
        from: u64,
        to: u64,
        limit_bytes: u64,
    ) -> Result<Scrubbed, LogError> {
        // The lock excludes truncation, compaction and snapshot installation.
        let _background = self.background();
        if self.closed.load(Ordering::Acquire) {
            return Err(LogError::Closed);
        }
        let (from, start) = {
            let table = self.table();
            let from = from.max(table.start.index.0 + 1);
            (from, table.segment_start_of(from))
        };
        let written_to = self.written_position.load(Ordering::Acquire);
        let suspects = start.and_then(|start| {
            self.with_segment(start, |held, data_end| {
                held.suspects(from, to, limit_bytes, (data_end, written_to))
            })
        });
        let (segment, suspects) = match suspects.transpose()? {
            Some((segment, suspects)) if !suspects.is_empty() => (segment, suspects),
            _ => return Ok(Scrubbed { next: LogIndex(to.max(from) + 1), bytes: 0 }),
        };
        let (first, last) = (suspects[0].offset, suspects[suspects.len() - 1].end);
        let bytes = pages::read(&segment, first, last);
        for suspect in &suspects {
            let verdict = match &bytes {
                Ok(bytes) => {
                    suspect.judge(&bytes[(suspect.offset - first) as usize..][..suspect.bytes()])
                }
                // Finds out which of the entries cannot be read.
                Err(_) => match pages::read(&segment, suspect.offset, suspect.end) {
                    Ok(bytes) => suspect.judge(&bytes),
                    Err(error) => Err(error.to_string()),
                },
            };
            if let Err(reason) = verdict {
                self.note_damage(segment.start + suspect.offset, &reason);
            }
        }
        let next = LogIndex(from + suspects.len() as u64);
        Ok(Scrubbed { next, bytes: last - first })
    }
}

impl<D: Disk> LogReader<D> {
    /// Checks that the log still accepts writes, including repairs.
    ///
    /// # Errors
    /// The failed write or sync after which it accepts none.
    pub fn check_writable(&self) -> Result<(), LogError> {
        self.shared.check_writable()
    }

    /// Sets the callback for detected corruption. The log's owner sets it once, at startup.
    pub fn on_damage(&self, tell: impl Fn() + Send + Sync + 'static) {
        // Only the first callback is kept.
        let _ = self.shared.on_damage.set(Box::new(tell));
    }

    /// How often an entry was found damaged since the log was opened.
    pub fn damages(&self) -> u64 {
        self.shared.damages.load(Ordering::Acquire)
    }

    /// The entries that are known to be damaged.
    pub fn damaged(&self) -> Vec<DamagedEntry> {
        self.damaged_that(|_| true)
    }

    /// Returns the corrupt entries that have not been fetched from a peer yet. Fetched ones are held in memory until
    /// these arrive.
    pub fn missing(&self) -> Vec<DamagedEntry> {
        self.damaged_that(|is_held| !is_held)
    }

    fn damaged_that(&self, counts: impl Fn(bool) -> bool) -> Vec<DamagedEntry> {
        let table = self.shared.table();
        let entry = |(position, index, _)| DamagedEntry {
            index: LogIndex(index),
            position: Position(position),
            file: table
                .segment_at(position)
                .map(|held| held.segment.path.clone())
                .unwrap_or_default(),
        };
        table.damaged.iter().filter(|(_, _, is_held)| counts(*is_held)).map(entry).collect()
    }

    /// Returns the last index in the full, durable segments, or the index before the log's start if there are none.
    pub fn sealed_to(&self) -> LogIndex {
        let table = self.shared.table();
        let durable = self.shared.durable_position.load(Ordering::Acquire);
        let mut full = table.segments.iter().rev().skip(1);
        let last = full.find(|held| held.segment.end() <= durable);
        LogIndex(last.map_or(table.start.index.0, |held| held.base_index + held.index.count() - 1))
    }

    /// Verifies entries in `from..=to`: at least one, up to about `limit_bytes`. Entries that fail are marked corrupt.
    /// Reads in the background and bypasses the cache.
    ///
    /// # Errors
    /// When the index of the entries cannot be read.
    pub fn scrub(
        &self,
        from: LogIndex,
        to: LogIndex,
        limit_bytes: u64,
    ) -> impl Future<Output = Result<Scrubbed, LogError>> + Send + 'static {
        let shared = self.shared.clone();
        let work = self
            .shared
            .disk
            .offload(Lane::Prepare, move || shared.scrub_now(from.0, to.0, limit_bytes));
        async move { work.await.unwrap_or(Err(LogError::Closed)) }
    }
}
