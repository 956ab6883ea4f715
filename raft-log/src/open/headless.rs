//! A log that begins at a snapshot which cannot be read.
//!
//! The log's entries are there, but the state that they are applied to is gone. No raft node runs on such a log.
//! Another member may have the snapshot: see `repair`.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use raft::eraftpb::ConfState;

use crate::disk::{Disk, DiskFile, read_or_lost};
use crate::entry::{EntryHeader, EntryKind, HEADER};
use crate::error::{IoContext, LogError};
use crate::files;
use crate::files::snapshot_store::SnapshotStore;
use crate::options::LogOptions;
use crate::types::{LogIndex, Position};

/// A log that begins at a snapshot which cannot be read.
pub struct HeadlessLog<D: Disk> {
    pub(crate) disk: D,
    pub(crate) dir: PathBuf,
    pub(crate) options: LogOptions,
    pub(crate) lock: Arc<D::Lock>,
    pub(crate) position: Position,
    /// Index and previous checksum of the first entry, if that can be read.
    pub(crate) first: Option<(LogIndex, u32)>,
}

impl<D: Disk> HeadlessLog<D> {
    /// The log in `dir`, whose snapshot at `position` cannot be read.
    pub(crate) fn new(
        disk: &D,
        dir: &Path,
        options: &LogOptions,
        lock: Arc<D::Lock>,
        position: Position,
    ) -> Result<Self, LogError> {
        let first =
            first_entry(disk, dir, position)?.map(|it| (LogIndex(it.index), it.previous_crc));
        let (disk, dir, options) = (disk.clone(), dir.to_path_buf(), options.clone());
        Ok(Self { disk, dir, options, lock, position, first })
    }

    /// Returns the position of the missing snapshot.
    pub fn position(&self) -> Position {
        self.position
    }

    /// Returns the missing snapshot as an error, for a caller that cannot repair it.
    pub fn error(&self) -> LogError {
        LogError::corrupt(
            &files::snapshot_path(&self.dir, self.position.0),
            self.position.0,
            "the snapshot at the log's start is missing or damaged",
        )
    }

    /// The snapshots that can be read, for peers that lack one.
    pub fn snapshots(&self) -> SnapshotStore<D> {
        SnapshotStore::new(self.disk.clone(), self.dir.clone(), ConfState::default())
    }
}

/// Returns the header of the first entry in the segment at `position`.
pub(super) fn first_entry<D: Disk>(
    disk: &D,
    dir: &Path,
    position: Position,
) -> Result<Option<EntryHeader>, LogError> {
    let path = files::segment_path(dir, position.0);
    if !files::exists(disk, &path)? {
        return Ok(None);
    }
    let file = disk.open(&path).during("open", &path)?;
    let mut bytes = [0; HEADER];
    if file.len().during("measure", &path)? < HEADER as u64
        || !read_or_lost(&file, &mut bytes, 0).during("read", &path)?
    {
        return Ok(None);
    }
    let header = EntryHeader::decode(&bytes).ok().map(|(header, _)| header);
    Ok(header.filter(|header| header.position == position.0 && header.kind != EntryKind::Padding))
}
