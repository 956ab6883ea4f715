//! Maintains the reserve file, and reports whether the disk has free space.
//!
//! A writer that finds the disk full releases the reserve (see [`reserve`](crate::files::reserve)) and retries. From
//! then on the log reports that it is out of space ([`Log::check_space`](crate::Log::check_space)).
//!
//! Invariant: the out-of-space state clears only when space is allocated ahead of the tail and the reserve is fully
//! restored.

use std::sync::atomic::Ordering;

use crate::disk::{Disk, DiskFile};
use crate::error::{IoContext, LogError};
use crate::files;
use crate::files::reserve::with_reserve;
use crate::memory::Shared;

/// Allocation step for the reserve file. The work can be interrupted between steps.
const STEP_BYTES: u64 = 1 << 20;

impl<D: Disk> Shared<D> {
    /// Like [`with_reserve`], but also marks the log as out of space if the disk is full.
    pub(crate) fn write_with_reserve<T>(
        &self,
        mut write: impl FnMut() -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        with_reserve(&self.disk, &self.dir, || {
            self.write_with_spares(&mut write).inspect_err(|error| {
                if let LogError::NoSpace { .. } = error {
                    self.reserved.store(false, Ordering::Relaxed);
                    self.report_no_space(error);
                }
            })
        })
    }

    /// Returns whether the error is recoverable: a full disk, in a log that keeps a reserve.
    pub(crate) fn is_recoverable(&self, error: &LogError) -> bool {
        let keeps_room = self.reserve_bytes.load(Ordering::Relaxed) > 0;
        keeps_room && matches!(error, LogError::NoSpace { .. })
    }

    pub(crate) fn report_no_space(&self, error: &LogError) {
        if self.no_space().replace(error.clone()).is_none() {
            tracing::warn!(dir = %self.dir.display(), %error, "no space ahead of the log's tail");
        }
    }

    /// Creates the reserve file if it is missing, unless interrupted.
    pub(crate) fn keep_reserve(&self) -> Result<(), LogError> {
        let bytes = self.reserve_bytes.load(Ordering::Relaxed);
        let path = self.dir.join(files::RESERVE);
        if bytes == 0 {
            return Ok(());
        }
        if files::exists(&self.disk, &path)? {
            self.reserved.store(true, Ordering::Relaxed);
            return Ok(());
        }
        self.reserved.store(false, Ordering::Relaxed);
        let temporary = files::temporary_path(&path);
        files::remove_if_exists(&self.disk, &temporary)?;
        let file = self.disk.create(&temporary).during("create", &temporary)?;
        let filled = self.fill_reserve(&file, bytes).during("write", &temporary);
        drop(file);
        if let Ok(true) = filled {
            self.disk.rename(&temporary, &path).during("rename into place", &path)?;
            self.reserved.store(true, Ordering::Relaxed);
            return Ok(());
        }
        // Free the partly allocated space for other writes.
        files::remove_if_exists(&self.disk, &temporary)?;
        filled.map(drop)
    }

    /// Allocates the reserve file. Returns false if interrupted.
    fn fill_reserve(&self, file: &D::File, bytes: u64) -> std::io::Result<bool> {
        let mut at = 0;
        while at < bytes {
            if self.interrupt.load(Ordering::Relaxed) || self.closed.load(Ordering::Relaxed) {
                return Ok(false);
            }
            let end = bytes.min(at + STEP_BYTES);
            file.allocate(at..end)?;
            at = end;
        }
        // Some file systems report a full disk only on fsync.
        file.sync_now()?;
        Ok(true)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::path::Path;
    use std::sync::atomic::AtomicBool;
    use std::thread;

    use bytes::Bytes;
    use raft::eraftpb::Entry;

    use super::*;
    use crate::disk::fault::SimDisk;
    use crate::options::{LogOptions, SEGMENT_BYTES_MIN};
    use crate::write::Log;

    const ROUNDS: usize = 300;
    const ENTRIES: u64 = 5;
    const ENTRY_BYTES: usize = 4_000;

    fn append(log: &mut Log<SimDisk>) -> Result<(), LogError> {
        let index = log.last_index().0 + 1;
        let data = Bytes::from(vec![7; ENTRY_BYTES]);
        log.append(&[Entry { index, term: 1, data, ..Entry::default() }])?;
        log.begin_sync().wait()
    }

    #[test]
    fn a_free_space_probe_does_not_starve_concurrent_appends_of_space() {
        for round in 0..ROUNDS {
            let disk = SimDisk::new();
            let mut options = LogOptions::new("cluster", "group", "n0", vec![1]);
            options.segment_bytes = 4 * SEGMENT_BYTES_MIN;
            options.prepare_ahead_bytes = SEGMENT_BYTES_MIN / 4;
            let mut log = Log::open(disk.clone(), Path::new("/log"), options).unwrap();
            let room_bytes = (ENTRIES + 2) * 2 * ENTRY_BYTES as u64;
            log.set_reserve_bytes(2 * room_bytes);
            log.give_up_reserve().unwrap();
            disk.set_capacity_bytes(Some(0));
            while append(&mut log).is_ok() {}
            disk.set_capacity_bytes(Some(room_bytes));
            let (shared, is_over) = (log.shared.clone(), AtomicBool::new(false));
            thread::scope(|scope| {
                scope.spawn(|| {
                    while !is_over.load(Ordering::Relaxed) {
                        shared.look_for_space();
                    }
                });
                let written = (0..ENTRIES).try_for_each(|_| append(&mut log));
                is_over.store(true, Ordering::Relaxed);
                written.unwrap_or_else(|error| panic!("round {round}: {error}"));
            });
            assert!(log.check_space().is_err(), "there is no room for the reserve");
        }
    }
}
