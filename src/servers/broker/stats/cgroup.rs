//! Reads the memory limit of this process's control group, as a container or a systemd unit sets it.

#![allow(
    clippy::disallowed_methods,
    reason = "these files are the kernel's, and no simulation reads them"
)]

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// Version 1 shows no limit as a number just below 2^63.
const UNLIMITED_BYTES: u64 = 1 << 62;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct MemoryLimit {
    pub bytes: u64,
    /// The inode of the group that has the limit. Its path would be `/` in every container.
    pub cgroup_id: u64,
}

/// Returns the lowest limit of the process's group and its ancestors, if one of them has any.
pub fn memory_limit() -> Option<MemoryLimit> {
    let memberships = fs::read_to_string("/proc/self/cgroup").ok()?;
    lowest_limit(&memberships, Path::new("/sys/fs/cgroup"))
}

fn lowest_limit(memberships: &str, mount: &Path) -> Option<MemoryLimit> {
    let of_hierarchy = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(":/")?;
        let (root, file) = match controllers {
            "" => (mount.to_owned(), "memory.max"),
            "memory" => (mount.join("memory"), "memory.limit_in_bytes"),
            _ => return None,
        };
        // A container may have only its own group mounted, at the root.
        let limits = Path::new(path).ancestors().map(|it| root.join(it)).filter_map(|group| {
            let bytes = fs::read_to_string(group.join(file)).ok()?.trim().parse().ok()?;
            Some(MemoryLimit { bytes, cgroup_id: group.metadata().ok()?.ino() })
        });
        limits.filter(|it| it.bytes < UNLIMITED_BYTES).min()
    };
    memberships.lines().filter_map(of_hierarchy).min()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_the_lowest_on_the_way_to_the_root_in_either_version() {
        let mount = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("pod/memory.max", "4096\n"),
            ("pod/broker/memory.max", "8192\n"),
            ("free/memory.max", "max\n"),
            ("memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("memory/docker/memory.limit_in_bytes", "512\n"),
        ] {
            let file = mount.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        let bytes = |memberships| lowest_limit(memberships, mount.path()).map(|it| it.bytes);
        assert_eq!(bytes("0::/pod/broker\n"), Some(4096));
        assert_eq!(bytes("5:cpu:/pod\n4:memory:/docker/not-mounted\n0::/\n"), Some(512));
        assert_eq!(bytes("4:memory:/\n0::/free\n"), None);
    }
}
