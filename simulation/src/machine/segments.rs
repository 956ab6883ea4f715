//! Finds the segments of a log that may lie in several directories.

use std::path::{Path, PathBuf};

use raft_log::fault::SimDisk;
use raft_log::{Disk as _, Log, LogError, LogOptions, Opened, SpreadDisk};

/// The further disks of a member. They are mounted below its store's root.
pub const DISKS: [&str; 2] = ["disk1", "disk2"];

/// The further directories of the log whose first directory is `/MEMBER/GROUP/dledger-MEMBER`.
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

/// Where the segment begins that a file in the first directory is, or stands for.
pub fn start_of(name: &str) -> Option<u64> {
    name.trim_end_matches(".elsewhere").parse().ok()
}

/// Whether a segment of the log lies in a further directory.
pub fn is_spread(disk: &SimDisk, first: &Path) -> bool {
    let mut names = further(first).into_iter().flat_map(|dir| disk.list(&dir).unwrap_or_default());
    names.any(|name| start_of(&name).is_some())
}

/// Opens the log on a copy of what a disk holds durably, because opening writes.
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
