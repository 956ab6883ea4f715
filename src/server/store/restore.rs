//! Makes a member's store from an archive, as of one moment. The member then founds a successor history alone.
//!
//! Invariant: a marker keeps brokers from the store until it is complete. A restore that fails removes what it wrote,
//! and one that was interrupted begins anew.

mod plan;

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Bytes, BytesMut};
use raft::eraftpb::{Entry, HardState};
use raft_log::{
    Disk, DiskFile as _, EntryKind, History, HistoryRecord, HistoryState, Log, LogError,
    Membership, StoredEntry,
};
use raftmq_archive::{ArchiveError, Mark, Moment};
use raftmq_config::BrokerConfig;
use raftmq_encryption::{Envelope, KeyError, Keys, Seal};
use raftmq_engine::host::Host;
use raftmq_engine::state::{Command, CommandBatch, Kind, LEVEL, MarkRestored, payload};
use raftmq_engine::store::decrypting::decrypt_payload;
use raftmq_replication::{Listen, StartError, forced};

pub use self::plan::{Plan, Target, time_text};
use super::{KeyFile, KeyFileError};

/// In the store's root, while a restore writes.
const MARKER: &str = "unfinished-restore";
const DERIVED: [&str; 2] = ["checkpoint", "extents"];

/// Why a store is not restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The request does not fit the archive or the store.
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
    /// The new history cannot be begun.
    #[error(transparent)]
    History(#[from] StartError),
    /// A directory fails.
    #[error("{0}: {1}")]
    Directory(PathBuf, io::Error),
}

/// A finished restore.
#[derive(Debug, Clone)]
pub struct Restored {
    /// The last entry that was restored.
    pub moment: Moment,
    /// The history that begins there.
    pub history: History,
}

/// Keeps a broker from serving a part of a log.
///
/// # Errors
/// When the store has the marker.
pub fn refuse_unfinished(disk: &impl Disk, root: &Path) -> io::Result<()> {
    match disk.exists(&root.join(MARKER))? {
        true => Err(io::Error::other("it holds an unfinished restore; run `raftmq restore` again")),
        false => Ok(()),
    }
}

/// Writes the store. `position` shows how far the log reaches meanwhile.
///
/// # Errors
/// See [`RestoreError`]. The store's directories are empty then, unless they were not before.
pub async fn restore<H: Host>(
    host: &H,
    config: &BrokerConfig,
    plan: &Plan,
    position: &AtomicU64,
) -> Result<Restored, RestoreError> {
    let (disk, root) = (host.disk(), &config.store_path_root_dir);
    let (archived, own) = (plan.head.manifest.segment_bytes, config.mapped_file_size_commit_log);
    if archived != own {
        return Err(RestoreError::Refused(format!(
            "the archived log has segments of another size: set mappedFileSizeCommitLog={archived}"
        )));
    }
    let marker = root.join(MARKER);
    let in_root = |error| RestoreError::Directory(root.clone(), error);
    match disk.exists(&marker).map_err(in_root)? {
        true => empty(&disk, config)?,
        false => refuse_used(&disk, config)?,
    }
    let keys = KeyFile::open(disk.clone(), config)?;
    keys.keys().hear(&plan.former_keys);
    let mark = || {
        disk.create_dir_all(root)?;
        if !disk.exists(&marker)? {
            disk.create(&marker)?.sync_now()?;
        }
        disk.sync_dir(root)
    };
    mark().map_err(in_root)?;
    let restored = write(host, config, plan, &keys, position).await;
    if restored.is_err() {
        empty(&disk, config)?;
    }
    disk.remove(&marker).and_then(|()| disk.sync_dir(root)).map_err(in_root)?;
    restored
}

fn log_directories(config: &BrokerConfig) -> Vec<PathBuf> {
    let directories = config.directories();
    [directories.further(), vec![directories.first]].concat()
}

/// The files in one of the log's directories, but for those that are not the log's.
fn files_in(disk: &impl Disk, dir: &Path) -> Result<Vec<String>, RestoreError> {
    match disk.list(dir) {
        Ok(names) => {
            Ok(names.into_iter().filter(|name| name != MARKER && name != "lock").collect())
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(RestoreError::Directory(dir.to_owned(), error)),
    }
}

fn refuse_used(disk: &impl Disk, config: &BrokerConfig) -> Result<(), RestoreError> {
    let refused = |dir: &Path| {
        let dir = dir.display();
        RestoreError::Refused(format!(
            "{dir} is not empty: move it away, or name another directory"
        ))
    };
    for dir in log_directories(config) {
        if !files_in(disk, &dir)?.is_empty() {
            return Err(refused(&dir));
        }
    }
    // The state of another log might seem to fit the restored one.
    for dir in DERIVED.map(|name| config.store_path_root_dir.join(name)) {
        if !files_in(disk, &dir)?.is_empty() {
            return Err(refused(&dir));
        }
    }
    Ok(())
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

async fn write<H: Host>(
    host: &H,
    config: &BrokerConfig,
    plan: &Plan,
    keys: &KeyFile<H::Disk>,
    position: &AtomicU64,
) -> Result<Restored, RestoreError> {
    let (disk, options) = (config.log_disk(host)?, config.log_options(host));
    let mut log = Log::open(disk, &config.store_path_dledger_commit_log, options)?;
    keys.store()?;
    let mut cut = Cut::new(plan, keys.keys());
    copy(&mut log, &mut cut, position).await?;
    refuse_other_archive(config, &cut.tiers).await?;

    let (index, term) = (log.last_index().0 + 1, log.last_term().0.max(1));
    log.append(&[Entry { index, term, data: cut.last_payload(index)?, ..Entry::default() }])?;
    log.begin_sync().await?;
    log.set_hard_state(HardState {
        term: plan.term.max(term),
        commit: index,
        ..HardState::default()
    });
    log.begin_sync().await?;
    let address = config.own_peer().address();
    let alone =
        Membership::first([config.raft_id()].into(), [(config.raft_id(), address.clone())].into());
    // The log's own changes of members are replayed, and must count as older.
    log.members_file().store(&Membership { version: plan.members_version.max(1), ..alone })?;
    log.history_file().store(&HistoryRecord::new(HistoryState::Committed, plan.newest.clone()))?;
    let options = config.replica_options(Listen::Address(address.clone()));
    let history = forced::begin_successor(&mut log, &options, address).await?;
    Ok(Restored { moment: Moment { index: index - 1, stored_ms: cut.stored_ms }, history })
}

/// Appends the archive's entries up to the target, and saves the snapshots between them.
async fn copy<D: Disk>(
    log: &mut Log<D>,
    cut: &mut Cut<'_>,
    position: &AtomicU64,
) -> Result<(), RestoreError> {
    let plan = cut.plan;
    let (run, from) = (&plan.head.run, plan.from.position());
    if from > 0 {
        let snapshot = run.snapshot(from, plan.from.manifest.end).await?;
        cut.note_key(&snapshot.state)?;
        log.install_snapshot(&snapshot.to_raft())?;
    }
    let (mut walk, mut syncing) = (plan.head.walk(&plan.from), None);
    while !cut.is_reached
        && let Some((start, block)) = walk.next().await?
    {
        let (before, last): (Mark, Mark) = (block.before, block.last);
        let mut entries: Vec<Entry> = Vec::with_capacity(block.entries.len());
        for entry in block.entries {
            if cut.takes(&entry)? {
                entries.push(entry.into());
            }
        }
        if entries.is_empty() {
            continue;
        }
        if start > from && plan.points.binary_search(&start).is_ok() {
            let snapshot = run.snapshot(start, before).await?;
            log.snapshots().save(snapshot.boundary, &snapshot.state)?;
        }
        log.append(&entries)?;
        let crc = log.reader().chain_crc_at(raft_log::LogIndex(last.index));
        if crc.is_some_and(|crc| crc != last.crc) {
            let reason = format!("entry {} does not lie where the archive has it", last.index);
            return Err(RestoreError::Refused(reason));
        }
        // One block is synced while the next one is appended.
        if let Some(earlier) = syncing.replace(log.begin_sync()) {
            earlier.await?;
        }
        position.store(log.tail().0, Ordering::Relaxed);
    }
    Ok(log.begin_sync().await?)
}

/// Messages that had left the members' disks are not copied, so the member has to find them in its own archive.
async fn refuse_other_archive(
    config: &BrokerConfig,
    tiers: &BTreeSet<String>,
) -> Result<(), RestoreError> {
    let runs = match config.archive_location() {
        Some(location) if !tiers.is_empty() => config.archive_at(&location).runs().await?,
        _ => Vec::new(),
    };
    match tiers.iter().find(|tier| !runs.iter().any(|run| run.name() == *tier)) {
        Some(tier) => Err(RestoreError::Refused(format!(
            "at that moment older messages were only in run {tier} of the group's archive: name that archive, or a \
             copy of it, in the configuration"
        ))),
        None => Ok(()),
    }
}

/// Finds the last entry of the target, and notes what the entries up to it say.
struct Cut<'a> {
    plan: &'a Plan,
    keys: &'a Keys,
    is_reached: bool,
    stored_ms: i64,
    seal: Option<Seal>,
    /// The runs that hold older messages.
    tiers: BTreeSet<String>,
}

impl<'a> Cut<'a> {
    fn new(plan: &'a Plan, keys: &'a Keys) -> Cut<'a> {
        let state = &plan.last_point.state;
        let (stored_ms, tiers) = (state.stored_ms, state.tiers.iter().cloned().collect());
        Cut { plan, keys, is_reached: false, stored_ms, seal: None, tiers }
    }

    /// A store is of no use without its keys, so a missing one is named now.
    fn note_key(&mut self, bytes: &[u8]) -> Result<(), KeyError> {
        let Ok(Envelope { seal, .. }) = Envelope::of(bytes) else { return Ok(()) };
        if self.seal.replace(seal) != Some(seal) && !self.keys.known().contains(&seal.key) {
            return Err(KeyError::Unknown(seal.key));
        }
        Ok(())
    }

    fn takes(&mut self, entry: &StoredEntry) -> Result<bool, RestoreError> {
        self.is_reached |= matches!(self.plan.target, Target::Index(last) if entry.index.0 > last);
        if self.is_reached || entry.kind != EntryKind::Normal || entry.payload.is_empty() {
            return Ok(!self.is_reached);
        }
        if entry.position.0 >= self.plan.last_point.position() {
            let (mut position, mut bytes) = (entry.payload_position, entry.payload.clone());
            decrypt_payload(self.keys, entry.index, &mut position, &mut bytes)?;
            if payload::level(&bytes) > LEVEL {
                let reason = "a newer version of raftmq wrote this log: restore it with that one";
                return Err(RestoreError::Refused(reason.to_owned()));
            }
            // An entry that does not parse is void on every member.
            if let Ok(parsed) = payload::parse(&bytes) {
                self.note_batch(parsed.batch);
            }
        }
        if !self.is_reached {
            self.note_key(&entry.payload)?;
        }
        Ok(!self.is_reached)
    }

    fn note_batch(&mut self, batch: CommandBatch) {
        if matches!(self.plan.target, Target::Time(last_ms) if batch.store_timestamp_ms > last_ms) {
            self.is_reached = true;
            return;
        }
        self.stored_ms = self.stored_ms.max(batch.store_timestamp_ms);
        for command in batch.commands {
            if let Some(Kind::Offload(tier)) = command.kind {
                self.tiers.insert(tier.run);
            }
        }
    }

    /// The entry that marks the restore. The only member runs this program, so the level may rise.
    fn last_payload(&self, index: u64) -> Result<Bytes, KeyError> {
        let commands =
            vec![Command::raise_level(LEVEL), Kind::MarkRestored(MarkRestored {}).into()];
        let store_timestamp_ms = self.stored_ms.max(self.plan.head.whole_from.stored_ms);
        let mut bytes = BytesMut::new();
        payload::begin(&CommandBatch { commands, store_timestamp_ms }, 0, &mut bytes);
        match self.seal {
            Some(seal) => self.keys.encrypt(seal, index, &bytes).map(Bytes::from),
            None => Ok(bytes.freeze()),
        }
    }
}
