//! Refusing a directory that a newer program wrote.
//!
//! Invariant: a directory with files in a newer format is rejected before anything is modified. If they were treated as
//! corrupt, the votes would count as lost and the snapshots would be removed.

use std::path::Path;

use crate::disk::{Disk, DiskFile, read_or_lost};
use crate::error::{IoContext, LogError};
use crate::files::format::Format;
use crate::files::segment::{SYNC_MARKER_OFFSETS, TRAILER_BYTES};
use crate::files::{
    self, FileKind, hard_state, high_water, history, identity, marker, members, recovery_state,
    sealed_text, segment, snapshot, unsynced,
};

/// Rejects a directory that a newer release wrote. Entry versions are checked later, when entries are read.
pub(crate) fn check<D: Disk>(disk: &D, dir: &Path) -> Result<(), LogError> {
    for name in disk.list(dir).during("list", dir)? {
        let path = dir.join(&name);
        let newer = match FileKind::of(&name) {
            FileKind::Segment(_) => in_trailer(disk, &path)?,
            FileKind::Snapshot(_) => in_header(disk, &path, &snapshot::FORMAT, &[0])?,
            // Index files are rebuilt from the entries.
            FileKind::Index(_) | FileKind::Temporary => None,
            FileKind::Other => in_named(disk, &path, &name)?,
        };
        if let Some(version) = newer {
            return Err(LogError::NewerFormat { file: path, version });
        }
    }
    Ok(())
}

fn in_named<D: Disk>(disk: &D, path: &Path, name: &str) -> Result<Option<u32>, LogError> {
    let title = match name {
        files::HARD_STATE => {
            return in_header(disk, path, &hard_state::FORMAT, &hard_state::SLOT_OFFSETS);
        }
        files::INSTALL => return in_header(disk, path, &marker::FORMAT, &[0]),
        files::HISTORY => history::TITLE,
        files::IDENTITY => identity::TITLE,
        files::MEMBERS => members::TITLE,
        files::RECOVERY_STATE => recovery_state::TITLE,
        files::UNSYNCED => unsynced::TITLE,
        _ => return Ok(None),
    };
    let content = files::read_if_readable(disk, path)?.unwrap_or_default();
    Ok(std::str::from_utf8(&content).ok().and_then(|text| sealed_text::newer(title, text)))
}

fn in_trailer<D: Disk>(disk: &D, path: &Path) -> Result<Option<u32>, LogError> {
    let file = disk.open(path).during("open", path)?;
    let bytes = file.len().during("measure", path)?;
    let Some(trailer) = bytes.checked_sub(TRAILER_BYTES) else { return Ok(None) };
    let witnesses = SYNC_MARKER_OFFSETS.map(|offset| trailer + offset);
    let mark = newest(&file, path, &high_water::FORMAT, [trailer + high_water::OFFSET])?;
    Ok(mark.max(newest(&file, path, &segment::FORMAT, witnesses)?))
}

fn in_header<D: Disk>(
    disk: &D,
    path: &Path,
    format: &Format,
    offsets: &[u64],
) -> Result<Option<u32>, LogError> {
    let file = disk.open(path).during("open", path)?;
    newest(&file, path, format, offsets.iter().copied())
}

fn newest<F: DiskFile>(
    file: &F,
    path: &Path,
    format: &Format,
    offsets: impl IntoIterator<Item = u64>,
) -> Result<Option<u32>, LogError> {
    let bytes = file.len().during("measure", path)?;
    let mut newest = None;
    let mut header = vec![0; format.checked_bytes + 4];
    for offset in offsets {
        if offset + header.len() as u64 > bytes {
            continue;
        }
        // Unreadable data counts as corrupt, whichever release wrote it.
        if read_or_lost(file, &mut header, offset).during("read", path)? {
            newest = newest.max(format.newer(&header));
        }
    }
    Ok(newest)
}
