//! Files of removed segments that are kept for recycling (spare files).
//!
//! Invariant: no other lock is taken while that of the list is held.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use super::held;
use crate::disk::{Disk, SpareRoom};
use crate::files::segment::Segment;

/// The spare files of a log.
pub(crate) struct Spares<D: Disk> {
    files_max: AtomicUsize,
    /// The spare files, oldest first.
    files: Mutex<VecDeque<Spare<D>>>,
}

/// The file of a removed segment.
pub(crate) struct Spare<D: Disk> {
    pub(crate) path: PathBuf,
    /// The segment that the file held. Readers that started before its removal may still reference it.
    pub(crate) former: Arc<Segment<D>>,
    pub(crate) _room: SpareRoom,
}

impl<D: Disk> Spares<D> {
    pub(crate) fn none() -> Self {
        Self { files_max: AtomicUsize::new(0), files: Mutex::default() }
    }

    pub(crate) fn count(&self) -> usize {
        held(&self.files).len()
    }

    pub(crate) fn files_max(&self) -> usize {
        self.files_max.load(Ordering::Relaxed)
    }

    pub(crate) fn set_files_max(&self, files_max: usize) {
        self.files_max.store(files_max, Ordering::Relaxed);
    }

    pub(crate) fn push(&self, spare: Spare<D>) {
        held(&self.files).push_back(spare);
    }

    /// Takes a spare file that has no readers and held positions before `start`.
    pub(crate) fn take_for(&self, start: u64) -> Option<Spare<D>> {
        let fits = |Spare { former, .. }: &Spare<D>| {
            former.start < start && Arc::strong_count(former) == 1 && !former.is_being_read()
        };
        let mut files = held(&self.files);
        let nth = files.iter().position(fits)?;
        files.remove(nth)
    }

    /// Takes all spare files except the newest `kept`.
    pub(crate) fn take_beyond(&self, kept: usize) -> Vec<Spare<D>> {
        let mut files = held(&self.files);
        let count = files.len().saturating_sub(kept);
        files.drain(..count).collect()
    }
}
