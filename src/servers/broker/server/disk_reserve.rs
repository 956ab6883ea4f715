//! A member's reserved disk space, and how startup frees space when the reserve is used up.
//!
//! Invariant: only files that are derived from the log are removed here.

use std::io::ErrorKind;
use std::path::Path;

use raft_log::Disk;
use raftmq_config::BrokerConfig;
use raftmq_state_machine::host::Host;

/// Divisor of the disk size that gives the reserve for writes that must succeed on a full disk. Its bounds follow.
const RESERVE_PER_DISK: u64 = 64;
const RESERVE_BYTES_MIN: u64 = if cfg!(madsim) { 16 << 10 } else { 4 << 20 };
const RESERVE_BYTES_MAX: u64 = 64 << 20;
/// The reserve for in-flight entries is at most the disk size divided by this.
const RESERVE_PER_DISK_MOST: u64 = 16;

/// The size of the reserve for writes that must succeed on a full disk. It holds at least the entries that a leader
/// may send before it learns that this member can no longer store them.
pub fn reserve_bytes(disk_bytes: Option<u64>, uncommitted_bytes: usize) -> u64 {
    let disk_bytes = disk_bytes.unwrap_or(0);
    let on_its_way = (uncommitted_bytes as u64).min(disk_bytes / RESERVE_PER_DISK_MOST);
    let share = disk_bytes / RESERVE_PER_DISK;
    share.max(on_its_way).clamp(RESERVE_BYTES_MIN, RESERVE_BYTES_MAX)
}

/// Returns how many of this process's brokers share the disk of `one`, itself included. Each budgets with only its
/// share of the disk, because their reserves add up and they all delete messages at the same time.
pub fn members_on_disk(host: &impl Host, all: &[BrokerConfig], one: &BrokerConfig) -> u64 {
    let disk_of = |config: &BrokerConfig| host.disk_of(&config.store_path_root_dir);
    let disk = disk_of(one);
    let beside = all.iter().filter(|config| disk.is_some() && disk_of(config) == disk).count();
    beside.max(1) as u64
}

/// Removes the indexes of extents, which are rebuilt from the log. Returns false if there are none.
pub fn remove_indexes<D: Disk>(disk: &D, extents: &Path) -> std::io::Result<bool> {
    let names = match disk.list(extents) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(false),
        names => names?,
    };
    for name in &names {
        disk.remove(&extents.join(name))?;
    }
    disk.sync_dir(extents)?;
    Ok(!names.is_empty())
}

#[cfg(test)]
mod tests {
    use raft_log::DiskFile as _;
    use raft_log::fault::SimDisk;
    use raftmq_state_machine::host::ThisMachine;

    use super::*;
    use raftmq_config::Configuration as _;

    #[test]
    fn reserved_space_scales_with_disk_size_within_bounds() {
        const UNCOMMITTED_BYTES: usize = 20 << 20;
        let of = |disk_bytes| reserve_bytes(disk_bytes, UNCOMMITTED_BYTES);
        assert_eq!(of(None), RESERVE_BYTES_MIN);
        assert_eq!(of(Some(16 << 20)), RESERVE_BYTES_MIN);
        assert_eq!(of(Some(160 << 20)), 10 << 20, "no more than a sixteenth");
        assert_eq!(of(Some(1 << 30)), UNCOMMITTED_BYTES as u64);
        assert_eq!(of(Some(2 << 30)), 32 << 20);
        assert_eq!(of(Some(1 << 40)), RESERVE_BYTES_MAX);
    }

    #[test]
    fn brokers_count_as_sharing_a_disk_only_if_their_stores_are_on_one_file_system() {
        let here = tempfile::tempdir().unwrap();
        let config = |directory: &Path| {
            let group = "dLegerGroup=g\nbrokerName=g\ndLegerPeers=n0-h:1\ndLegerSelfId=n0";
            let text = format!("{group}\nstorePathRootDir={}", directory.display());
            BrokerConfig::from_text(&text).unwrap()
        };
        let beside = |name: &str| config(&here.path().join(name));
        let all = [beside("a"), beside("b"), config(Path::new("/proc/another"))];
        let counts = all.each_ref().map(|one| members_on_disk(&ThisMachine, &all, one));
        assert_eq!(counts, [2, 2, 1]);
    }

    #[test]
    fn removing_index_files_is_idempotent() {
        let (disk, dir) = (SimDisk::new(), Path::new("/store/extents"));
        assert!(!remove_indexes(&disk, dir).unwrap(), "a first start has none");
        disk.create_dir_all(dir).unwrap();
        for name in ["1.index", "2.index"] {
            disk.create(&dir.join(name)).unwrap().write_at(b"derived", 0).unwrap();
        }
        assert!(remove_indexes(&disk, dir).unwrap());
        assert!(disk.list(dir).unwrap().is_empty());
        assert!(!remove_indexes(&disk, dir).unwrap());
    }
}
