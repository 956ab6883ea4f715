//! Truncates the suffix of the log that conflicts with the leader's log.
//!
//! Invariants:
//! - Truncated entries never reappear: they are durably erased before others replace them.
//! - A crash midway leaves a prefix of the old log that reaches at least the truncation point, and nothing that claims
//!   that more was durable. So index files and sync markers are rolled back first, and segments are removed newest
//!   first.
//! - Bytes that a reader still uses are not modified: the segment is replaced by a copy of its prefix instead.
//! - That copy may not fit on a full disk. Then the log ends at the truncation point, but nothing is appended until the
//!   copy is made or the segment has no readers. No other step needs space.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::disk::{Disk, PAGE_BYTES};
use crate::error::LogError;
use crate::files;
use crate::files::index::SegmentIndex;
use crate::files::segment::{Segment, SyncMarker};
use crate::memory::table::TableSegment;
use crate::types::Boundary;
use crate::write::Log;

/// A pending truncation: removed entries whose bytes are still in the log's last segment.
pub(crate) struct PendingTruncation<D: Disk> {
    target: Arc<Segment<D>>,
    /// Position of the first truncated entry.
    from: u64,
    /// End position of the truncated entries (exclusive).
    to: u64,
    /// The sync marker to write to the segment's trailer.
    sync_marker: SyncMarker,
}

/// The suffix that a truncation removed from the segment table.
struct Removed<D: Disk> {
    /// End position of the removed suffix (exclusive).
    end: u64,
    target: Arc<Segment<D>>,
    target_was_sealed: bool,
    segments: Vec<TableSegment<D>>,
}

impl<D: Disk> Log<D> {
    /// Removes the entries from `from_index` on, durably.
    pub(crate) fn truncate(&mut self, from_index: u64) -> Result<(), LogError> {
        assert!(
            from_index > self.hard_state.commit,
            "a committed entry would be replaced: index {from_index}, commit {}",
            self.hard_state.commit
        );
        let shared = self.shared.clone();
        let _background = shared.pause_background();
        let mut persist = shared.persist();
        let keep = shared.table().boundary_at(from_index - 1)?;
        let sync_marker = SyncMarker { position: keep.position.0, index: keep.index.0 };
        persist.epoch += 1;
        self.epoch = persist.epoch;
        persist.durable = persist.durable.min(sync_marker);
        persist.witnessed = persist.durable;
        let durable = persist.durable;
        shared.durable_position.store(durable.position, Ordering::Release);

        let mut prefix = std::mem::take(&mut *shared.unwritten());
        prefix.retain(|piece| piece.position() < keep.position.0);
        let written_to = match persist.writer.write(&prefix, true) {
            // The retained entries stay queued until there is free space.
            Err(error) if shared.is_recoverable(&error) => {
                *shared.unwritten() = prefix;
                persist.writer.forget_from(keep.position.0);
                shared.written_position.load(Ordering::Acquire).min(keep.position.0)
            }
            written => {
                written?;
                persist.writer.forget();
                keep.position.0
            }
        };
        shared.written_position.store(written_to, Ordering::Release);

        let removed = self.unpublish(keep)?;
        self.remove_later_segments(&removed)?;
        self.active = removed.target.clone();
        self.cut = Some(PendingTruncation {
            target: removed.target,
            from: keep.position.0,
            to: removed.end,
            sync_marker: durable,
        });
        tracing::info!(dir = %shared.dir.display(), index = from_index, "log truncated");
        self.erase_truncated()
    }

    /// Erases the bytes of truncated entries, if a full disk postponed that.
    pub(crate) fn finish_truncation(&mut self) -> Result<(), LogError> {
        if self.cut.is_none() {
            return Ok(());
        }
        let shared = self.shared.clone();
        let _background = shared.pause_background();
        let _persist = shared.persist();
        self.erase_truncated()
    }

    /// Ends the table at `keep`, so that no new slice of the suffix can be made.
    fn unpublish(&self, keep: Boundary) -> Result<Removed<D>, LogError> {
        let mut table = self.shared.table_mut();
        let first = table.first_position();
        let nth = usize::try_from((keep.position.0 - first) / table.segment_bytes)
            .expect("the table is in memory");
        let count = (keep.index.0 + 1).saturating_sub(table.segments[nth].base_index);
        let target = &mut table.segments[nth];
        let records = target.index.to_memory(count).ok_or_else(|| {
            LogError::corrupt(&target.segment.path, keep.position.0, "the index is damaged")
        })?;
        let target_was_sealed = target.index.is_sealed();
        target.index = SegmentIndex::Memory(records);
        let target = target.segment.clone();
        let segments = table.segments.split_off(nth + 1);
        let end = std::mem::replace(&mut table.end, keep).position.0;
        table.tail.cut(keep.position.0);
        table.damaged.cut(keep.index.0 + 1);
        self.shared.checksums().cut(keep.position.0);
        table.assert_invariants();
        Ok(Removed { end, target, target_was_sealed, segments })
    }

    /// Removes the segments after the truncation point. All index files are removed first, because one left over would
    /// imply that the next segment was durable.
    fn remove_later_segments(&self, removed: &Removed<D>) -> Result<(), LogError> {
        let (disk, dir) = (&self.shared.disk, &self.shared.dir);
        let sealed = removed.segments.iter().filter(|held| held.index.is_sealed());
        let mut sealed: Vec<u64> = sealed.map(|held| held.segment.start).collect();
        if removed.target_was_sealed {
            sealed.push(removed.target.start);
        }
        for start in &sealed {
            files::remove_if_exists(disk, &files::index_path(dir, *start))?;
        }
        if !sealed.is_empty() {
            files::sync_dir(disk, dir)?;
        }
        if removed.segments.is_empty() {
            return Ok(());
        }
        let mut next = self.shared.next();
        next.start = removed.target.end();
        if let Some(next) = next.segment.take() {
            files::remove_durably(disk, dir, &next.path)?;
        }
        for held in removed.segments.iter().rev() {
            files::remove_durably(disk, dir, &held.segment.path)?;
        }
        Ok(())
    }

    /// Zeroes the bytes after the truncation point, in place if the segment has no readers.
    fn erase_truncated(&mut self) -> Result<(), LogError> {
        let Some(cut) = &self.cut else { return Ok(()) };
        let target = &cut.target;
        let offset = cut.from - target.start;
        if !target.is_being_read() {
            target.lower_sync_marker(cut.sync_marker)?;
            // Nothing was written after the page in which the log ended.
            let end = (cut.to - target.start).next_multiple_of(PAGE_BYTES);
            target.clear(offset..end.min(target.bytes))?;
            target.sync()?;
            self.cut = None;
            return Ok(());
        }
        let (disk, dir) = (&self.shared.disk, &self.shared.dir);
        let copy = Arc::new(target.replace_by_prefix(disk, dir, offset, cut.sync_marker)?);
        let mut table = self.shared.table_mut();
        let last = table.segments.last_mut().expect("the target stays");
        last.segment = copy.clone();
        drop(table);
        for piece in &mut *self.shared.unwritten() {
            if Arc::ptr_eq(&piece.segment, target) {
                piece.segment = copy.clone();
            }
        }
        self.active = copy;
        self.cut = None;
        Ok(())
    }
}
