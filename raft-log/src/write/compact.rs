//! Dropping the log's oldest segments.
//!
//! Invariants:
//! - Segments are removed oldest first, each durably before the next, so the rest is always contiguous and starts at a
//!   snapshot.
//! - Everything written before a compaction is durable before a segment is removed.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::disk::{Disk, Lane};
use crate::error::{IoContext as _, LogError};
use crate::files::segment::Segment;
use crate::files::{self, SpaceUrgency};
use crate::memory::Shared;
use crate::types::{Boundary, Position};
use crate::write::Log;

impl<D: Disk> Log<D> {
    /// Advances the log's start to the newest snapshot at or below `position`, and removes earlier segments in the
    /// background. Returns the new first position. Blocks on the disk.
    ///
    /// # Errors
    /// Disk errors, which are fatal. Errors of the background removal are reported by the next write.
    pub fn compact_to(&mut self, position: Position) -> Result<Position, LogError> {
        self.shared.check_writable()?;
        let limit = position.min(Position(self.active.start));
        if limit > self.first_position()
            && let Some(boundary) = self.snapshots.boundary_at_or_below(limit)?
        {
            return self.begin_at(boundary);
        }
        Ok(self.first_position())
    }

    /// [`Log::compact_to`] for a boundary that is known to have a snapshot (see
    /// [`crate::SnapshotStore::boundary_at_or_below`]). Does nothing if the log begins there or later. Never waits
    /// for the disk.
    ///
    /// # Errors
    /// All errors are fatal. Errors of the background removal are reported by the next write.
    pub fn begin_at(&mut self, boundary: Boundary) -> Result<Position, LogError> {
        self.shared.check_writable()?;
        if boundary.position > self.first_position() && boundary.position.0 <= self.active.start {
            let shared = self.shared.clone();
            let removed = shared.latch(self.compact(boundary))?;
            self.remove(removed, boundary.position);
        }
        Ok(self.first_position())
    }

    /// Advances the log's start to its next snapshot, and removes earlier segments. Returns false if there is no such
    /// snapshot. Blocks on the disk.
    pub(crate) fn drop_oldest_segments(&mut self) -> Result<bool, LogError> {
        let first = self.first_position();
        let inside = |at: &Position| (first.0 + 1..=self.active.start).contains(&at.0);
        let Some(next) = self.snapshots.positions()?.into_iter().find(inside) else {
            return Ok(false);
        };
        let boundary = self.snapshots.boundary_at_or_below(next)?;
        let Some(boundary) = boundary.filter(|boundary| boundary.position > first) else {
            return Ok(false);
        };
        let shared = self.shared.clone();
        let removed = shared.latch(self.compact(boundary))?;
        tracing::warn!(
            dir = %shared.dir.display(), position = %boundary.position,
            "the disk is full: removing the log's oldest segments to make space for a snapshot"
        );
        shared.latch(shared.release_spares())?;
        shared.latch(remove_oldest_first(&shared, removed, SpaceUrgency::WantedNow))?;
        shared.latch(self.snapshots.remove_below(boundary.position, SpaceUrgency::WantedNow))?;
        Ok(true)
    }

    /// Takes the segments before a boundary out of the table.
    fn compact(&self, boundary: Boundary) -> Result<Vec<Arc<Segment<D>>>, LogError> {
        let position = boundary.position;
        let mut table = self.shared.table_mut();
        if table.boundary_before(position.0)? != Some(boundary) {
            return Err(LogError::corrupt(
                &files::snapshot_path(&self.shared.dir, position.0),
                position.0,
                "the snapshot's boundary does not match this log".to_owned(),
            ));
        }
        let keep = table.segments.partition_point(|held| held.segment.start < position.0);
        table.start = boundary;
        table.damaged.compact(position.0);
        self.shared.snapshot_lost.store(false, Ordering::Release);
        let removed = table.segments.drain(..keep).map(|held| held.segment).collect();
        table.assert_invariants();
        Ok(removed)
    }

    /// Removes compacted segments in the background. A busy disk takes seconds to free a large file and sync its
    /// directory, which would stall acknowledgements.
    fn remove(&self, segments: Vec<Arc<Segment<D>>>, position: Position) {
        let shared = self.shared.clone();
        let snapshots = self.snapshots.clone();
        let work = self.shared.disk.offload(Lane::Prepare, move || {
            let removed = remove_oldest_first(&shared, segments, SpaceUrgency::NotAwaited)
                .and_then(|all| {
                    let _background = shared.background();
                    // Segments that are left still need their snapshot. Once the log is closed, the directory may be
                    // opened again, and the new log reads every snapshot that it has listed.
                    if !all || shared.closed.load(Ordering::Acquire) {
                        return Ok(());
                    }
                    snapshots.remove_below(position, SpaceUrgency::NotAwaited)
                });
            // The next write reports the error.
            let _ = shared.latch(removed);
        });
        // Submitted work runs even if its future is dropped.
        drop(work);
    }
}

/// Removes segments one by one, each durably before the next. Returns false if the log was closed first; the rest is
/// found on reopening and removed by the next compaction.
fn remove_oldest_first<D: Disk>(
    shared: &Shared<D>,
    segments: Vec<Arc<Segment<D>>>,
    room: SpaceUrgency,
) -> Result<bool, LogError> {
    let (disk, dir) = (&shared.disk, &shared.dir);
    assert!(segments.is_sorted_by_key(|it| it.start), "what remains is contiguous");
    sync_written(shared)?;
    for segment in segments {
        let _background = shared.background();
        if shared.closed.load(Ordering::Acquire) {
            return Ok(false);
        }
        let path = &segment.path;
        if files::exists(disk, path)? {
            match room {
                SpaceUrgency::WantedNow => disk.remove(path).during("remove", path)?,
                SpaceUrgency::NotAwaited if shared.keep_as_spare(&segment)? => {}
                SpaceUrgency::NotAwaited => disk.remove_gradually(path).during("remove", path)?,
            }
            files::sync_dir(disk, dir)?;
        }
        files::remove_durably(disk, dir, &files::index_path(dir, segment.start))?;
        // Drop the segment here, because its file stays open as long as it is referenced.
        tracing::debug!(file = %segment.path.display(), "segment removed");
    }
    Ok(true)
}

/// Syncs entries that are written and not durable. They may hold the decision to compact, and copies of what is about
/// to be removed: a power loss must not take the copies after the originals are gone.
fn sync_written<D: Disk>(shared: &Shared<D>) -> Result<(), LogError> {
    let mut persist = shared.persist();
    if shared.closed.load(Ordering::Acquire) {
        return Ok(());
    }
    // A sync that has failed earlier may have dropped the entries.
    shared.check_writable()?;
    // Latch under the lock, so that no later batch reports these entries as durable.
    shared.latch(persist.writer.write(&[], true))
}
