//! A log whose segments lie in several directories.
//!
//! The primary (*first*) directory holds all files other than segments. [`SpreadDisk`] makes the segments of the
//! additional (*further*) directories appear in it too, so the rest of this crate sees a single directory. Segment
//! placement is local to each member.
//!
//! Invariant: a segment in an additional directory has a marker file in the primary directory from before its first
//! write until just before its removal. So a missing disk is never mistaken for a shorter log.

mod attach;
mod records;
mod spread;
mod upkeep;

use std::path::{Path, PathBuf};

pub use self::spread::SpreadDisk;

/// Returns the usage of a directory's disk, in percent.
pub type DiskGauge = Box<dyn Fn(&Path) -> u8 + Send + Sync>;

/// The directories of one log.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Directories {
    /// The primary directory. Holds all files except the segments placed in other directories.
    pub first: PathBuf,
    /// Directories that receive new segments. May include the primary directory, which is also the fallback if none is
    /// usable.
    pub writable: Vec<PathBuf>,
    /// Directories that receive no new segments. Existing segments are still read, and removed by retention.
    pub read_only: Vec<PathBuf>,
}

impl Directories {
    /// A directory that is in both lists is read-only.
    pub fn new(first: PathBuf, mut writable: Vec<PathBuf>, read_only: Vec<PathBuf>) -> Directories {
        writable.retain(|dir| !read_only.contains(dir));
        Directories { first, writable, read_only }
    }

    /// Returns all directories except the primary one, without duplicates.
    pub fn further(&self) -> Vec<PathBuf> {
        let mut further = [&self.writable[..], &self.read_only[..]].concat();
        further.sort();
        further.dedup();
        further.retain(|dir| *dir != self.first);
        further
    }
}
