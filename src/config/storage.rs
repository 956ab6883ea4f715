//! Broker settings for the log directories, the archive and encryption.

use std::path::{Path, PathBuf};

use raft_log::{Directories, Disk};
use raftmq_archive::{Archive, Bucket, Location};
use raftmq_encryption::Cipher;

use super::broker_rules::{LOG_DIRECTORY_PREFIX, given};
use super::{BrokerConfig, Problem, Properties, Setting, Warning};

const DLEDGER_PATHS: &str = "storePathDLedgerCommitLog";
const PATHS: &str = "storePathCommitLog";

/// Directories, separated by `,`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Paths(pub Vec<PathBuf>);

impl Setting for Paths {
    fn parse(text: &str) -> Result<Self, String> {
        let paths = text.split(',').map(str::trim).filter(|path| !path.is_empty());
        Ok(Paths(paths.map(PathBuf::from).collect()))
    }
    fn render(&self) -> String {
        Vec::from_iter(self.0.iter().map(Setting::render)).join(",")
    }
}

impl Setting for Cipher {
    fn parse(text: &str) -> Result<Self, String> {
        let named = Cipher::ALL.into_iter().find(|it| it.name().eq_ignore_ascii_case(text));
        named.ok_or_else(|| "AES-256-GCM or SM4-GCM".to_owned())
    }
    fn render(&self) -> String {
        self.name().to_owned()
    }
}

/// Whether messages remain readable from the archive after they are deleted from the members' disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TieredStorageLevel {
    /// Unset: tiering stays on only if the group already has offloaded messages, so omitting the key loses no data.
    AsSoFar,
    /// Tiering is off: messages removed from local disk are deleted.
    Disable,
    /// Messages remain readable from the archive. RocketMQ's higher levels only choose which tier serves a message that
    /// is in both.
    NotInDisk,
}

impl Setting for TieredStorageLevel {
    fn parse(text: &str) -> Result<Self, String> {
        match text.to_ascii_uppercase().as_str() {
            "" => Ok(Self::AsSoFar),
            "DISABLE" => Ok(Self::Disable),
            "NOT_IN_DISK" | "NOT_IN_MEM" | "FORCE" => Ok(Self::NotInDisk),
            _ => Err("DISABLE or NOT_IN_DISK".to_owned()),
        }
    }
    fn render(&self) -> String {
        match self {
            Self::AsSoFar => "",
            Self::Disable => "DISABLE",
            Self::NotInDisk => "NOT_IN_DISK",
        }
        .to_owned()
    }
}

/// Rejects a semicolon-separated directory list, which would be treated as one new path outside the intended disks. If
/// an earlier release already created that path, it stays in use.
pub(super) fn check_separators(properties: &Properties) -> Result<(), Problem> {
    for key in [PATHS, DLEDGER_PATHS, "readOnlyCommitLogStorePaths"] {
        let value = properties.get(key).unwrap_or_default();
        if value.split(',').any(|path| path.contains(';') && !Path::new(path.trim()).exists()) {
            let expected = "directories with commas between, not semicolons".to_owned();
            return Err(Problem::Value { key: key.to_owned(), value: value.to_owned(), expected });
        }
    }
    Ok(())
}

/// Returns the configured directories for new segments. Empty if the log uses only its main directory.
pub(super) fn segment_paths(
    config: &BrokerConfig,
    properties: &Properties,
    warnings: &mut Vec<Warning>,
) -> Paths {
    let dledger =
        Paths::parse(properties.get(DLEDGER_PATHS).unwrap_or_default()).unwrap_or_default();
    let paths = config.store_path_commit_log.clone();
    // RocketMQ's examples configure one directory under the store root, where raftmq keeps its log anyway.
    let is_usual = match &paths.0[..] {
        [only] => only.starts_with(&config.store_path_root_dir),
        several => several.is_empty(),
    };
    if !given(properties, DLEDGER_PATHS) {
        return if is_usual { Paths::default() } else { paths };
    }
    if !is_usual {
        let (key, reason) = (PATHS.to_owned(), "storePathDLedgerCommitLog names the directories");
        warnings.push(Warning::NoEffect { key, reason, missed: true });
    }
    // If the first path is not the log directory, an earlier release created the log at the unsplit path, commas
    // included.
    if dledger.0.len() < 2 || dledger.0.first() != Some(&config.store_path_dledger_commit_log) {
        return Paths::default();
    }
    warnings.retain(|warning| !matches!(warning, Warning::OneDirectory { .. }));
    dledger
}

impl BrokerConfig {
    /// Returns the log's directory inside a configured one. Only the main directory is used directly. The others get a
    /// per-member subdirectory, because RocketMQ's file names collide with segment names and several brokers may share
    /// a directory.
    pub fn log_directory_in(&self, named: &Path) -> PathBuf {
        match named == self.store_path_dledger_commit_log {
            true => named.to_owned(),
            false => named.join(format!("dledger-{}-{}", self.dleger_group, self.member_id())),
        }
    }

    /// The directories of the log.
    pub fn directories(&self) -> Directories {
        let first = self.store_path_dledger_commit_log.clone();
        let own =
            |paths: &Paths| Vec::from_iter(paths.0.iter().map(|it| self.log_directory_in(it)));
        let mut writable = own(&self.segment_paths);
        if writable.is_empty() {
            writable.push(first.clone());
        }
        Directories::new(first, writable, own(&self.read_only_commit_log_store_paths))
    }

    /// A bucket of the configured store.
    pub fn bucket(&self, name: &str) -> Location {
        Location::Bucket(Bucket {
            endpoint: self.object_store_endpoint.clone(),
            region: self.object_store_region.clone(),
            name: name.to_owned(),
            access_key: self.object_store_access_key.clone(),
            secret_key: self.object_store_secret_key.expose().to_owned(),
            is_virtual_hosted: self.object_store_virtual_hosted,
            may_ask_metadata: self.object_store_metadata_enable,
            credentials_file: self.object_store_credentials_file.clone(),
            retry_for: None,
        })
    }

    /// Where the archive is, if there is one.
    pub fn archive_location(&self) -> Option<Location> {
        if !self.object_store_bucket.is_empty() {
            return Some(self.bucket(&self.object_store_bucket));
        }
        let path = &self.tiered_store_file_path;
        (!path.as_os_str().is_empty()).then(|| Location::Directory(path.clone()))
    }

    /// This group's archive at a location.
    pub fn archive_at(&self, location: &Location) -> Archive {
        Archive::new(location.store(), &self.broker_cluster_name, &self.dleger_group)
    }

    /// Keeps other users of the machine out of what earlier releases have stored in the root, or set aside. A log does
    /// the same for its directories when it is opened.
    pub fn make_store_private(&self, disk: &impl Disk) {
        const NAMES: [&str; 5] = [
            "checkpoint",
            "extents",
            "namesrv-groups.json",
            "unfinished-import",
            "unfinished-restore",
        ];
        const STARTS_AND_ENDS: [(&str, &str); 3] =
            [(LOG_DIRECTORY_PREFIX, ""), ("before-2", "Z"), ("port-", "-is-anothers")];
        let is_stored = |name: &str| {
            let fits = |(start, end): &(&str, &str)| name.starts_with(start) && name.ends_with(end);
            NAMES.contains(&name) || STARTS_AND_ENDS.iter().any(fits)
        };
        disk.make_private(&self.store_path_root_dir, &is_stored);
        let directories = self.directories();
        for dir in directories.further().iter().chain([&directories.first]) {
            if let (Some(parent), Some(name)) = (dir.parent(), dir.file_name())
                && disk.exists(dir).unwrap_or(false)
            {
                let set_aside = format!("{}.before-", name.display());
                disk.make_private(parent, &|name| name.starts_with(&set_aside));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Configuration as _;

    #[test]
    fn what_an_earlier_release_has_stored_becomes_private_and_the_operators_directories_stay() {
        use std::os::unix::fs::PermissionsExt as _;
        let top = tempfile::tempdir().unwrap();
        let modes = [
            ("root", 0o755),
            ("root/port-forwarding", 0o755),
            ("root/dledger-n0", 0o750),
            ("root/extents", 0o750),
            ("root/checkpoint", 0o750),
            ("root/checkpoint/blobs", 0o750),
            ("root/before-20270101T000000.000Z", 0o750),
            ("disk", 0o755),
            ("disk/dledger-g-n0.before-20270101T000000.000Z", 0o750),
            ("namesrv", 0o750),
        ];
        for name in modes.iter().map(|it| it.0).chain(["disk/dledger-g-n0"]) {
            let path = top.path().join(name);
            std::fs::create_dir(&path).unwrap();
            std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o755)).unwrap();
        }
        let (at, disk) = (top.path().display(), raft_log::RealDisk::new());
        let text =
            format!("brokerName=g\nstorePathRootDir={at}/root\nstorePathCommitLog={at}/disk");
        BrokerConfig::from_text(&text).unwrap().make_store_private(&disk);
        disk.create(&top.path().join("namesrv/kv.groups-9876.json")).unwrap();
        let text = format!("kvConfigPath={at}/namesrv/kv.json");
        crate::NamesrvConfig::from_text(&text).unwrap().make_files_private(&disk);
        for (name, mode) in modes {
            assert_eq!(
                top.path().join(name).metadata().unwrap().permissions().mode() & 0o777,
                mode,
                "{name}"
            );
        }
    }

    #[test]
    fn additional_commit_log_paths_get_a_per_broker_subdirectory() {
        let (usual, a, b) = ("/store/dledger-n0", "/a/dledger-g-n0", "/b/dledger-g-n0");
        for (lines, first, writable, read_only) in [
            ("storePathCommitLog=/store/commitlog", usual, &[usual][..], &[][..]),
            ("storePathCommitLog=/a", usual, &[a], &[]),
            ("storePathCommitLog=/a, /b,", usual, &[a, b], &[]),
            ("storePathCommitLog=/a,/b\nreadOnlyCommitLogStorePaths=/a", usual, &[b], &[a]),
            ("storePathDLedgerCommitLog=/a,/b", "/a", &["/a", b], &[]),
            (
                "storePathDLedgerCommitLog=/a,/b\nreadOnlyCommitLogStorePaths=/a",
                "/a",
                &[b],
                &["/a"],
            ),
            ("storePathDLedgerCommitLog=/a\nstorePathCommitLog=/b", "/a", &["/a"], &[]),
        ] {
            let text = format!("brokerName=g\nstorePathRootDir=/store\n{lines}");
            let paths = |all: &[&str]| all.iter().map(PathBuf::from).collect();
            let expected = Directories::new(first.into(), paths(writable), paths(read_only));
            assert_eq!(BrokerConfig::from_text(&text).unwrap().directories(), expected, "{lines}");
        }
    }
}
