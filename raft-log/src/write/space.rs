//! Free space queries and reserve settings for the log's owner.

use std::sync::atomic::Ordering;

use crate::disk::Disk;
use crate::error::LogError;
use crate::files::reserve::release_reserve;
use crate::read::LogReader;
use crate::types::Position;
use crate::write::Log;

impl<D: Disk> LogReader<D> {
    /// Whether the disk has room ahead of the log's end: see [`Log::check_space`].
    pub fn has_space(&self) -> bool {
        self.shared.no_space().is_none()
    }
}

impl<D: Disk> Log<D> {
    /// Checks for free space ahead of the tail. Call before accepting new work. In-flight entries still fit into the
    /// preallocated space.
    ///
    /// # Errors
    /// `NoSpace` while the disk is full.
    pub fn check_space(&self) -> Result<(), LogError> {
        match &*self.shared.no_space() {
            Some(error) => Err(error.clone()),
            None => Ok(()),
        }
    }

    /// Rechecks a full disk for free space in the background. Call periodically: once [`Log::check_space`] fails,
    /// nothing else detects freed space or a later disk failure.
    ///
    /// # Errors
    /// The failure after which the log accepts no write, if there was one.
    pub fn look_for_space(&self) -> Result<(), LogError> {
        self.shared.check_writable()?;
        self.shared.look_for_space();
        Ok(())
    }

    /// Sets the space reserved for essential writes on a full disk. It is allocated in the background.
    pub fn set_reserve_bytes(&self, bytes: u64) {
        self.shared.reserve_bytes.store(bytes, Ordering::Relaxed);
        self.shared.schedule_preparation();
    }

    /// Releases the reserved space for another essential write. Returns false if there is no reserve.
    ///
    /// # Errors
    /// When disk I/O fails.
    pub fn give_up_reserve(&self) -> Result<bool, LogError> {
        release_reserve(&self.shared.disk, &self.shared.dir)
    }

    /// Returns whether the reserved disk space is still held.
    pub fn has_reserve(&self) -> bool {
        self.shared.reserved.load(Ordering::Relaxed)
    }

    /// Returns whether a segment is available for an entry with `payload_bytes`, even on a full disk. Never blocks.
    pub fn has_segment_for(&self, payload_bytes: usize) -> bool {
        let end = self.end_of(self.place(self.tail(), payload_bytes), payload_bytes);
        end <= Position(self.active.end())
            || self.shared.no_space().is_none()
            || self.shared.next.try_lock().is_ok_and(|next| next.segment.is_some())
    }
}
