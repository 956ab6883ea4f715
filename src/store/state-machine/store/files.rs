//! The directory of derived files.
//!
//! Invariant: a file appears under its name only when it is complete. Its tail is not fsynced: a file torn by a power
//! loss fails its checksum, and is rebuilt.

use std::path::{Path, PathBuf};

use bytes::Bytes;
use raft_log::{Disk, DiskFile, DiskMap};

use super::StoreError;

/// A larger file is synced after each part of this size. Otherwise the kernel would write many files back at once,
/// and the log's next sync would wait for all of them.
const PART_BYTES: usize = 256 << 10;

/// A directory of files that are written once.
pub trait DerivedFiles: Send + Sync {
    /// Returns the names of all files.
    ///
    /// # Errors
    /// When the directory cannot be read.
    fn list(&self) -> Result<Vec<String>, StoreError>;

    /// Writes a file under a temporary name, and renames it.
    ///
    /// # Errors
    /// When the disk fails. Then no file appears under `name`.
    fn write(&self, name: &str, content: &[u8]) -> Result<(), StoreError>;

    /// Returns the file's content, mapped where possible.
    ///
    /// # Errors
    /// When it cannot be opened.
    fn open(&self, name: &str) -> Result<Bytes, StoreError>;

    /// Removes a file. Readers keep what they opened.
    ///
    /// # Errors
    /// When the disk fails.
    fn remove(&self, name: &str) -> Result<(), StoreError>;

    /// Makes removals durable. Until then a removed file may return after a loss of power.
    ///
    /// # Errors
    /// When the disk fails.
    fn sync_names(&self) -> Result<(), StoreError> {
        Ok(())
    }
}

/// A directory on a disk.
pub struct DirectoryFiles<D: Disk> {
    disk: D,
    dir: PathBuf,
}

impl<D: Disk> DirectoryFiles<D> {
    /// Uses `dir`, which is created if it does not exist.
    ///
    /// # Errors
    /// When it cannot be created.
    pub fn new(disk: D, dir: &Path) -> Result<DirectoryFiles<D>, StoreError> {
        let files = DirectoryFiles { disk, dir: dir.to_owned() };
        files.disk.create_dir_all(dir).map_err(|error| files.error("", &error))?;
        inject_bug!(PassesOverNotes => return Ok(files));
        raft_log::remove_unreadable_files(&files.disk, dir).map_err(|error| StoreError::File {
            name: dir.display().to_string(),
            message: error.to_string(),
        })?;
        Ok(files)
    }

    fn error(&self, name: &str, error: &std::io::Error) -> StoreError {
        let name = self.dir.join(name).display().to_string();
        StoreError::File { name, message: error.to_string() }
    }

    fn try_write(&self, name: &str, content: &[u8]) -> std::io::Result<()> {
        let temporary = self.dir.join(format!("{name}.tmp"));
        if self.disk.exists(&temporary)? {
            self.disk.remove(&temporary)?;
        }
        let file = self.disk.create(&temporary)?;
        for (offset, part) in (0..).step_by(PART_BYTES).zip(content.chunks(PART_BYTES)) {
            file.write_at(part, offset)?;
            if part.len() == PART_BYTES {
                file.sync_now()?;
            }
        }
        self.disk.rename(&temporary, &self.dir.join(name))
    }
}

impl<D: Disk> DerivedFiles for DirectoryFiles<D> {
    fn list(&self) -> Result<Vec<String>, StoreError> {
        self.disk.list(&self.dir).map_err(|error| self.error("", &error))
    }

    fn write(&self, name: &str, content: &[u8]) -> Result<(), StoreError> {
        self.try_write(name, content).map_err(|error| self.error(name, &error))
    }

    fn open(&self, name: &str) -> Result<Bytes, StoreError> {
        let open = || {
            let file = self.disk.open(&self.dir.join(name))?;
            let bytes = file.len()?;
            if bytes == 0 {
                return Ok(Bytes::new());
            }
            // A complete file is never written to.
            file.map(bytes)?.try_slice(0..bytes)
        };
        open().map_err(|error| self.error(name, &error))
    }

    fn remove(&self, name: &str) -> Result<(), StoreError> {
        self.disk.remove_gradually(&self.dir.join(name)).map_err(|error| self.error(name, &error))
    }

    fn sync_names(&self) -> Result<(), StoreError> {
        self.disk.sync_dir(&self.dir).map_err(|error| self.error("", &error))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use raft_log::fault::SimDisk;

    use super::*;

    #[test]
    fn a_file_written_in_several_chunks_round_trips() {
        let files = DirectoryFiles::new(SimDisk::new(), Path::new("/extents")).unwrap();
        for bytes in [0, PART_BYTES - 1, PART_BYTES, 2 * PART_BYTES + 7] {
            let content: Vec<u8> = (0..=250).cycle().take(bytes).collect();
            files.write("index", &content).unwrap();
            assert!(files.open("index").unwrap() == content, "{bytes} bytes");
        }
    }
}
