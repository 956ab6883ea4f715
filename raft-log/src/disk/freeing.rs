//! Gives the blocks of removed files back to the file system, a few at a time.
//!
//! A file system frees all blocks of a file when the file is closed for the last time. If it also discards them, every
//! sync on the device waits meanwhile: about half a second for a segment of 1 GiB.
//!
//! Invariant: a file is shortened only if it has no name left, and nothing else in this process has it open or mapped.
//! So a crash at any step leaves what an ordinary removal leaves.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

/// One step delays a sync by about a millisecond.
const STEP_BYTES: u64 = 2 << 20;
const PAUSE_MAX: Duration = Duration::from_millis(16);
/// Pauses get shorter when all that waits would take longer than this. So freeing keeps up with a fast writer.
const BACKLOG_TIME: Duration = Duration::from_secs(30);

/// A file without a name.
#[derive(Clone)]
struct Removed {
    file: Arc<File>,
    device: u64,
    bytes: u64,
}

/// The files to free. A thread runs as long as there are any, and works on the first.
fn backlog() -> MutexGuard<'static, VecDeque<Removed>> {
    static BACKLOG: Mutex<VecDeque<Removed>> = Mutex::new(VecDeque::new());
    BACKLOG.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The bytes of files that wait to be used again, by device.
fn spare_bytes() -> MutexGuard<'static, BTreeMap<u64, u64>> {
    static SPARE_BYTES: Mutex<BTreeMap<u64, u64>> = Mutex::new(BTreeMap::new());
    SPARE_BYTES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The room of a file that waits to be used again. [`bytes_being_freed`] counts it until this is dropped. The default
/// counts nothing.
#[derive(Debug, Default)]
pub struct SpareRoom {
    device: u64,
    bytes: u64,
}

impl SpareRoom {
    /// None if the file has another name too: a backup may have a hard link to it.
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

/// How much this process has removed and not freed yet, or keeps to use it again, on the file system of a directory.
/// Whoever removes files until a disk has room must count these bytes as free.
pub fn bytes_being_freed(directory: &Path) -> u64 {
    let Ok(device) = directory.metadata().map(|directory| directory.dev()) else { return 0 };
    let spare_bytes = spare_bytes().get(&device).copied().unwrap_or(0);
    spare_bytes + backlog_bytes(device)
}

fn backlog_bytes(device: u64) -> u64 {
    backlog().iter().filter(|removed| removed.device == device).map(|removed| removed.bytes).sum()
}

/// Closes the last descriptor of a removed file: at once if `files_max` files wait already.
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

/// The pause after a step. There is none on a disk that needs the room.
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

    /// A file that ends with "end", and a descriptor of it that the disk does not know.
    fn watched_file(path: &Path) -> (RealFile, File) {
        let file = RealDisk::new().create(path).unwrap();
        file.write_at(b"end", FILE_BYTES - 3).unwrap();
        (file, OpenOptions::new().read(true).open(path).unwrap())
    }

    /// Files are freed in order. So all earlier ones are done when one more is.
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
    fn a_file_is_freed_after_its_last_reader() {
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
    fn a_hard_link_keeps_the_whole_file() {
        let dir = tempfile::tempdir().unwrap();
        let [path, backup] = ["segment", "backup"].map(|name| dir.path().join(name));
        drop(watched_file(&path));
        std::fs::hard_link(&path, &backup).unwrap();
        RealDisk::new().remove_gradually(&path).unwrap();
        await_backlog(dir.path());
        assert_eq!(backup.metadata().unwrap().len(), FILE_BYTES);
    }

    #[test]
    fn pauses_shrink_with_the_backlog_and_end_on_a_full_disk() {
        assert_eq!(pause(1 << 30, 100 << 30), PAUSE_MAX);
        assert_eq!(pause(30_000 * STEP_BYTES, 100 << 30), Duration::from_millis(1));
        assert_eq!(pause(1 << 30, 1 << 20), Duration::ZERO);
    }
}
