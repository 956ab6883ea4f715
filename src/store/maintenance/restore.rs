//! Point-in-time restore of a member's store from an archive. The member then bootstraps a successor history as its
//! only voter.
//!
//! Invariant: a marker file keeps brokers from opening the store until it is complete. A rejected restore deletes what
//! it wrote. After an interruption or an object store failure, the next restore resumes.

mod corrected_runs;
mod cut;
mod gaps;
mod plan;
mod target;
#[cfg(test)]
mod tests;
mod verify;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use raft::eraftpb::{Entry, HardState};
use raft_log::{
    BoundarySnapshot, Disk, DiskFile as _, GroupMembers, History, Log, LogError, LogIndex,
    SpreadDisk,
};
pub use raftmq_archive::Target;
use raftmq_archive::{ArchiveError, Head, Mark, block_start, checked};
use raftmq_config::BrokerConfig;
use raftmq_encryption::KeyError;
use raftmq_replication::StartError;
use raftmq_state_machine::host::Host;

pub use self::cut::Cut;
pub use self::plan::{Plan, Planner, runs_of, time_text};
pub use self::verify::Verified;
use super::{KeyFile, KeyFileError};
use crate::MemberOptions as _;
use crate::successor::Successor;

/// Name of the marker file that exists in the store's root during a restore.
const MARKER: &str = "unfinished-restore";
const DERIVED: [&str; 2] = ["checkpoint", "extents"];

/// Why a store is not restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The restore request is inconsistent with the archive or the local store.
    #[error("{0}")]
    Refused(String),
    /// The archive cannot be read.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// The key file cannot be used.
    #[error(transparent)]
    KeyFile(#[from] KeyFileError),
    /// An entry cannot be decrypted.
    #[error(transparent)]
    Key(#[from] KeyError),
    /// The log cannot be written.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The group's new history cannot be started.
    #[error(transparent)]
    History(#[from] StartError),
    /// An I/O error in a store directory.
    #[error("{0}: {1}")]
    Directory(PathBuf, io::Error),
}

impl RestoreError {
    /// Returns whether the failed restore kept its progress, and can be resumed.
    pub fn is_resumable(&self) -> bool {
        matches!(self, RestoreError::Archive(ArchiveError::Store(_)))
    }
}

/// Prevents a broker from starting on a partially restored log.
///
/// # Errors
/// If the store contains the marker of an unfinished restore.
pub fn refuse_unfinished(disk: &impl Disk, root: &Path) -> io::Result<()> {
    match disk.exists(&root.join(MARKER))? {
        true => Err(io::Error::other("it holds an unfinished restore; run `raftmq restore` again")),
        false => Ok(()),
    }
}

/// Restores the store, and returns its new history. `position` reports progress.
///
/// # Errors
/// See [`RestoreError`].
pub async fn restore<H: Host>(
    host: &H,
    plan: &Plan<'_>,
    successor: &Successor,
    position: &AtomicU64,
) -> Result<History, RestoreError> {
    let (disk, config) = (host.disk(), plan.planner.config);
    let root = &config.store_path_root_dir;
    let marker = root.join(MARKER);
    let in_root = |error| RestoreError::Directory(root.clone(), error);
    let resumed = match disk.exists(&marker).map_err(in_root)? {
        true => resumable(host, plan).await?,
        false => refuse_used(&disk, config).map(|()| None)?,
    };
    if resumed.is_none() {
        empty(&disk, config)?;
    }
    let mark = || {
        disk.create_dir_all(root)?;
        if !disk.exists(&marker)? {
            disk.create(&marker)?.sync_now()?;
        }
        disk.sync_dir(root)
    };
    mark().map_err(in_root)?;
    let restored = write(host, plan, resumed, successor, position).await;
    match &restored {
        Err(error) if error.is_resumable() => return restored,
        Err(_) => empty(&disk, config)?,
        Ok(_) => {}
    }
    disk.remove(&marker).and_then(|()| disk.sync_dir(root)).map_err(in_root)?;
    restored
}

fn log_directories(config: &BrokerConfig) -> Vec<PathBuf> {
    let directories = config.directories();
    [directories.further(), vec![directories.first]].concat()
}

/// Lists a log directory's files, excluding the restore marker and the lock file.
fn files_in(disk: &impl Disk, dir: &Path) -> Result<Vec<String>, RestoreError> {
    match disk.list(dir) {
        Ok(names) => {
            Ok(names.into_iter().filter(|name| name != MARKER && name != "lock").collect())
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(RestoreError::Directory(dir.to_owned(), error)),
    }
}

/// Returns a member's directories that are not empty, the log's main directory last. Derived state counts too: if it
/// is left over from another log, it might appear to match the restored one.
///
/// # Errors
/// If a directory cannot be listed.
pub fn used_directories(
    disk: &impl Disk,
    config: &BrokerConfig,
) -> Result<Vec<PathBuf>, RestoreError> {
    let mut used = Vec::new();
    for dir in DERIVED
        .map(|name| config.store_path_root_dir.join(name))
        .into_iter()
        .chain(log_directories(config))
    {
        if !files_in(disk, &dir)?.is_empty() {
            used.push(dir);
        }
    }
    Ok(used)
}

fn refuse_used(disk: &impl Disk, config: &BrokerConfig) -> Result<(), RestoreError> {
    let Some(dir) = used_directories(disk, config)?.pop() else { return Ok(()) };
    let dir = dir.display();
    Err(RestoreError::Refused(format!(
        "{dir} is not empty: move it away, or name another directory"
    )))
}

/// Removes what a restore has written.
fn empty(disk: &impl Disk, config: &BrokerConfig) -> Result<(), RestoreError> {
    let first = &config.store_path_dledger_commit_log;
    let _lock = match disk.lock(&first.join("lock")) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
            return Err(LogError::Locked { dir: first.clone() }.into());
        }
        // Without the directory, no other restore runs.
        locked => locked.ok(),
    };
    for dir in log_directories(config) {
        let names = files_in(disk, &dir)?;
        let removed = names.iter().try_for_each(|name| disk.remove(&dir.join(name)));
        let synced =
            removed.and_then(|()| if names.is_empty() { Ok(()) } else { disk.sync_dir(&dir) });
        synced.map_err(|error| RestoreError::Directory(dir, error))?;
    }
    Ok(())
}

type StoreLog<H> = Log<SpreadDisk<<H as Host>::Disk>>;

fn open<H: Host>(host: &H, config: &BrokerConfig) -> Result<StoreLog<H>, RestoreError> {
    Ok(Log::open(
        config.log_disk(host)?,
        &config.store_path_dledger_commit_log,
        config.log_options(host),
    )?)
}

/// Returns an earlier attempt's log if it is a prefix of the planned one, and the position of the block with its last
/// entry.
async fn resumable<H: Host>(
    host: &H,
    plan: &Plan<'_>,
) -> Result<Option<(StoreLog<H>, u64)>, RestoreError> {
    let Ok(log) = open(host, plan.planner.config) else { return Ok(None) };
    let (reader, last) = (log.reader(), log.last_index());
    let is_part = reader.first_position().0 == plan.start() && last.0 < plan.cut.last.index;
    let Some(position) = reader.position_of(last).filter(|_| is_part) else { return Ok(None) };
    let start = block_start(plan.head.manifest.segment_bytes, position.0);
    let Some((_, Ok(block))) = plan.head.walk(start, None).next().await? else { return Ok(None) };
    let archived = block
        .entries
        .iter()
        .take_while(|it| it.index <= last)
        .fold(block.before, Mark::followed_by);
    Ok((reader.chain_crc_at(last) == Some(archived.crc)).then_some((log, start)))
}

async fn write<H: Host>(
    host: &H,
    plan: &Plan<'_>,
    resumed: Option<(StoreLog<H>, u64)>,
    successor: &Successor,
    position: &AtomicU64,
) -> Result<History, RestoreError> {
    let config = plan.planner.config;
    let (mut log, from) = match resumed {
        Some(resumed) => resumed,
        None => {
            let mut log = open(host, config)?;
            if let Some(snapshot) = &plan.snapshot {
                log.install_snapshot(&snapshot.to_raft())?;
            }
            (log, plan.start())
        }
    };
    let copied = copy(&mut log, plan, from, position).await;
    log.begin_sync().await?;
    copied?;
    let keys = KeyFile::open_without_store(host.disk(), config)?;
    keys.keys().hear(&plan.planner.keys.wrapped());
    let manifests = plan.planner.runs.heads.iter().map(|head| &head.manifest);
    let term = manifests.clone().map(|it| it.end.term).fold(log.last_term().0, u64::max);
    log.set_hard_state(HardState { term, commit: log.last_index().0, ..HardState::default() });
    log.begin_sync().await?;
    let address = config.own_peer().address();
    let mut alone =
        GroupMembers::first([config.raft_id()].into(), [(config.raft_id(), address)].into());
    // Use the highest version, so that membership changes replayed from the log count as older.
    alone.version = manifests.map(|it| it.members_version).fold(1, u64::max);
    log.members_file().write(&alone)?;
    let history = successor.begin(&mut log, keys.keys()).await?;
    keys.store()?;
    // `backup make` copies a stopped member only if its files say that all entries are committed.
    let (term, commit) = (log.last_term().0, log.last_index().0);
    log.set_hard_state(HardState { term, commit, ..HardState::default() });
    log.begin_sync().await?;
    Ok(history)
}

/// Appends the entries that the log lacks from a block on, and saves the snapshots between them.
async fn copy<D: Disk>(
    log: &mut Log<D>,
    plan: &Plan<'_>,
    from: u64,
    position: &AtomicU64,
) -> Result<(), RestoreError> {
    let (head, last) = (plan.head, plan.cut.last);
    let (mut walk, mut syncing) = (head.walk(from, None), None);
    while log.last_index().0 < last.index
        && let Some((start, block)) = walk.next().await?
    {
        let mut block = block.map_err(|flaw| ends_at(head, log.last_index().0, flaw))?;
        check_chain(log, block.before)?;
        // A missing boundary snapshot is tolerated, as it is after a full disk.
        if start > plan.start()
            && start.is_multiple_of(head.manifest.segment_bytes)
            && let Ok(snapshot) = checked(head.run.snapshot(start, Some(block.before)).await)?
        {
            log.snapshots().save(snapshot.boundary, &snapshot.state)?;
        }
        block.entries.retain(|entry| entry.index > log.last_index() && entry.index.0 <= last.index);
        if block.entries.is_empty() {
            continue;
        }
        // A store is useless without its keys, so report a missing key now.
        block.entries.iter().try_for_each(|entry| plan.planner.keys.check_known(&entry.payload))?;
        log.append(&Vec::from_iter(block.entries.into_iter().map(Entry::from)))?;
        // One block is synced while the next one is appended.
        if let Some(earlier) = syncing.replace(log.begin_sync()) {
            earlier.await?;
        }
        position.store(log.tail().0, Ordering::Relaxed);
    }
    check_chain(log, last)
}

fn check_chain<D: Disk>(log: &Log<D>, Mark { index, crc, .. }: Mark) -> Result<(), RestoreError> {
    match log.reader().chain_crc_at(LogIndex(index)) == Some(crc) {
        true => Ok(()),
        false => {
            Err(RestoreError::Refused(format!("the archive's objects disagree at entry {index}")))
        }
    }
}

/// Returns the log position just after a snapshot, and the index, term and checksum of the last entry it covers.
fn start_of(snapshot: Option<&BoundarySnapshot>) -> (u64, Mark) {
    snapshot.map(|it| (it.boundary.position.0, it.boundary.into())).unwrap_or_default()
}

/// Builds the error for a lost block, past which the state cannot be replayed.
fn ends_at(head: &Head, index: u64, flaw: ArchiveError) -> RestoreError {
    match index >= head.whole_from.index {
        true => RestoreError::Refused(format!(
            "{flaw}, run raftmq backup give-up, or restore with --run {} --to {index}",
            head.run.name()
        )),
        false => flaw.into(),
    }
}
