//! Recycles the files of removed segments (spare files) for new segments.
//!
//! A sync over blocks that were written before changes no metadata, so it takes less time. And a file that
//! is not freed stalls no sync by discards.
//!
//! Invariants:
//! - A spare file has a temporary name, so it is not part of the log and is removed at startup.
//! - A file is recycled only when nothing in this process reads its old segment.
//! - Spare files never cause a full disk: they are removed before the log reports that it is out of space.

use std::sync::Arc;

use crate::disk::Disk;
use crate::error::{IoContext as _, LogError};
use crate::files;
use crate::files::segment::Segment;
use crate::memory::Shared;
use crate::memory::spares::Spare;
use crate::read::LogReader;

impl<D: Disk> LogReader<D> {
    /// Sets how many files of removed segments are kept for new segments; none in the beginning. Files beyond that
    /// number are removed in the background.
    pub fn set_spare_segments_max(&self, files_max: usize) {
        self.shared.spares.set_files_max(files_max);
        if self.spare_segments() > files_max {
            self.shared.schedule_preparation();
        }
    }

    /// Returns the number of segment files kept for recycling.
    pub fn spare_segments(&self) -> usize {
        self.shared.spares.count()
    }
}

impl<D: Disk> Shared<D> {
    /// Renames a removed segment's file to keep it for recycling. Returns false, changing nothing, if the file is not
    /// needed. The next directory sync makes the rename durable.
    pub(crate) fn keep_as_spare(&self, segment: &Arc<Segment<D>>) -> Result<bool, LogError> {
        if self.spares.count() >= self.spares.files_max() || self.no_space().is_some() {
            return Ok(false);
        }
        let room = self.disk.room_for_reuse(&segment.path).during("measure", &segment.path)?;
        let Some(room) = room else { return Ok(false) };
        let path = files::spare_path(&self.dir, segment.start);
        match self.disk.rename(&segment.path, &path).during("rename", &segment.path) {
            // The rename had to grow the directory. Fall back to removal, which needs no space.
            Err(LogError::NoSpace { .. }) => return Ok(false),
            renamed => renamed?,
        }
        self.spares.push(Spare { path, former: segment.clone(), _room: room });
        Ok(true)
    }

    /// The segment that begins at `start`, in a spare file if there is one; its name is durable on return.
    pub(crate) fn new_segment(&self, start: u64) -> Result<Segment<D>, LogError> {
        let (disk, dir, bytes) = (&self.disk, &self.dir, self.segment_bytes);
        while let Some(Spare { path, former, _room }) = self.spares.take_for(start) {
            drop(former);
            // An operator may have removed the spare file, since it has a temporary name.
            if !files::exists(disk, &path)? {
                continue;
            }
            match Segment::reuse(disk, dir, &path, start, bytes) {
                Err(LogError::NoSpace { .. }) => {
                    files::remove_if_exists(disk, &path)?;
                    files::remove_durably(disk, dir, &files::segment_path(dir, start))?;
                }
                reused => return reused,
            }
        }
        Segment::create(disk, dir, start, bytes)
    }

    /// Removes spare files beyond the limit.
    pub(crate) fn trim_spares(&self) -> Result<(), LogError> {
        self.remove_spares(self.spares.files_max(), D::remove_gradually).map(drop)
    }

    /// Frees all spare files immediately. Returns false if there are none.
    pub(crate) fn release_spares(&self) -> Result<bool, LogError> {
        self.remove_spares(0, D::remove)
    }

    /// Runs `write`. If the disk is full, removes any spare files and retries once.
    pub(crate) fn write_with_spares<T>(
        &self,
        mut write: impl FnMut() -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        match write() {
            Err(LogError::NoSpace { .. }) if self.release_spares()? => write(),
            written => written,
        }
    }

    fn remove_spares(
        &self,
        kept: usize,
        remove: fn(&D, &std::path::Path) -> std::io::Result<()>,
    ) -> Result<bool, LogError> {
        let surplus = self.spares.take_beyond(kept);
        for Spare { path, .. } in &surplus {
            if files::exists(&self.disk, path)? {
                remove(&self.disk, path).during("remove", path)?;
            }
        }
        if !surplus.is_empty() {
            // A file system may release the space only once the removal is durable.
            files::sync_dir(&self.disk, &self.dir)?;
        }
        Ok(!surplus.is_empty())
    }
}
