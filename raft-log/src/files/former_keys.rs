//! The file with the keys that encrypted older entries, each wrapped by a later key. The log only keeps the bytes.
//!
//! Invariant: after a crash the file has its old or its new content.

use std::path::{Path, PathBuf};

use crate::disk::Disk;
use crate::error::{IoContext as _, LogError};
use crate::files;

/// The retired-keys file in a log's directory. Its methods do blocking I/O.
#[derive(Clone)]
pub struct FormerKeysFile<D: Disk> {
    disk: D,
    dir: PathBuf,
}

impl<D: Disk> FormerKeysFile<D> {
    /// Returns a handle to the retired-keys file in `dir`.
    pub fn new(disk: D, dir: &Path) -> Self {
        Self { disk, dir: dir.to_owned() }
    }

    /// The content; empty if the file is missing or unreadable. Each wrapped key has a tag, which its reader checks.
    ///
    /// # Errors
    /// When disk I/O fails.
    pub fn load(&self) -> Result<Vec<u8>, LogError> {
        let path = self.dir.join(files::FORMER_KEYS);
        match files::exists(&self.disk, &path)? {
            true => Ok(files::read_if_readable(&self.disk, &path)?.unwrap_or_default()),
            false => Ok(Vec::new()),
        }
    }

    /// Replaces the content; durable on return. The caller holds the log's lock.
    ///
    /// # Errors
    /// When disk I/O fails.
    pub fn store(&self, wrapped: &[u8]) -> Result<(), LogError> {
        let (disk, dir) = (&self.disk, &self.dir);
        disk.create_dir_all(dir).during("create", dir)?;
        files::reserve::with_reserve(disk, dir, || {
            files::replace_with(disk, dir, &dir.join(files::FORMER_KEYS), &[wrapped]).map(drop)
        })
    }
}
