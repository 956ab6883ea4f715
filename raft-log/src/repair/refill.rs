//! Fetches missing segments before the start of a log in use.
//!
//! The caller supplies an earlier snapshot and the entries after it. An entry's stored form follows from the entries
//! before it, and the log's first entry has the checksum of them all. So no source is trusted.
//!
//! Invariants:
//! - Segments are written under temporary names, and join the log only after their last entry has proved them.
//! - They are renamed newest first, each durably. So a crash leaves a contiguous log.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft::eraftpb::Entry;

use crate::disk::{Disk, DiskFile as _, Lane};
use crate::entry::{EntryHeader, padding, place, stored_form};
use crate::error::{IoContext as _, LogError};
use crate::files;
use crate::files::index::{IndexHeader, IndexRecord, SealedIndex, SegmentIndex};
use crate::files::segment::Segment;
use crate::files::snapshot::BoundarySnapshot;
use crate::memory::Shared;
use crate::memory::table::TableSegment;
use crate::options::payload_bytes_max;
use crate::read::LogReader;
use crate::types::{Boundary, LogIndex, Position, Term};

/// Why segments were not added before the log's start. The log is unchanged.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RefillError {
    /// The snapshot or the entries belong to another log.
    #[error("its entries do not lead to the start of this log")]
    OtherLog,
    /// The disk failed, or the log's start has moved.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// Segments that are being written before the log's start. Dropping it removes their files.
pub struct Refill<D: Disk> {
    shared: Arc<Shared<D>>,
    /// `None` at position zero, which needs no snapshot.
    snapshot: Option<BoundarySnapshot>,
    /// The end of the entries written so far.
    end: Boundary,
    /// The log's start, which the entries must reach.
    goal: Boundary,
    drafts: Vec<Draft<D>>,
}

/// A segment under its temporary name.
struct Draft<D: Disk> {
    /// `None` once the file has its final name.
    file: Option<D::File>,
    start: u64,
    /// The end of the entry before this segment.
    before: Boundary,
    data_end: u64,
    records: Vec<IndexRecord>,
}

impl<D: Disk> LogReader<D> {
    /// Begins to restore the log from `snapshot` up to its present start; from position zero without one.
    pub fn refill(&self, snapshot: Option<BoundarySnapshot>) -> Refill<D> {
        let end = snapshot.as_ref().map(|it| it.boundary).unwrap_or_default();
        Refill {
            shared: self.shared.clone(),
            snapshot,
            end,
            goal: self.start(),
            drafts: Vec::new(),
        }
    }
}

impl<D: Disk> Refill<D> {
    /// Returns the indexes of the entries that are still missing.
    pub fn wanted(&self) -> RangeInclusive<LogIndex> {
        LogIndex(self.end.index.0 + 1)..=self.goal.index
    }

    /// Writes the next entries in the background.
    ///
    /// # Errors
    /// See [`RefillError`].
    pub async fn add(self, entries: Vec<Entry>) -> Result<Self, RefillError> {
        self.in_background(move |refill| refill.write(&entries)).await
    }

    /// Makes the segments durable, and moves the log's start back to the first of them.
    ///
    /// # Errors
    /// See [`RefillError`].
    pub async fn finish(self) -> Result<(), RefillError> {
        self.in_background(Self::join).await.map(drop)
    }

    async fn in_background(
        mut self,
        work: impl FnOnce(&mut Self) -> Result<(), RefillError> + Send + 'static,
    ) -> Result<Self, RefillError> {
        let disk = self.shared.disk.clone();
        let job = disk.offload(Lane::Prepare, move || {
            let shared = self.shared.clone();
            let outcome = {
                let _background = shared.background();
                self.check_start().and_then(|()| work(&mut self))
            };
            outcome.map(|()| self)
        });
        job.await.unwrap_or(Err(LogError::Closed.into()))
    }

    fn check_start(&self) -> Result<(), RefillError> {
        if self.shared.closed.load(Ordering::Acquire) {
            return Err(LogError::Closed.into());
        }
        self.shared.check_writable()?;
        let table = self.shared.table();
        if table.start.position == self.goal.position {
            Ok(())
        } else {
            Err(table.compacted().into())
        }
    }

    fn write(&mut self, entries: &[Entry]) -> Result<(), RefillError> {
        let segment_bytes = self.shared.segment_bytes;
        for entry in entries {
            let at = place(segment_bytes, self.end.position.0, entry.data.len() as u64);
            let is_first = at.is_multiple_of(segment_bytes);
            let follows = entry.index == self.end.index.0 + 1
                && entry.data.len() <= payload_bytes_max(segment_bytes)
                && at < self.goal.position.0
                && (is_first || !self.drafts.is_empty());
            if !follows {
                return Err(RefillError::OtherLog);
            }
            if is_first {
                self.close_draft(at)?;
                let file =
                    Segment::provide(&self.shared.disk, &self.shared.dir, at, segment_bytes)?;
                let (file, before) = (Some(file), self.end);
                self.drafts.push(Draft {
                    file,
                    start: at,
                    before,
                    data_end: 0,
                    records: Vec::new(),
                });
            }
            let (header, crc) = EntryHeader::of(entry, at, self.end.chain_crc).encode();
            let bytes = stored_form(&header, &entry.data);
            self.write_at(at, &bytes)?;
            let end = at + bytes.len() as u64;
            let draft = self.drafts.last_mut().expect("the first entry began one");
            let offset = u32::try_from(at - draft.start).expect("offsets fit 32 bits");
            draft.records.push(IndexRecord { offset, header_crc: crc, term: entry.term });
            draft.data_end = end - draft.start;
            let (index, term) = (LogIndex(entry.index), Term(entry.term));
            self.end = Boundary { index, term, position: Position(end), chain_crc: crc };
        }
        // One sync of a whole segment would keep the log from preparing its next one for seconds.
        Ok(self.sync()?)
    }

    /// Pads the newest segment, which ends at `to`, and syncs it.
    fn close_draft(&self, to: u64) -> Result<(), LogError> {
        if self.end.position.0 < to {
            self.write_at(self.end.position.0, &padding(self.end, to))?;
        }
        self.sync()
    }

    fn write_at(&self, position: u64, bytes: &[u8]) -> Result<(), LogError> {
        let Some(Draft { file: Some(file), start, .. }) = self.drafts.last() else { return Ok(()) };
        file.write_at(bytes, position - start)
            .during("write a fetched segment in", &self.shared.dir)
    }

    fn sync(&self) -> Result<(), LogError> {
        let Some(Draft { file: Some(file), .. }) = self.drafts.last() else { return Ok(()) };
        file.sync_now().during("sync a fetched segment in", &self.shared.dir)
    }

    fn join(&mut self) -> Result<(), RefillError> {
        let reaches =
            |last: &Draft<D>| last.start + self.shared.segment_bytes == self.goal.position.0;
        if (self.end.index, self.end.chain_crc) != (self.goal.index, self.goal.chain_crc)
            || !self.drafts.last().is_some_and(reaches)
        {
            return Err(RefillError::OtherLog);
        }
        self.close_draft(self.goal.position.0)?;
        let joined = self.place().and_then(|segments| self.publish(segments));
        if joined.is_err() {
            // The next compaction would leave a hole between these files and the log.
            let (disk, dir) = (&self.shared.disk, &self.shared.dir);
            let remove = |it: &Draft<D>| {
                files::remove_durably(disk, dir, &files::segment_path(dir, it.start))
            };
            self.shared.latch(self.drafts.iter().try_for_each(remove))?;
        }
        Ok(joined?)
    }

    /// Gives the files their final names. Returns the segments, oldest first.
    fn place(&mut self) -> Result<Vec<TableSegment<D>>, LogError> {
        let Shared { disk, dir, segment_bytes, snapshots, .. } = &*self.shared;
        self.snapshot.iter().try_for_each(|snapshot| snapshots.put(snapshot))?;
        let mut segments = Vec::new();
        for draft in self.drafts.iter_mut().rev() {
            let header = IndexHeader {
                segment: draft.start,
                base_index: draft.before.index.0 + 1,
                count: draft.records.len() as u64,
                previous_crc: draft.before.chain_crc,
                data_end: u32::try_from(draft.data_end).expect("offsets fit 32 bits"),
            };
            let index = SealedIndex::write(disk, dir, header, &draft.records)?;
            let file = draft.file.take().expect("a segment is placed once");
            segments.push(TableSegment {
                segment: Arc::new(Segment::place(disk, dir, file, draft.start, *segment_bytes)?),
                base_index: header.base_index,
                previous_crc: header.previous_crc,
                previous_end: draft.before.position.0,
                index: SegmentIndex::Sealed(Arc::new(index)),
            });
        }
        segments.reverse();
        Ok(segments)
    }

    fn publish(&mut self, segments: Vec<TableSegment<D>>) -> Result<(), LogError> {
        let mut table = self.shared.table_mut();
        // A compaction changes the table without the background lock.
        if table.start.position != self.goal.position {
            return Err(table.compacted());
        }
        table.segments[0].previous_end = self.end.position.0;
        table.segments.splice(..0, segments);
        table.start = self.drafts[0].before;
        table.assert_invariants();
        self.shared.snapshot_lost.store(false, Ordering::Release);
        self.drafts.clear();
        Ok(())
    }
}

impl<D: Disk> Drop for Refill<D> {
    fn drop(&mut self) {
        if self.drafts.is_empty() {
            return;
        }
        let (shared, drafts) = (self.shared.clone(), std::mem::take(&mut self.drafts));
        let work = self.shared.disk.offload(Lane::Prepare, move || {
            let _background = shared.background();
            // The next open removes what is left.
            for draft in drafts.into_iter().filter(|_| !shared.closed.load(Ordering::Acquire)) {
                let path = files::temporary_path(&files::segment_path(&shared.dir, draft.start));
                let _ = files::remove_if_exists(&shared.disk, &path);
            }
        });
        // Submitted work runs even if its future is dropped.
        drop(work);
    }
}
