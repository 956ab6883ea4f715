//! Decides when the checkpoint of the state is saved.
//!
//! Invariant: a checkpoint is the state immediately after an entry. Saves reach the store in order: at most one is in
//! progress, and a save that started before a snapshot restore is dropped. The interval is measured in log bytes,
//! because a restart replays those. Each checkpoint is sealed with the digest of the whole state.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use raft_log::{LogIndex, Position};

use crate::shared::{Shared, Unsaved};
use crate::state::State;
use crate::store::StoreError;
use crate::store::checkpoint::{CheckpointStore, StateDigest, Tally, seal};
use crate::store::worker::Worker;

/// Maximum number of state items for which debug builds verify the incremental digest against a full one.
const VERIFIED_ITEMS_MAX: u64 = 256;
/// Number of pending state changes that triggers an early drain. Short-lived items would otherwise pile up until a
/// save.
const UNTAKEN_CHANGES_MAX: usize = 4_096;
/// Bytes of changed rows that trigger an early drain, because a drain copies them while the state is locked.
const UNTAKEN_ROW_BYTES_MAX: usize = 1 << 20;
/// Number of new state items that triggers an early save, because each is held in memory twice until saved.
const UNSAVED_ITEMS_MAX: usize = 16_384;
/// While a snapshot is being written, a save waits for up to this many intervals. A restart then replays the log across
/// the snapshot's boundary, and writes it again.
const DEFERRED_INTERVALS_MAX: u64 = 16;
/// The whole state is saved in batches of about this size, so that it is not in memory twice.
const BATCH_BYTES: usize = 4 << 20;

pub(crate) struct Checkpointer {
    shared: Arc<Shared>,
    store: Arc<Mutex<Box<dyn CheckpointStore>>>,
    worker: Arc<Worker>,
    /// A save is under way.
    busy: Arc<AtomicBool>,
    /// A save failed, so the next one holds the whole state.
    failed: Arc<AtomicBool>,
    generation: Arc<AtomicU64>,
    interval_bytes: u64,
    saved_at: Position,
    /// Each view of the state that is not written yet holds a clone.
    views: Arc<()>,
    /// Whether the incremental and full digests last matched. They may differ after starting from an incorrect
    /// checkpoint.
    was_whole: bool,
}

impl Checkpointer {
    pub(crate) fn new(
        shared: Arc<Shared>,
        store: Box<dyn CheckpointStore>,
        worker: Arc<Worker>,
        interval_bytes: u64,
        saved_at: Position,
    ) -> Checkpointer {
        Checkpointer {
            shared,
            store: Arc::new(Mutex::new(store)),
            worker,
            busy: Arc::default(),
            failed: Arc::default(),
            generation: Arc::default(),
            interval_bytes,
            saved_at,
            views: Arc::default(),
            was_whole: false,
        }
    }

    /// Drains the state's pending changes if there are too many.
    pub(super) fn take_changes_if_many(&self) {
        let are_many = {
            let state = self.shared.state.read();
            state.non_topic_change_count() >= UNTAKEN_CHANGES_MAX
                || state.changed_row_bytes() >= UNTAKEN_ROW_BYTES_MAX
        };
        if are_many {
            let mut state = self.shared.state.write();
            self.shared.unsaved.lock().take_from(&mut state);
        }
    }

    /// Returns the digest of the state, with all changes so far.
    pub(super) fn digest(&mut self, state: &mut State) -> StateDigest {
        let mut unsaved = self.shared.unsaved.lock();
        unsaved.take_from(state);
        let digest = unsaved.tally.digest();
        if cfg!(debug_assertions) && digest.pieces <= VERIFIED_ITEMS_MAX {
            let is_whole = tally_of(state).digest() == digest;
            debug_assert!(is_whole || !self.was_whole, "the state notes every item that changes");
            self.was_whole = is_whole;
        }
        digest
    }

    /// Defers saves for as long as the result lives.
    pub(super) fn defer(&self) -> Arc<()> {
        Arc::clone(&self.views)
    }

    pub(super) fn is_deferred(&self) -> bool {
        Arc::strong_count(&self.views) > 1
    }

    /// Returns whether enough log was applied, or enough state was added, since the last save.
    pub(super) fn is_due(&self, applied_end: Position) -> bool {
        let intervals = if self.is_deferred() { DEFERRED_INTERVALS_MAX } else { 1 };
        let enough = applied_end.0.saturating_sub(self.saved_at.0) / intervals
            >= self.interval_bytes
            || self.shared.unsaved.lock().created_count() / intervals as usize >= UNSAVED_ITEMS_MAX;
        #[cfg(madsim)]
        let enough = enough || raftmq_base::hooks::buggify::early_checkpoint();
        enough && !self.busy.load(Ordering::Acquire)
    }

    /// Saves the changes since the last save. Does nothing while a save is under way.
    pub(super) fn save(&mut self, state: &mut State, applied: LogIndex, applied_end: Position) {
        if self.busy.swap(true, Ordering::AcqRel) {
            return;
        }
        self.saved_at = applied_end;
        let digest = self.digest(state);
        let whole = self.failed.swap(false, Ordering::AcqRel).then(|| state.clone());
        let mut changes = self.shared.unsaved.lock().drain();
        changes.push(seal(digest, applied));
        let generation = self.generation.load(Ordering::Acquire);
        let (store, busy, failed) =
            (Arc::clone(&self.store), Arc::clone(&self.busy), Arc::clone(&self.failed));
        let current = Arc::clone(&self.generation);
        self.worker.submit(move || {
            let mut store = store.lock();
            if current.load(Ordering::Acquire) == generation {
                let saved = match &whole {
                    Some(state) => save_whole(&mut **store, state, digest, applied),
                    None => store.save(&changes, applied),
                };
                if let Err(error) = saved {
                    tracing::warn!(%error, "cannot save checkpoint; a restart will replay more log");
                    failed.store(true, Ordering::Release);
                }
            }
            busy.store(false, Ordering::Release);
        });
    }

    /// Deletes the checkpoint, because this member's state has diverged from the group's.
    pub(super) fn forget(&mut self) {
        let mut store = self.store.lock();
        self.generation.fetch_add(1, Ordering::AcqRel);
        if let Err(error) = store.wipe() {
            tracing::error!(%error, "cannot remove the diverged checkpoint: delete it before the next start");
        }
    }

    /// Replaces the checkpoint and the shared state by a restored state.
    pub(super) fn replace(&mut self, state: State, applied: LogIndex, log_start: Position) {
        self.saved_at = log_start;
        let tally = tally_of(&state);
        {
            let mut store = self.store.lock();
            self.generation.fetch_add(1, Ordering::AcqRel);
            let saved = save_whole(&mut **store, &state, tally.digest(), applied);
            self.failed.store(saved.is_err(), Ordering::Release);
            if let Err(error) = saved {
                tracing::warn!(%error, "cannot save checkpoint; a restart will replay more log");
            }
        }
        let mut locked = self.shared.state.write();
        *self.shared.unsaved.lock() = Unsaved::after(tally);
        let former = std::mem::replace(&mut *locked, state);
        // Readers do not wait while a large state is freed.
        drop((locked, former));
    }
}

/// Returns the tally of all items of a state.
pub(crate) fn tally_of(state: &State) -> Tally {
    let mut tally = Tally::default();
    for (key, value) in state.entries() {
        tally.put(&key, &value);
    }
    tally
}

/// Replaces the checkpoint by a whole state. The seal comes last, so an interrupted save leaves no usable checkpoint.
pub(crate) fn save_whole(
    store: &mut dyn CheckpointStore,
    state: &State,
    digest: StateDigest,
    applied: LogIndex,
) -> Result<(), StoreError> {
    store.wipe()?;
    let (mut batch, mut batch_bytes) = (Vec::new(), 0);
    for (key, value) in state.entries() {
        batch_bytes += key.len() + value.len();
        batch.push((key, Some(value)));
        if batch_bytes >= BATCH_BYTES {
            store.save(&batch, applied)?;
            (batch, batch_bytes) = (Vec::new(), 0);
        }
    }
    batch.push(seal(digest, applied));
    store.save(&batch, applied)
}
