//! Creates an empty log, and recognizes the leftovers of an interrupted creation.

use std::path::Path;

use crate::disk::{Disk, DiskFile};
use crate::error::{IoContext, LogError};
use crate::files;
use crate::files::hard_state::{HardStateFile, HardStateValue};
use crate::files::identity::Identity;
use crate::files::recovery_state::RecoveryState;
use crate::files::segment::{Segment, TRAILER_BYTES};
use crate::open::inventory::Inventory;
use crate::options::LogOptions;

/// Creates an empty log in a directory that holds none. The identity file is written last, so files without it are
/// either left from an interrupted creation, or foreign and must not be touched.
pub(super) fn create<D: Disk>(
    disk: &D,
    dir: &Path,
    options: &LogOptions,
) -> Result<Identity, LogError> {
    let foreign = |reason: &str| LogError::WrongIdentity {
        dir: dir.to_path_buf(),
        reason: format!("it has no identity file, but {reason}; it is not adopted"),
    };
    let inventory = Inventory::of(disk, dir)?;
    let beyond_first = inventory.segments.iter().any(|&start| start != 0);
    if beyond_first || !inventory.indexes.is_empty() || !inventory.snapshots.is_empty() {
        return Err(foreign("it holds a log"));
    }
    if inventory.segments.contains(&0) {
        let path = files::segment_path(dir, 0);
        if !is_all_zero(disk, &path)? {
            return Err(foreign("it holds a log"));
        }
        files::remove_durably(disk, dir, &path)?;
    }
    let path = dir.join(files::HARD_STATE);
    if files::exists(disk, &path)? {
        let found = HardStateFile::open(disk, dir)?.map(|file| file.durable());
        if found.is_none_or(|value| value != HardStateValue::default()) {
            return Err(foreign("it holds a vote"));
        }
    }
    RecoveryState::New.store(disk, dir)?;
    HardStateFile::create(disk, dir)?;
    Segment::create(disk, dir, 0, options.segment_bytes)?;
    let identity = Identity::of(options);
    identity.store(disk, dir)?;
    if let Some(parent) = dir.parent() {
        // Make the directory's own entry durable. A relative path of one component has an empty parent.
        let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
        files::sync_dir(disk, parent)?;
    }
    tracing::info!(dir = %dir.display(), group = options.group, member = options.member, "log created");
    Ok(identity)
}

/// Whether the log has never had an entry.
pub(super) fn is_unused<D: Disk>(disk: &D, dir: &Path) -> Result<bool, LogError> {
    let inventory = Inventory::of(disk, dir)?;
    let has_only_first = inventory.segments.iter().eq([&0]) && inventory.snapshots.is_empty();
    Ok(has_only_first && is_all_zero(disk, &files::segment_path(dir, 0))?)
}

/// Returns whether the directory has no segments, except perhaps a partly created first one.
pub(super) fn is_discarded<D: Disk>(
    disk: &D,
    dir: &Path,
    options: &LogOptions,
    inventory: &Inventory,
) -> Result<bool, LogError> {
    if inventory.segments.last().is_none_or(|&last| last > 0) {
        return Ok(inventory.segments.is_empty());
    }
    let path = files::segment_path(dir, 0);
    let bytes = disk.open(&path).and_then(|file| file.len()).during("measure", &path)?;
    Ok(bytes != options.segment_bytes + TRAILER_BYTES && is_all_zero(disk, &path)?)
}

pub(super) fn is_all_zero<D: Disk>(disk: &D, path: &Path) -> Result<bool, LogError> {
    let file = disk.open(path).during("open", path)?;
    let bytes = file.len().during("measure", path)?;
    let mut buffer = vec![0; 64 * 1024];
    let mut at = 0;
    while let Some(data) = file.next_data(at).during("scan", path)? {
        if data >= bytes {
            break;
        }
        let step = &mut buffer[..(bytes - data).min(64 * 1024) as usize];
        file.read_at(step, data).during("read", path)?;
        if step.iter().any(|&byte| byte != 0) {
            return Ok(false);
        }
        at = data + step.len() as u64;
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use raft::Storage as _;
    use raft::eraftpb::Entry;

    use super::*;
    use crate::Log;
    use crate::fault::SimDisk;

    #[test]
    fn the_initial_raft_voter_set_can_be_changed_only_while_the_log_is_empty() {
        let disk = SimDisk::new();
        let open = |voters: &[u64]| {
            let mut options = LogOptions::new("c", "g", "n0", voters.to_vec());
            options.segment_bytes = crate::SEGMENT_BYTES_MIN;
            let log = Log::open(disk.clone(), Path::new("/log"), options).unwrap();
            (log.initial_state().unwrap().conf_state.voters, log)
        };
        open(&[1]).1.set_recovery_state(RecoveryState::Lost).unwrap();
        let (voters, mut log) = open(&[1, 2, 3]);
        assert_eq!((voters, log.recovery_state()), (vec![1, 2, 3], RecoveryState::Lost));
        log.append(&[Entry { index: 1, term: 1, ..Entry::default() }]).unwrap();
        log.begin_sync().wait().unwrap();
        drop(log);
        assert_eq!(open(&[1, 2]).0, [1, 2, 3]);
    }
}
