//! Lists the files of a log's directory by kind.

use std::collections::BTreeSet;
use std::path::Path;

use crate::disk::Disk;
use crate::error::{IoContext, LogError};
use crate::files::FileKind;

/// The positions of a directory's segments, index files and snapshots.
#[derive(Default)]
pub(super) struct Inventory {
    pub(super) segments: BTreeSet<u64>,
    pub(super) indexes: BTreeSet<u64>,
    pub(super) snapshots: BTreeSet<u64>,
}

impl Inventory {
    /// Lists the directory, and removes temporary files left by an earlier process.
    pub(super) fn of<D: Disk>(disk: &D, dir: &Path) -> Result<Self, LogError> {
        let mut inventory = Self::default();
        for name in disk.list(dir).during("list", dir)? {
            match FileKind::of(&name) {
                FileKind::Segment(start) => drop(inventory.segments.insert(start)),
                FileKind::Index(start) => drop(inventory.indexes.insert(start)),
                FileKind::Snapshot(position) => drop(inventory.snapshots.insert(position)),
                FileKind::Temporary => {
                    let path = dir.join(name);
                    disk.remove(&path).during("remove", &path)?;
                }
                FileKind::Other => {}
            }
        }
        Ok(inventory)
    }
}
