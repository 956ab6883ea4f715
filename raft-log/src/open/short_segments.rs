//! Extends segment files that have lost their end, so that recovery finds their missing entries as ordinary damage.
//!
//! Invariant: the short length is the only evidence of the loss, so its consequences are durable before it changes.

use std::path::Path;

use crate::disk::{Disk, DiskFile as _};
use crate::error::{IoContext as _, LogError};
use crate::files;
use crate::files::recovery_state::RecoveryState;
use crate::files::segment::{Segment, TRAILER_BYTES};
use crate::open::create::is_all_zero;
use crate::open::inventory::Inventory;

/// Extends all short segments with zeros, and returns the member's recovery state.
pub(super) fn extend<D: Disk>(
    disk: &D,
    dir: &Path,
    segment_bytes: u64,
    inventory: &mut Inventory,
    mut recovery_state: RecoveryState,
) -> Result<RecoveryState, LogError> {
    for &start in &inventory.segments {
        let path = files::segment_path(dir, start);
        let file = disk.open(&path).during("open", &path)?;
        let bytes = file.len().during("measure", &path)?;
        // An interrupted creation leaves a short file too, but only zeros and no index from there on. An interrupted
        // extension may have removed the last index, but has marked the member as lost.
        let may_be_new = inventory.indexes.last().is_none_or(|last| *last < start)
            && recovery_state != RecoveryState::Lost;
        if bytes >= segment_bytes + TRAILER_BYTES || (may_be_new && is_all_zero(disk, &path)?) {
            continue;
        }
        tracing::error!(file = %path.display(), bytes, "a segment has lost its end");
        // The sync marker is gone. Only a later index file proves that the missing entries were durable.
        if inventory.indexes.last().is_none_or(|last| *last <= start) {
            recovery_state = recovery_state.without_votes();
            recovery_state.store(disk, dir)?;
        }
        // A segment with an index file would be accepted without being read.
        inventory.indexes.remove(&start);
        files::remove_durably(disk, dir, &files::index_path(dir, start))?;
        Segment::<D>::lay_out(&file, segment_bytes).during("extend", &path)?;
        file.sync_now().map_err(|source| LogError::sync(&path, source))?;
    }
    Ok(recovery_state)
}
