//! Keeping the files of removed segments, and using them again for new ones.
//!
//! A sync over blocks that were written before changes no metadata, so it takes about half the time. And a file that
//! is not freed stalls no sync by discards.
//!
//! Invariants:
//! - A spare file has a temporary name. So it is no part of the log, and every start removes it.
//! - A file is used again only when nothing in this process reads its old segment.
//! - Spare files never make a disk full: they are given up before the log says that it has no room.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::disk::{Disk, SpareRoom};
use crate::error::{IoContext as _, LogError};
use crate::files;
use crate::files::segment::Segment;
use crate::memory::Shared;
use crate::read::LogReader;

/// The spare files of a log.
pub(crate) struct Spares<D: Disk> {
    files_max: AtomicUsize,
    /// The oldest first. No other lock is taken while this one is held.
    files: Mutex<VecDeque<Spare<D>>>,
}

struct Spare<D: Disk> {
    path: PathBuf,
    /// What the file was. Readers that began before the removal still hold it.
    former: Arc<Segment<D>>,
    _room: SpareRoom,
}

impl<D: Disk> Spares<D> {
    pub(crate) fn none() -> Self {
        Self { files_max: AtomicUsize::new(0), files: Mutex::default() }
    }

    fn files(&self) -> MutexGuard<'_, VecDeque<Spare<D>>> {
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take_unread(&self) -> Option<Spare<D>> {
        let mut files = self.files();
        let is_unread = |spare: &Spare<D>| {
            Arc::strong_count(&spare.former) == 1 && !spare.former.is_being_read()
        };
        let nth = files.iter().position(is_unread)?;
        files.remove(nth)
    }
}

impl<D: Disk> LogReader<D> {
    /// Sets how many files of removed segments are kept for new segments; none in the beginning. Files beyond that
    /// number are removed in the background.
    pub fn set_spare_segments_max(&self, files_max: usize) {
        let spares = &self.shared.spares;
        spares.files_max.store(files_max, Ordering::Relaxed);
        let has_too_many = spares.files().len() > files_max;
        if has_too_many {
            self.shared.hand_in_preparation();
        }
    }

    /// How many files of removed segments wait to be used again.
    pub fn spare_segments(&self) -> usize {
        self.shared.spares.files().len()
    }
}

impl<D: Disk> Shared<D> {
    /// Takes a removed segment's name away, and keeps its file. False, and nothing is changed, if the file is not
    /// wanted. The next sync of the directory makes it durable.
    pub(crate) fn keep_as_spare(&self, segment: &Arc<Segment<D>>) -> Result<bool, LogError> {
        let has_place = self.spares.files().len() < self.spares.files_max.load(Ordering::Relaxed);
        if !has_place || self.no_space().is_some() {
            return Ok(false);
        }
        let room = self.disk.room_for_reuse(&segment.path).during("measure", &segment.path)?;
        let Some(room) = room else { return Ok(false) };
        let path = files::spare_path(&self.dir, segment.start);
        match self.disk.rename(&segment.path, &path).during("rename", &segment.path) {
            // The directory had to grow. A removal needs no room.
            Err(LogError::NoSpace { .. }) => return Ok(false),
            renamed => renamed?,
        }
        self.spares.files().push_back(Spare { path, former: segment.clone(), _room: room });
        Ok(true)
    }

    /// The segment that begins at `start`, in a spare file if there is one; its name is durable on return.
    pub(crate) fn new_segment(&self, start: u64) -> Result<Segment<D>, LogError> {
        let (disk, dir, bytes) = (&self.disk, &self.dir, self.segment_bytes);
        while let Some(Spare { path, former, _room }) = self.spares.take_unread() {
            assert!(former.start < start, "old entries must not have the positions of new ones");
            drop(former);
            // An operator may have removed it: it is a temporary file.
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

    /// Removes the spare files that are too many.
    pub(crate) fn trim_spares(&self) -> Result<(), LogError> {
        let files_max = self.spares.files_max.load(Ordering::Relaxed);
        self.remove_spares(files_max, D::remove_gradually).map(drop)
    }

    /// Frees the room of all spare files at once. False if there are none.
    pub(crate) fn give_up_spares(&self) -> Result<bool, LogError> {
        self.remove_spares(0, D::remove)
    }

    fn remove_spares(
        &self,
        kept: usize,
        remove: fn(&D, &std::path::Path) -> std::io::Result<()>,
    ) -> Result<bool, LogError> {
        let surplus: Vec<_> = {
            let mut files = self.spares.files();
            let count = files.len().saturating_sub(kept);
            files.drain(..count).collect()
        };
        for Spare { path, .. } in &surplus {
            if files::exists(&self.disk, path)? {
                remove(&self.disk, path).during("remove", path)?;
            }
        }
        if !surplus.is_empty() {
            // A file system may give the room back only when the removal is durable.
            files::sync_dir(&self.disk, &self.dir)?;
        }
        Ok(!surplus.is_empty())
    }
}
