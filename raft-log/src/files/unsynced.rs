//! Whether this member may have acknowledged entries that only the page cache held.
//!
//! A member that acknowledges entries before syncing them stores the machine's boot id in a small file. If the boot id
//! is unchanged, the page cache has survived any process crash. After a reboot the log's tail may be missing, and the
//! member must learn from its peers how far its log may have reached: [`RecoveryState::Doubtful`].
//!
//! Invariants: the file is durable before the first unsynced entry is acknowledged, and is removed only when all
//! entries are synced. An unreadable file is treated as a reboot.

use std::path::Path;

use crate::disk::Disk;
use crate::error::LogError;
use crate::files;
use crate::files::recovery_state::RecoveryState;
use crate::files::sealed_text;

pub(crate) const TITLE: &str = "raftmq unsynced, format 1";

fn encode(boot: &str) -> String {
    sealed_text::seal(TITLE, &format!("boot={boot}\n"))
}

fn decode(content: &[u8]) -> Option<&str> {
    sealed_text::open(TITLE, std::str::from_utf8(content).ok()?)?.next("boot")
}

/// Returns the recovery state `recovery_state`, downgraded if a reboot may have lost acknowledged entries. An empty
/// `boot` id is unknown and counts as a reboot.
pub(crate) fn judge<D: Disk>(
    disk: &D,
    dir: &Path,
    recovery_state: RecoveryState,
    boot: &str,
) -> Result<RecoveryState, LogError> {
    let path = dir.join(files::UNSYNCED);
    if !files::exists(disk, &path)? {
        return Ok(recovery_state);
    }
    let content = files::read_if_readable(disk, &path)?.unwrap_or_default();
    if !boot.is_empty() && decode(&content) == Some(boot) {
        return Ok(recovery_state);
    }
    let doubtful = recovery_state.without_end();
    if doubtful != recovery_state {
        tracing::warn!(
            dir = %dir.display(), ?recovery_state,
            "the machine has rebooted, and entries had been acknowledged before they were \
             synced: the end of this member's log may be missing"
        );
        doubtful.store(disk, dir)?;
    }
    Ok(doubtful)
}

/// Durably records that entries may be acknowledged before they are synced.
pub(crate) fn begin<D: Disk>(disk: &D, dir: &Path, boot: &str) -> Result<(), LogError> {
    let path = dir.join(files::UNSYNCED);
    files::replace_with(disk, dir, &path, &[encode(boot).as_bytes()]).map(drop)
}

/// Records that all entries are synced, and that future entries are synced before they are acknowledged.
pub(crate) fn end<D: Disk>(disk: &D, dir: &Path) -> Result<(), LogError> {
    files::remove_durably(disk, dir, &dir.join(files::UNSYNCED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_boot_id_file_round_trips_and_detects_corruption() {
        let text = encode("5f0c-1");
        assert_eq!(decode(text.as_bytes()), Some("5f0c-1"));
        for at in 0..text.len() {
            let mut damaged = text.clone().into_bytes();
            damaged[at] ^= 1;
            assert_eq!(decode(&damaged), None, "byte {at} of {text:?}");
        }
    }
}
