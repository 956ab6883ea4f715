//! A broker's background tasks for archiving and encryption.
//!
//! Invariant: no request waits for the archive, unless it reads a message that only the archive has.

mod archiver;
mod encryption;
mod identity;
mod members;
mod points;
mod read_back;
pub mod refill;
mod reindex;
pub mod report;
mod scrub;
pub mod set_back;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use raft_log::{Disk, LogReader, Position, SnapshotStore, StoredEntry};
use raftmq_archive::{Archive, ArchiveError, BlockCache, Manifest, Miss};
use raftmq_config::BrokerConfig;
use raftmq_encryption::Keys;
use raftmq_maintenance::KeyFile;
use raftmq_state_machine::StorageOptions;
use raftmq_state_machine::store::tiered::ArchivedLog;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::member::Member;

pub use self::encryption::check_key;
pub use self::members::archive_visibility_problem;
pub use self::read_back::read_back;

/// Any error of a storage task. It is shown to the operator, and the task retries.
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// State shared by a broker's storage tasks.
pub struct Storage {
    pub member: Arc<Member>,
    pub keys: Arc<Keys>,
    pub archive: Option<(Archive, Arc<Cache>)>,
    /// The directories that get new segments; empty if the log has only one directory.
    pub writable: Vec<PathBuf>,
    /// Configured log directories that could not be used.
    unused: Vec<PathBuf>,
    pub status: Mutex<Status>,
}

/// Status of the storage tasks. Each failure is that of the latest attempt.
#[derive(Default)]
pub struct Status {
    /// The archive run that this leader is writing.
    pub written: Option<UploadProgress>,
    /// On the leader: the archive contains everything that was applied as of this time.
    complete_at: Option<Instant>,
    /// When this leader first uploaded to that run.
    written_since: Option<Instant>,
    /// The newest runs that this member has seen in the archive.
    seen_runs: Vec<String>,
    /// When this member last listed the archive's runs or, as leader, read the archived tail back.
    seen_at: Option<Instant>,
    /// Whether this process has seen the archive's identity object.
    is_attached: bool,
    archive_failure: Option<String>,
    point_failure: Option<String>,
    read_back_failure: Option<String>,
    scrub_failure: Option<String>,
    /// When this leader last finished scrubbing the archive.
    scrubbed_ms: Option<i64>,
    /// Unrepairable archive corruption, by run and segment.
    pub damage: BTreeMap<(String, u64), ArchiveError>,
    /// Number of archive objects that were re-uploaded.
    pub repairs: u64,
    pub failures: u64,
    reindex_failure: Option<String>,
    /// Why segments that are due for offloading remain on local disk.
    pub offload_obstacle: Option<String>,
    key_file_failure: Option<String>,
    /// Why this leader is not using its configured key and cipher.
    key_obstacle: Option<String>,
}

/// Upload progress of an archive run.
#[derive(Debug, Clone)]
pub struct UploadProgress {
    pub run: String,
    /// The position range of the fully archived segments.
    pub segments: std::ops::Range<Position>,
    /// The end position of the last archived entry.
    end: Position,
    manifest: Manifest,
}

pub struct Cache(pub BlockCache);

impl ArchivedLog for Cache {
    fn entry_at_or_before(
        &self,
        run: &Arc<str>,
        until: Position,
        position: Position,
    ) -> Option<StoredEntry> {
        self.0.entry_at_or_before(run, until, position).ok()
    }

    fn prefetch(&self, run: &Arc<str>, positions: &[Position]) {
        self.0.prefetch(run, positions);
    }

    fn is_given_up(&self, run: &Arc<str>, until: Position, position: Position) -> bool {
        self.0.entry_at_or_before(run, until, position) == Err(Miss::GivenUp)
    }
}

/// The keys, the archive and the log's directories. They exist before the state machine, which reads through them.
pub struct Backends {
    keys: Arc<Keys>,
    archive: Option<(Archive, Arc<Cache>)>,
    writable: Vec<PathBuf>,
}

impl Backends {
    /// Prepares the backends without contacting the archive.
    pub fn new(config: &BrokerConfig, keys: &Arc<Keys>, writable: &[PathBuf]) -> Backends {
        let archive = config.archive_location().map(|location| {
            let archive = config.archive_at(&location);
            let bytes_max = config.tiered_store_cache_bytes;
            let segment_bytes = config.mapped_file_size_commit_log;
            (archive.clone(), Arc::new(Cache(BlockCache::new(archive, segment_bytes, bytes_max))))
        });
        Backends { keys: Arc::clone(keys), archive, writable: writable.to_vec() }
    }

    /// Returns the keys and archive access that the engine needs.
    pub fn options<D: Disk>(&self, file: &Arc<KeyFile<D>>) -> StorageOptions {
        StorageOptions {
            keys: Arc::clone(&self.keys),
            seal: file.seal(),
            former_keys: file.seal().map(|_| Arc::clone(file) as _),
            archive: self.archive.as_ref().map(|(_, cache)| Arc::clone(cache) as _),
        }
    }
}

impl Storage {
    pub fn new(member: Arc<Member>, Backends { keys, archive, writable }: Backends) -> Storage {
        let mut unused = member.config.directories().writable;
        unused.retain(|dir| !writable.is_empty() && !writable.contains(dir));
        Storage { member, keys, archive, writable, unused, status: Mutex::default() }
    }

    /// Returns whether an archive is configured.
    pub fn has_archive(&self) -> bool {
        self.archive.is_some()
    }
}

/// Starts the tasks of the features that are configured.
pub fn start<D: Disk, K: Disk>(
    storage: &Arc<Storage>,
    log: (LogReader<D>, SnapshotStore<D>),
    key_file: Arc<KeyFile<K>>,
) -> Vec<JoinHandle<()>> {
    let mut tasks = Vec::new();
    if let Some((archive, cache)) = storage.archive.clone() {
        if storage.member.config.archive_scrub_bytes_per_second > 0 {
            tasks.push(tokio::spawn(scrub::run(storage.clone(), archive.clone(), log.0.clone())));
        }
        let (points, jobs) = tokio::sync::mpsc::channel(points::QUEUED_MAX);
        tasks.extend([
            tokio::spawn(points::run(storage.clone(), archive.clone(), log.1.clone(), jobs)),
            tokio::spawn(archiver::run(storage.clone(), archive.clone(), log, points)),
            tokio::spawn(archiver::prune_in_time(storage.clone(), archive.clone())),
            tokio::spawn(reindex::run(storage.clone(), archive)),
            tokio::spawn(async move { cache.0.serve().await }),
        ]);
    }
    if key_file.seal().is_some() {
        tasks.push(tokio::spawn(encryption::run(storage.clone(), key_file)));
    }
    tasks
}

/// Records the outcome of an attempt, and logs a failure that is new.
fn note(slot: &mut Option<String>, failure: Option<String>, what: &str) {
    match (&slot, &failure) {
        (None, Some(reason)) => tracing::warn!(reason, "{what}"),
        (Some(_), None) => tracing::info!("resolved: {what}"),
        _ => {}
    }
    *slot = failure;
}

impl Status {
    /// Records why segments cannot be offloaded, or clears the reason.
    pub fn note_offload(&mut self, obstacle: Option<String>) {
        note(&mut self.offload_obstacle, obstacle, "segments stay on the members' disks");
    }
}
