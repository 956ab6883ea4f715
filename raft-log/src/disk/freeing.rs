//! Gives the blocks of removed files back to the file system, a few at a time.
//!
//! A file system frees all blocks of a file when the file is closed for the last time. If it also discards them, every
//! sync on the device waits meanwhile: about half a second for a segment of 1 GiB.
//!
//! Invariant: a file is truncated only if it has no links left, and nothing else in this process has it open or mapped.
//! So a crash at any step has the same result as an ordinary removal.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// Bytes freed per step. One step delays a concurrent fsync by about a millisecond.
const STEP_BYTES: u64 = 2 << 20;
const PAUSE_MAX: Duration = Duration::from_millis(16);
/// Target time to free the whole backlog. Pauses shrink to meet it, so freeing keeps up with a fast writer.
const BACKLOG_TIME: Duration = Duration::from_secs(30);

/// An unlinked file that is still open.
#[derive(Clone)]
struct Removed {
    file: Arc<File>,
    device: u64,
    bytes: u64,
}

/// Locks the queue of files to free. A thread works on the first file while the queue is not empty.
fn backlog() -> MutexGuard<'static, VecDeque<Removed>> {
    static BACKLOG: Mutex<VecDeque<Removed>> = Mutex::new(VecDeque::new());
    BACKLOG.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Locks the total size of files kept for recycling, by device.
fn spare_bytes() -> MutexGuard<'static, BTreeMap<u64, u64>> {
    static SPARE_BYTES: Mutex<BTreeMap<u64, u64>> = Mutex::new(BTreeMap::new());
    SPARE_BYTES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The disk space of a file kept for recycling. [`bytes_being_freed`] counts it until this guard is dropped. The
/// default value counts nothing.
#[derive(Debug, Default)]
pub struct SpareRoom {
    device: u64,
    bytes: u64,
}

impl SpareRoom {
    /// Accounts for the file's space. Returns `None` if the file has another hard link, for example from a backup.
    pub(super) fn of(path: &Path) -> io::Result<Option<SpareRoom>> {
        let metadata = path.metadata()?;
        let (device, bytes) = (metadata.dev(), metadata.len());
        Ok((metadata.nlink() == 1).then(|| {
            *spare_bytes().entry(device).or_default() += bytes;
            SpareRoom { device, bytes }
        }))
    }
}

impl Drop for SpareRoom {
    fn drop(&mut self) {
        if let Some(bytes) = spare_bytes().get_mut(&self.device) {
            *bytes -= self.bytes;
        }
    }
}

/// Returns the bytes on the directory's file system that this process has removed but not yet freed, or keeps for
/// recycling. A caller that removes files to reach a free space target must count these bytes as free.
pub fn bytes_being_freed(directory: &Path) -> u64 {
    let Ok(device) = directory.metadata().map(|directory| directory.dev()) else { return 0 };
    let spare_bytes = spare_bytes().get(&device).copied().unwrap_or(0);
    spare_bytes + backlog_bytes(device)
}

fn backlog_bytes(device: u64) -> u64 {
    backlog().iter().filter(|removed| removed.device == device).map(|removed| removed.bytes).sum()
}

/// Queues the last descriptor of a removed file for gradual freeing, or closes it immediately if `files_max` files are
/// already queued.
pub(super) fn close_gradually(file: File, files_max: usize) {
    let Ok(metadata) = file.metadata() else { return };
    // A backup may have a hard link to the file.
    if metadata.nlink() > 0 {
        return;
    }
    let mut backlog = backlog();
    let start = || thread::Builder::new().name("log-free".to_owned()).spawn(free_backlog).is_ok();
    if backlog.len() < files_max && (!backlog.is_empty() || start()) {
        let (device, bytes) = (metadata.dev(), metadata.len());
        backlog.push_back(Removed { file: Arc::new(file), device, bytes });
    }
}

fn free_backlog() {
    let mut next = backlog().front().cloned();
    while let Some(Removed { file, device, bytes }) = next {
        let left_bytes = bytes.saturating_sub(STEP_BYTES);
        // After an error, closing the file frees the rest.
        let is_done = file.set_len(left_bytes).is_err() || left_bytes == 0;
        let space = rustix::fs::fstatvfs(&file);
        let free_bytes = space.map_or(0, |space| space.f_bavail.saturating_mul(space.f_frsize));
        thread::park_timeout(pause(backlog_bytes(device), free_bytes));
        let mut backlog = backlog();
        if is_done {
            backlog.pop_front();
        } else if let Some(first) = backlog.front_mut() {
            first.bytes = left_bytes;
        }
        next = backlog.front().cloned();
    }
}

/// Returns the pause after a step: zero if the disk is short of free space.
fn pause(backlog_bytes: u64, free_bytes: u64) -> Duration {
    if free_bytes < backlog_bytes {
        return Duration::ZERO;
    }
    let steps = u32::try_from(backlog_bytes / STEP_BYTES).unwrap_or(u32::MAX);
    PAUSE_MAX.min(BACKLOG_TIME / steps.max(1))
}

#[cfg(test)]
mod tests {
    use std::fs::OpenOptions;

    use super::*;
    use crate::disk::{Disk as _, DiskFile as _, DiskMap as _, RealDisk, RealFile};

    const FILE_BYTES: u64 = 3 * STEP_BYTES;

    /// Creates a file that ends with "end", and a second descriptor that `RealDisk` does not track.
    fn watched_file(path: &Path) -> (RealFile, File) {
        let file = RealDisk::new().create(path).unwrap();
        file.write_at(b"end", FILE_BYTES - 3).unwrap();
        (file, OpenOptions::new().read(true).open(path).unwrap())
    }

    /// Waits for the backlog by freeing one more file, since files are freed in order.
    fn await_backlog(dir: &Path) {
        let (file, watched) = watched_file(&dir.join("last"));
        drop(file);
        RealDisk::new().remove_gradually(&dir.join("last")).unwrap();
        let is_freed = |_| {
            thread::park_timeout(PAUSE_MAX);
            watched.metadata().unwrap().len() == 0
        };
        assert!((0..2_000).any(is_freed));
    }

    #[test]
    fn a_deleted_files_disk_space_is_freed_only_after_its_last_reader_is_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let (disk, path) = (RealDisk::new(), dir.path().join("segment"));
        let (file, watched) = watched_file(&path);
        let map = disk.open(&path).unwrap().map(FILE_BYTES).unwrap();
        let slice = map.slice(FILE_BYTES - 3..FILE_BYTES);
        disk.remove_gradually(&path).unwrap();
        assert!(!path.exists());
        drop((file, map));
        await_backlog(dir.path());
        assert_eq!(&slice[..], b"end");
        drop(slice);
        await_backlog(dir.path());
        assert_eq!(watched.metadata().unwrap().len(), 0);
    }

    #[test]
    fn gradual_deletion_does_not_truncate_a_hard_linked_file() {
        let dir = tempfile::tempdir().unwrap();
        let [path, backup] = ["segment", "backup"].map(|name| dir.path().join(name));
        drop(watched_file(&path));
        std::fs::hard_link(&path, &backup).unwrap();
        RealDisk::new().remove_gradually(&path).unwrap();
        await_backlog(dir.path());
        assert_eq!(backup.metadata().unwrap().len(), FILE_BYTES);
    }

    #[test]
    fn file_deletion_pauses_less_with_a_large_backlog_and_not_at_all_on_a_full_disk() {
        assert_eq!(pause(1 << 30, 100 << 30), PAUSE_MAX);
        assert_eq!(pause(30_000 * STEP_BYTES, 100 << 30), Duration::from_millis(1));
        assert_eq!(pause(1 << 30, 1 << 20), Duration::ZERO);
    }
}
