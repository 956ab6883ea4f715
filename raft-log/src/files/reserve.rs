//! The reserve: a file that holds room on the disk for what must be written even when the disk is full.
//!
//! Accepted entries, their segment, snapshots and the recovery state cannot wait for space to be freed: on a full disk,
//! the log needs them to drop its oldest segments. A writer that finds the disk full removes the reserve file and
//! retries.

use std::path::Path;

use crate::disk::Disk;
use crate::error::LogError;
use crate::files;

/// Removes the reserve file durably, since a file system may hold its blocks until then. Returns false if there is
/// none.
pub(crate) fn release_reserve<D: Disk>(disk: &D, dir: &Path) -> Result<bool, LogError> {
    let there = files::remove_if_exists(disk, &dir.join(files::RESERVE))?;
    if there {
        files::sync_dir(disk, dir)?;
        tracing::debug!(dir = %dir.display(), "reserved disk space released");
    }
    Ok(there)
}

/// Runs an essential write. If the disk is full, removes the reserve file and retries.
pub(crate) fn with_reserve<D: Disk, T>(
    disk: &D,
    dir: &Path,
    mut write: impl FnMut() -> Result<T, LogError>,
) -> Result<T, LogError> {
    match write() {
        Err(LogError::NoSpace { .. }) if release_reserve(disk, dir)? => write(),
        written => written,
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::disk::fault::SimDisk;

    #[test]
    fn two_threads_can_delete_the_disk_space_reserve_file_concurrently() {
        let (disk, dir) = (SimDisk::new(), Path::new("/"));
        let race = || {
            for _ in 0..20_000 {
                // The other thread may already have created the file.
                drop(disk.create(&dir.join(files::RESERVE)));
                release_reserve(&disk, dir).unwrap();
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(race);
            race();
        });
    }
}
