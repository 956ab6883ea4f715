//! A log whose segments lie in several directories.
//!
//! The *first* directory holds every other file. [`SpreadDisk`] shows the segments of the further directories as its
//! files too, so nothing else in this crate knows of them. Where a segment lies is a member's own affair.
//!
//! Invariant: a segment in a further directory has a marker in the first one from before its first entry is written
//! until it is about to be removed. So a missing disk is never taken for a log that begins later or ends earlier.

mod attach;
mod records;
mod spread;
mod upkeep;

use std::path::{Path, PathBuf};

pub use self::spread::SpreadDisk;

/// Tells how full the disk of a directory is, in percent.
pub type DiskGauge = Box<dyn Fn(&Path) -> u8 + Send + Sync>;

/// The directories of one log.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Directories {
    /// Holds all files but the segments that lie elsewhere.
    pub first: PathBuf,
    /// These get new segments. The first directory may be among them, and gets the segments if none of them can.
    pub writable: Vec<PathBuf>,
    /// Their segments are read, and removed by retention.
    pub read_only: Vec<PathBuf>,
}

impl Directories {
    /// A directory that is in both lists is read-only.
    pub fn new(first: PathBuf, mut writable: Vec<PathBuf>, read_only: Vec<PathBuf>) -> Directories {
        writable.retain(|dir| !read_only.contains(dir));
        Directories { first, writable, read_only }
    }

    /// All but the first, each once.
    pub fn further(&self) -> Vec<PathBuf> {
        let mut further = [&self.writable[..], &self.read_only[..]].concat();
        further.sort();
        further.dedup();
        further.retain(|dir| *dir != self.first);
        further
    }
}
