//! What a broker does for its archive and its encryption.
//!
//! Invariant: no request waits for the archive, unless it reads a message that only the archive has.

mod archiver;
mod encryption;
mod identity;
mod members;
mod read_back;
mod reindex;
pub mod report;
mod restored;
mod scrub;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use raft_log::{Disk, LogReader, Position, SnapshotStore, StoredEntry};
use raftmq_archive::{Archive, ArchiveError, BlockCache, Manifest, Miss};
use raftmq_config::BrokerConfig;
use raftmq_encryption::Keys;
use raftmq_engine::StorageOptions;
use raftmq_engine::store::tiered::ArchivedLog;
use tokio::task::JoinHandle;
use tokio::time::Instant;

pub use self::encryption::check_key;
pub use self::members::doubt_of_members;
pub use self::read_back::read_back;
use super::core::Core;
use crate::store::KeyFile;

/// Whatever fails is shown to the operator, and tried again.
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The parts that a broker's tasks share.
pub struct Storage {
    pub keys: Arc<Keys>,
    pub archive: Option<(Archive, Arc<Cache>)>,
    /// The directories that get new segments; none if the log has only one.
    pub writable: Vec<PathBuf>,
    /// Configured directories that could not be taken into use.
    unused: Vec<PathBuf>,
    pub status: Mutex<Status>,
}

/// What the tasks have found. A failure is that of the last attempt.
#[derive(Default)]
pub struct Status {
    /// The run that this leader writes.
    pub written: Option<Written>,
    /// While this member leads: the archive has all that was applied at this time.
    complete_at: Option<Instant>,
    /// The newest runs that this member has seen in the archive.
    seen_runs: Vec<String>,
    /// When this member last listed the runs or, as leader, read the tail back.
    seen_at: Option<Instant>,
    /// This process has seen the archive's identity.
    is_attached: bool,
    archive_failure: Option<String>,
    read_back_failure: Option<String>,
    scrub_failure: Option<String>,
    /// When this leader last finished a pass over the archive.
    scrubbed_ms: Option<i64>,
    /// A flaw that cannot be repaired, by run and segment.
    pub damage: BTreeMap<(String, u64), ArchiveError>,
    /// The objects that were uploaded again.
    pub repairs: u64,
    pub failures: u64,
    reindex_failure: Option<String>,
    /// Why segments that are due to leave the disks stay.
    pub offload_obstacle: Option<String>,
    key_file_failure: Option<String>,
    /// Why this leader does not encrypt as it is configured.
    key_obstacle: Option<String>,
}

/// How far a run is written.
#[derive(Debug, Clone)]
pub struct Written {
    pub run: String,
    /// The segments that it has whole.
    pub segments: std::ops::Range<Position>,
    /// Where its last entry ends.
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

impl Storage {
    /// Nothing is asked of the archive yet.
    pub fn new(config: &BrokerConfig, keys: &Arc<Keys>, writable: &[PathBuf]) -> Storage {
        let archive = config.archive_location().map(|location| {
            let archive = config.archive_at(&location);
            let bytes_max = config.tiered_store_cache_bytes;
            let segment_bytes = config.mapped_file_size_commit_log;
            (archive.clone(), Arc::new(Cache(BlockCache::new(archive, segment_bytes, bytes_max))))
        });
        let mut unused = config.directories().writable;
        unused.retain(|dir| !writable.is_empty() && !writable.contains(dir));
        let (keys, writable) = (Arc::clone(keys), writable.to_vec());
        Storage { keys, archive, writable, unused, status: Mutex::default() }
    }

    /// Whether an archive is configured.
    pub fn has_archive(&self) -> bool {
        self.archive.is_some()
    }

    /// What the group needs of this.
    pub fn options<D: Disk>(&self, file: &Arc<KeyFile<D>>) -> StorageOptions {
        StorageOptions {
            keys: Arc::clone(&self.keys),
            seal: file.seal(),
            former_keys: file.seal().map(|_| Arc::clone(file) as _),
            archive: self.archive.as_ref().map(|(_, cache)| Arc::clone(cache) as _),
        }
    }
}

/// Starts the tasks of the features that are configured.
pub fn start<D: Disk, K: Disk>(
    core: &Arc<Core>,
    log: (LogReader<D>, SnapshotStore<D>),
    key_file: Arc<KeyFile<K>>,
) -> Vec<JoinHandle<()>> {
    let mut tasks = Vec::new();
    if let Some((archive, cache)) = core.storage.archive.clone() {
        if core.config.archive_scrub_bytes_per_second > 0 {
            tasks.push(tokio::spawn(scrub::run(core.clone(), archive.clone(), log.0.clone())));
        }
        tasks.extend([
            tokio::spawn(archiver::run(core.clone(), archive.clone(), log)),
            tokio::spawn(archiver::prune_in_time(core.clone(), archive.clone())),
            tokio::spawn(reindex::run(core.clone(), archive)),
            tokio::spawn(async move { cache.0.serve().await }),
        ]);
    }
    if key_file.seal().is_some() {
        tasks.push(tokio::spawn(encryption::run(core.clone(), key_file)));
    }
    tasks
}

/// Notes the outcome of an attempt, and logs a failure that is new.
fn note(slot: &mut Option<String>, failure: Option<String>, what: &str) {
    match (&slot, &failure) {
        (None, Some(reason)) => tracing::warn!(reason, "{what}"),
        (Some(_), None) => tracing::info!("no longer: {what}"),
        _ => {}
    }
    *slot = failure;
}

impl Status {
    /// Notes why segments stay on the disks, or that nothing keeps them.
    pub fn note_offload(&mut self, obstacle: Option<String>) {
        note(&mut self.offload_obstacle, obstacle, "segments stay on the members' disks");
    }
}
