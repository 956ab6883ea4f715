//! Repairs a log by advancing its start to a peer's log start, when no member still has the missing entries.
//!
//! The local log continues after the corruption. All members' snapshots at a boundary are identical, and the next entry
//! stores the chain checksum of the whole preceding log. If the local entry there matches the snapshot's checksum, the
//! snapshot covers everything that is dropped. Later entries were acknowledged and are kept. The result equals a
//! compaction, so term, vote and recovery state are unchanged.
//!
//! Invariants:
//! - The snapshot is durable before the first file is removed, and is the log's first snapshot from then on. Segments
//!   are removed oldest first, each durably. So a crash leaves the corrupt log, or a compaction that recovery finishes.
//! - Evidence of durability is removed only with the entries that it covers, or if the intact entry after the boundary
//!   proves the same.

use bytes::Bytes;

use crate::disk::Disk;
use crate::error::{IoContext, LogError};
use crate::files::snapshot::BoundarySnapshot;
use crate::files::{self, FileKind};
use crate::open::Opened;
use crate::open::damage::{DamagedLog, read_entry};
use crate::types::{LogIndex, Position};

impl<D: Disk> DamagedLog<D> {
    /// Returns the position of entry `first` if the log can start there, that is, if the entry is intact and first in
    /// its segment.
    ///
    /// # Errors
    /// When disk I/O fails.
    pub fn start_at(&self, first: LogIndex) -> Result<Option<Position>, LogError> {
        Ok(self.at_segment_start(first)?.map(|(position, _)| position))
    }

    /// Returns the position and previous-header checksum of entry `first`, if the log can start there.
    fn at_segment_start(&self, first: LogIndex) -> Result<Option<(Position, u32)>, LogError> {
        let found = self.survey.headers.get(&first.0).filter(|found| found.offset == 0);
        let Some(found) = found else { return Ok(None) };
        let entry = read_entry(&found.segment, found.offset)?.ok();
        Ok(entry.map(|(entry, header)| (entry.position, header.previous_crc)))
    }

    /// Reads a snapshot that a peer gave, and checks that this log can begin there.
    ///
    /// # Errors
    /// `BadSnapshot` when this log cannot begin there. Errors of the disk.
    pub fn check_start(&self, encoded: Bytes) -> Result<BoundarySnapshot, LogError> {
        let snapshot = BoundarySnapshot::decode(encoded)?;
        let boundary = snapshot.boundary;
        let behind = self.at_segment_start(LogIndex(boundary.index.0 + 1))?;
        if behind != Some((boundary.position, boundary.chain_crc)) {
            let reason =
                format!("the local entry after index {} does not chain to it", boundary.index);
            return Err(LogError::BadSnapshot(reason));
        }
        Ok(snapshot)
    }

    /// Advances the log's start to a snapshot returned by [`DamagedLog::check_start`], and reopens the log. Later
    /// corruption may remain.
    ///
    /// # Errors
    /// All errors are fatal.
    pub fn begin_at(&self, snapshot: &BoundarySnapshot) -> Result<Opened<D>, LogError> {
        let (disk, dir) = (&self.disk, &self.dir);
        let position = snapshot.boundary.position;
        tracing::warn!(
            dir = %dir.display(), %position, reason = self.damage.reason,
            "advancing the log's start to a peer's snapshot: no member has the earlier entries"
        );
        let snapshots = self.snapshots();
        snapshots.put(snapshot)?;
        // Otherwise recovery would finish the compaction at an older snapshot, inside the corrupt range.
        snapshots.remove_below(position, files::SpaceUrgency::WantedNow)?;
        for name in disk.list(dir).during("list", dir)? {
            if let FileKind::Segment(start) = FileKind::of(&name)
                && start < position.0
            {
                files::remove_durably(disk, dir, &files::segment_path(dir, start))?;
                files::remove_durably(disk, dir, &files::index_path(dir, start))?;
            }
        }
        self.open_again()
    }
}
