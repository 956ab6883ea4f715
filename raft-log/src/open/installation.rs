//! Completes a snapshot installation that a crash interrupted.
//!
//! Invariant: an unreadable install marker is acted on only after the member has durably recorded that it may have lost
//! votes and acknowledged entries.

use std::path::Path;

use raft::eraftpb::ConfState;

use crate::disk::Disk;
use crate::error::LogError;
use crate::files;
use crate::files::hard_state::HardStateFile;
use crate::files::marker::{complete_install, decode_marker};
use crate::files::recovery_state::RecoveryState;
use crate::files::segment::Segment;
use crate::files::snapshot_file::boundary_of;
use crate::files::snapshot_store::SnapshotStore;
use crate::types::Position;

/// An interrupted snapshot installation.
pub(crate) struct InterruptedInstall {
    /// Position of the snapshot being installed.
    pub(crate) position: Position,
    /// Whether `position` was read from the marker. False if the marker is unreadable.
    pub(crate) is_stated: bool,
}

/// Returns the interrupted installation, if there is an install marker. An installed snapshot covers all committed
/// entries, so if the marker is unreadable it must be the newest snapshot.
pub(crate) fn begun<D: Disk>(
    disk: &D,
    dir: &Path,
    commit: u64,
) -> Result<Option<InterruptedInstall>, LogError> {
    let path = dir.join(files::INSTALL);
    if !files::exists(disk, &path)? {
        return Ok(None);
    }
    let marker = files::read_if_readable(disk, &path)?.unwrap_or_default();
    if let Some(position) = decode_marker(&marker) {
        return Ok(Some(InterruptedInstall { position: Position(position), is_stated: true }));
    }
    let store = SnapshotStore::new(disk.clone(), dir.to_path_buf(), ConfState::default());
    let newest = store.positions()?.last().copied();
    if let Some(position) = newest
        && boundary_of(disk, dir, position.0)?.is_none_or(|(found, _)| found.index.0 >= commit)
    {
        return Ok(Some(InterruptedInstall { position, is_stated: false }));
    }
    Err(LogError::corrupt(
        &path,
        0,
        "the snapshot install marker is damaged, and its snapshot is missing",
    ))
}

/// Downgrades the recovery state when the install marker is unreadable and the newest snapshot is assumed. If a newer
/// snapshot existed, the member loses acknowledged entries, so it must hear from all peers before voting.
pub(crate) fn without_marker<D: Disk>(
    disk: &D,
    dir: &Path,
    recovery_state: RecoveryState,
    position: Position,
) -> Result<RecoveryState, LogError> {
    let recovery_state = recovery_state.without_votes();
    tracing::error!(
        file = %dir.join(files::INSTALL).display(), %position, ?recovery_state,
        "the snapshot install marker is damaged; installing the newest snapshot"
    );
    recovery_state.store(disk, dir)?;
    Ok(recovery_state)
}

/// Completes a snapshot installation. Returns false if the snapshot is unreadable.
pub(crate) fn finish<D: Disk>(
    disk: &D,
    dir: &Path,
    segment_bytes: u64,
    begun: &InterruptedInstall,
    hard_state: &mut HardStateFile<D::File>,
) -> Result<bool, LogError> {
    let Position(position) = begun.position;
    if boundary_of(disk, dir, position)?.is_none() {
        return Ok(false);
    }
    let create = || Segment::create(disk, dir, position, segment_bytes);
    drop(complete_install(disk, dir, position, hard_state, create)?);
    Ok(true)
}
