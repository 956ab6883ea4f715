//! Opens a broker's store: its directories, its keys, the log, and the data that is derived from the log.
//!
//! Invariant: a store that belongs to another member, or does not match the encryption keys, is rejected before
//! anything is changed.

use std::io;
use std::sync::Arc;

use raft_log::{Disk, Log, LogError, Position, SpreadDisk};
use raftmq_config::BrokerConfig;
use raftmq_maintenance::{KeyFile, KeyFileError, MemberOptions as _, restore};
use raftmq_replication::machine::Machine as _;
use raftmq_replication::{MendedLog, ReplicaOptions, StartError, mend_log, open_log};
use raftmq_state_machine as engine;
use raftmq_state_machine::host::Host;
use raftmq_state_machine::state::level::MEMBER_PROOFS;
use raftmq_state_machine::{DedupLimits, Group, GroupOptions, StorageOptions};

use super::disk_reserve;
use super::effects::Effects;
use crate::duties::consistency::agreement::Distrust;
use crate::duties::storage::{Backends, check_key};
use crate::error::BrokerError;

/// At or above this disk usage, a failed startup is retried after releasing the log's reserved space.
const FULL_PERCENT: u8 = 95;

/// An open store.
pub struct Store<D: Disk> {
    pub log: Log<SpreadDisk<D>>,
    pub group: Group,
    pub backends: Backends,
    pub key_file: Arc<KeyFile<D>>,
}

impl<D: Disk> Store<D> {
    /// Sets the log's reserve for a full disk. Returns this member's share of the disk, if its size is known.
    pub fn reserve_space(
        &mut self,
        host: &impl Host,
        config: &BrokerConfig,
        members_on_disk: u64,
    ) -> Result<Option<u64>, StartError> {
        // Delete logically removed segments before writing anything, because the disk may be full.
        self.log.compact_to(self.group.view.local_position())?;
        let space = host.disk_space()(&config.store_path_root_dir);
        let disk_bytes = space.map(|space| space.total_bytes / members_on_disk);
        let uncommitted_bytes = config.memory_shares().uncommitted_bytes;
        self.log.set_reserve_bytes(disk_reserve::reserve_bytes(disk_bytes, uncommitted_bytes));
        Ok(disk_bytes)
    }
}

/// The inputs, other than the log, for opening a group.
struct GroupDependencies<'a> {
    effects: &'a Effects,
    storage: StorageOptions,
}

/// Creates the store's root, and refuses one that holds something else.
pub fn check_root(host: &impl Host, config: &BrokerConfig) -> Result<(), BrokerError> {
    let (disk, root) = (host.disk(), &config.store_path_root_dir);
    disk.create_dir_all(root).map_err(|source| BrokerError::Directory {
        directory: root.display().to_string(),
        source,
    })?;
    let refused = |source| BrokerError::System {
        action: format!("keep a store in {}", root.display()),
        source,
    };
    #[cfg(not(madsim))]
    raftmq_state_machine::store::unfinished_import::refuse(&disk, root).map_err(refused)?;
    restore::refuse_unfinished(&disk, root).map_err(refused)?;
    // In RocketMQ's store `checkpoint` is a file. Here it is a directory, and opening a directory like this fails.
    match disk.open(&root.join("checkpoint")) {
        Ok(_) => Err(refused(io::Error::other(
            "storePathRootDir holds RocketMQ's own store, which raftmq can neither read \
             nor change; name another directory, and see raftmq import --help",
        ))),
        Err(_) => Ok(()),
    }
}

/// Opens the store, repairing any corruption found at startup.
pub async fn open<H: Host>(
    host: &H,
    config: &BrokerConfig,
    effects: &Effects,
    options: &mut ReplicaOptions,
    distrust: Option<Distrust>,
) -> Result<Store<H::Disk>, BrokerError> {
    let unusable = |error: KeyFileError| BrokerError::System {
        action: "use the keys".to_owned(),
        source: io::Error::other(error),
    };
    let key_file = Arc::new(KeyFile::open(host.disk(), config).map_err(unusable)?);
    let disk = config.log_disk(host).map_err(StartError::from)?;
    let backends = Backends::new(config, key_file.keys(), disk.writable());
    let dependencies = GroupDependencies { effects, storage: backends.options(&key_file) };
    let (log, group) = open_whole(host, &disk, config, &dependencies, options, distrust).await?;
    key_file.store().map_err(unusable)?;
    options.requires_proofs = group.view.level() >= MEMBER_PROOFS;
    Ok(Store { log, group, backends, key_file })
}

/// Opens the log and the data derived from it.
async fn open_whole<H: Host>(
    host: &H,
    disk: &SpreadDisk<H::Disk>,
    config: &BrokerConfig,
    dependencies: &GroupDependencies<'_>,
    options: &mut ReplicaOptions,
    mut distrust: Option<Distrust>,
) -> Result<(Log<SpreadDisk<H::Disk>>, Group), BrokerError> {
    let directory = &config.store_path_dledger_commit_log;
    let mut log_options = config.log_options(host);
    let mut may_make_room = true;
    loop {
        let log = match open_log(disk.clone(), directory, log_options.clone(), options).await {
            Err(StartError::Log(LogError::NoSpace { .. })) if may_make_room => {
                may_make_room = false;
                tracing::warn!("no disk space to open the log: deleting its indexes");
                let extents = config.store_path_root_dir.join("extents");
                let removed = disk_reserve::remove_indexes(&host.disk(), &extents);
                removed.map_err(|source| BrokerError::Directory {
                    directory: extents.display().to_string(),
                    source,
                })?;
                continue;
            }
            opened => opened?,
        };
        check_key(&log.reader(), &dependencies.storage.keys).map_err(|error| {
            BrokerError::System {
                action: format!("read the log in {}", directory.display()),
                source: io::Error::other(error),
            }
        })?;
        if let Some(distrust) = distrust.take() {
            forget_snapshots(&log, distrust).map_err(StartError::from)?;
            if distrust.rebuilt {
                // The snapshot at the log's start may now be missing. Opening the log again fetches it from other
                // members.
                continue;
            }
        }
        match derive(host, config, &log, dependencies, options).await? {
            Derived::Group(group) => return Ok((log, group)),
            Derived::Doubts(position) => log_options.doubted = Some(position),
        }
    }
}

/// Deletes the snapshots of a diverged state; replay recreates them. Replay needs the snapshot at the log's start, so
/// that one is deleted only if the state rebuilt from it diverged too.
fn forget_snapshots<D: Disk>(log: &Log<D>, distrust: Distrust) -> Result<(), LogError> {
    let first = log.first_position().0 + u64::from(!distrust.rebuilt);
    log.snapshots().remove_later(Position(first), distrust.agreed)
}

/// The result of opening the data derived from a log.
#[allow(clippy::large_enum_variant, reason = "there is one, at a start, and it is taken apart")]
enum Derived {
    /// The derived data; the log is repaired.
    Group(Group),
    /// The log has to be opened again, and its content at this position is in doubt.
    Doubts(Position),
}

async fn derive<H: Host>(
    host: &H,
    config: &BrokerConfig,
    log: &Log<SpreadDisk<H::Disk>>,
    dependencies: &GroupDependencies<'_>,
    options: &mut ReplicaOptions,
) -> Result<Derived, BrokerError> {
    loop {
        // Opening the derived data may have to read damaged parts of the log.
        let (opened, applied) = match open_group(host, config, log, dependencies) {
            Err(error) if log.reader().damaged().is_empty() => {
                // The log keeps a reserve for a full disk.
                let is_full = host.disk_gauge()(&config.store_path_root_dir) >= FULL_PERCENT;
                if is_full && log.give_up_reserve().map_err(StartError::from)? {
                    continue;
                }
                return Err(error);
            }
            Err(_) => (None, log.last_index()),
            Ok(group) => {
                let applied = group.machine.applied();
                (Some(group), applied)
            }
        };
        match (mend_log(log, applied, options).await?, opened) {
            (MendedLog::GivenUp(position), _) => return Ok(Derived::Doubts(position)),
            (MendedLog::Whole, Some(group)) => return Ok(Derived::Group(group)),
            (MendedLog::Whole, None) => {}
        }
    }
}

fn open_group<H: Host>(
    host: &H,
    config: &BrokerConfig,
    log: &Log<SpreadDisk<H::Disk>>,
    dependencies: &GroupDependencies<'_>,
) -> Result<Group, BrokerError> {
    let root = &config.store_path_root_dir;
    let sink = Arc::new(dependencies.effects.clone());
    let mut options = GroupOptions::of_log(log, host, root, config.extent_bytes, sink)?;
    options.dedup =
        DedupLimits { window_ms: config.dedup_window_ms, keys_max: config.dedup_keys_max };
    options.storage = dependencies.storage.clone();
    let group = engine::open(options)?;
    if config.enable_lmq && config.enable_multi_dispatch {
        group.view.enable_light_queues();
    }
    Ok(group)
}
