//! The released form of [`crate::GroupOptions`], without keys and archive. Programs list every field.

use std::path::Path;
use std::sync::Arc;

use raft_log::{Disk, Log, LogIndex};

use crate::apply::EffectsSink;
use crate::host::Host;
use crate::open::{StateSnapshot, StorageOptions};
use crate::shared::DedupLimits;
use crate::store::StoreError;
use crate::store::checkpoint::CheckpointStore;
use crate::store::files::DerivedFiles;
use crate::store::log::CommittedLog;
use crate::store::worker::Worker;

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
        crate::open::GroupOptions::of_log(log, host, dir, extent_bytes, sink).map(GroupOptions::of)
    }

    pub(crate) fn of(options: crate::open::GroupOptions) -> GroupOptions {
        GroupOptions {
            log: options.log,
            last_index: options.last_index,
            snapshot: options.snapshot,
            files: options.files,
            extent_bytes: options.extent_bytes,
            checkpoint: options.checkpoint,
            checkpoint_interval_bytes: options.checkpoint_interval_bytes,
            dedup: options.dedup,
            worker: options.worker,
            sink: options.sink,
        }
    }

    pub(super) fn into_current(self) -> crate::open::GroupOptions {
        crate::open::GroupOptions {
            log: self.log,
            last_index: self.last_index,
            snapshot: self.snapshot,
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
