//! The released form of [`crate::GroupOptions`], without keys and archive. Programs list every field.

use std::io::{Cursor, Read as _};
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use raft_log::{Disk, Log, LogIndex, SnapshotStore};

use crate::apply::EffectsSink;
use crate::host::Host;
use crate::open::{StorageOptions, StoredState, newest_state, unreadable};
use crate::shared::DedupLimits;
use crate::store::StoreError;
use crate::store::checkpoint::CheckpointStore;
use crate::store::files::DerivedFiles;
use crate::store::log::CommittedLog;
use crate::store::worker::Worker;

/// A snapshot of the state at a segment's boundary, in memory.
pub struct StateSnapshot {
    /// The last entry included in the snapshot.
    pub index: LogIndex,
    /// The bytes that [`raftmq_replication::machine::Machine::snapshot`] gave.
    pub state: Bytes,
}

impl StateSnapshot {
    fn read(mut stored: StoredState) -> Result<StateSnapshot, StoreError> {
        let mut state = Vec::new();
        stored.state.read_to_end(&mut state).map_err(unreadable)?;
        Ok(StateSnapshot { index: stored.index, state: state.into() })
    }
}

/// Returns the newest snapshot from which the log can be replayed. Corrupt snapshots are skipped.
///
/// # Errors
/// When the snapshots cannot be read.
pub fn newest_snapshot<D: Disk>(
    snapshots: &SnapshotStore<D>,
    last_index: LogIndex,
) -> Result<Option<StateSnapshot>, StoreError> {
    newest_state(snapshots, last_index)?.map(StateSnapshot::read).transpose()
}

/// See [`crate::GroupOptions`], which documents the fields.
pub struct GroupOptions {
    pub log: Arc<dyn CommittedLog>,
    pub last_index: LogIndex,
    pub snapshot: Option<StateSnapshot>,
    pub files: Arc<dyn DerivedFiles>,
    pub extent_bytes: u64,
    pub checkpoint: Box<dyn CheckpointStore>,
    pub checkpoint_interval_bytes: u64,
    pub dedup: DedupLimits,
    pub worker: Arc<Worker>,
    pub sink: Arc<dyn EffectsSink>,
}

impl GroupOptions {
    /// Builds the default options for a log, with the extent indexes and the checkpoint in `dir`. A dedicated thread
    /// writes those files.
    ///
    /// # Errors
    /// When the derived files or the log's snapshots cannot be read.
    pub fn of_log<H: Host>(
        log: &Log<H::Disk>,
        host: &H,
        dir: &Path,
        extent_bytes: u64,
        sink: Arc<dyn EffectsSink>,
    ) -> Result<GroupOptions, StoreError> {
        GroupOptions::of_any_log(log, host, dir, extent_bytes, sink)
    }

    /// Like [`GroupOptions::of_log`], for a log on another kind of disk than the host's.
    ///
    /// # Errors
    /// Same as [`GroupOptions::of_log`].
    pub fn of_any_log(
        log: &Log<impl Disk>,
        host: &impl Host,
        dir: &Path,
        extent_bytes: u64,
        sink: Arc<dyn EffectsSink>,
    ) -> Result<GroupOptions, StoreError> {
        crate::open::GroupOptions::of_log(log, host, dir, extent_bytes, sink)
            .and_then(GroupOptions::of)
    }

    pub(crate) fn of(options: crate::open::GroupOptions) -> Result<GroupOptions, StoreError> {
        Ok(GroupOptions {
            log: options.log,
            last_index: options.last_index,
            snapshot: options.snapshot.map(StateSnapshot::read).transpose()?,
            files: options.files,
            extent_bytes: options.extent_bytes,
            checkpoint: options.checkpoint,
            checkpoint_interval_bytes: options.checkpoint_interval_bytes,
            dedup: options.dedup,
            worker: options.worker,
            sink: options.sink,
        })
    }

    pub(super) fn into_current(self) -> crate::open::GroupOptions {
        crate::open::GroupOptions {
            log: self.log,
            last_index: self.last_index,
            snapshot: self
                .snapshot
                .map(|it| StoredState { index: it.index, state: Box::new(Cursor::new(it.state)) }),
            files: self.files,
            extent_bytes: self.extent_bytes,
            checkpoint: self.checkpoint,
            checkpoint_interval_bytes: self.checkpoint_interval_bytes,
            dedup: self.dedup,
            worker: self.worker,
            sink: self.sink,
            storage: StorageOptions::default(),
        }
    }
}
