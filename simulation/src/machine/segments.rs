//! Finds the segments of a log that may lie in several directories.

use std::path::{Path, PathBuf};

use raft_log::fault::SimDisk;
use raft_log::{Disk as _, Log, LogError, LogOptions, Opened, SpreadDisk};

/// A member's additional disks. They are mounted under its store's root.
pub const DISKS: [&str; 2] = ["disk1", "disk2"];

/// Returns the additional directories of the log whose first directory is `/MEMBER/GROUP/dledger-MEMBER`.
pub fn further(first: &Path) -> [PathBuf; 2] {
    let part = |at| first.iter().nth(at).unwrap_or_default().display();
    DISKS.map(|disk| first.with_file_name(disk).join(format!("dledger-{}-{}", part(2), part(1))))
}

/// The file of the segment that begins at a position.
pub fn path(disk: &SimDisk, first: &Path, start: u64) -> PathBuf {
    let name = format!("{start:020}");
    let mut elsewhere = further(first).into_iter().map(|dir| dir.join(&name));
    elsewhere.find(|path| disk.durable(path, 0..0, |_| ()).is_some()).unwrap_or(first.join(&name))
}

/// Parses a segment's start position from the name of its file or of its `.elsewhere` placeholder.
pub fn start_of(name: &str) -> Option<u64> {
    name.trim_end_matches(".elsewhere").parse().ok()
}

/// Returns whether any segment of the log is in an additional directory.
pub fn is_spread(disk: &SimDisk, first: &Path) -> bool {
    let mut names = further(first).into_iter().flat_map(|dir| disk.list(&dir).unwrap_or_default());
    names.any(|name| start_of(&name).is_some())
}

/// Opens the log on a copy of a disk's durable content, because opening a log writes to the disk.
///
/// # Errors
/// When the log does not open.
pub fn examine(
    disk: &SimDisk,
    first: &Path,
    options: LogOptions,
) -> Result<Opened<SpreadDisk<SimDisk>>, LogError> {
    Log::examine(SpreadDisk::to_read(disk.medium(), first)?, first, options)
}
