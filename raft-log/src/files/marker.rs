//! The install marker: a small file that records that a snapshot is replacing the log.
//!
//! Invariant: the marker is the commit point. A crash before it is durable leaves the old log. After that, opening the
//! log first completes the installation. The marker is removed once the new log is complete, and every step until then
//! is idempotent.

use std::path::Path;

use crate::disk::Disk;
use crate::entry::be64;
use crate::error::{IoContext, LogError};
use crate::files::format::Format;
use crate::files::hard_state::{HardStateFile, HardStateValue};
use crate::files::segment::Segment;
use crate::files::snapshot_file::SnapshotFile;
use crate::files::{self, FileKind};

const MAGIC: u32 = 0x524d_514e; // "RMQN"
const VERSION: u16 = 1;
pub(crate) const FORMAT: Format = Format { magic: MAGIC, version: VERSION, checked_bytes: 16 };
const MARKER_BYTES: usize = 20;
const _: () = assert!(MARKER_BYTES == FORMAT.header_bytes());

pub(crate) fn encode_marker(position: u64) -> [u8; MARKER_BYTES] {
    let mut out = [0; MARKER_BYTES];
    out[8..16].copy_from_slice(&position.to_be_bytes());
    FORMAT.seal(&mut out);
    out
}

pub(crate) fn decode_marker(bytes: &[u8]) -> Option<u64> {
    let marker: &[u8; MARKER_BYTES] = bytes.first_chunk()?;
    let sound = bytes.len() == MARKER_BYTES && FORMAT.is_valid(marker);
    sound.then(|| be64(marker, 8))
}

/// Replaces the log with an empty one that starts after the snapshot at `position`. Calls `create` for the new segment
/// once the old ones are removed.
pub(crate) fn complete_install<D: Disk>(
    disk: &D,
    dir: &Path,
    position: u64,
    hard_state: &mut HardStateFile<D::File>,
    create: impl FnOnce() -> Result<Segment<D>, LogError>,
) -> Result<Segment<D>, LogError> {
    // The callers have verified the snapshot.
    let boundary = SnapshotFile::open(disk, dir, position)?.boundary();
    for name in disk.list(dir).during("list", dir)? {
        let goes = match FileKind::of(&name) {
            FileKind::Segment(_) | FileKind::Index(_) => true,
            FileKind::Snapshot(other) => other != position,
            FileKind::Temporary | FileKind::Other => false,
        };
        if goes {
            let path = dir.join(name);
            disk.remove(&path).during("remove", &path)?;
        }
    }
    // The removals must be durable before a file name is reused.
    files::sync_dir(disk, dir)?;
    let segment = create()?;
    let old = hard_state.durable();
    let mut value = HardStateValue { commit: boundary.index.0, ..old };
    if boundary.term.0 > old.term {
        value = HardStateValue { term: boundary.term.0, vote: 0, ..value };
    }
    hard_state.store(value, true)?;
    files::remove_durably(disk, dir, &dir.join(files::INSTALL))?;
    Ok(segment)
}
