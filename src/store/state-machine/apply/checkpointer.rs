//! Decides when the checkpoint of the state is saved.
//!
//! Invariant: a checkpoint is the state immediately after an entry. Saves reach the store in order: at most one is in
//! progress, and a save that started before a snapshot restore is dropped. The interval is measured in log bytes,
//! because a restart replays those. Each checkpoint is sealed with the digest of the whole state.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use raft_log::{LogIndex, Position};
use raftmq_base::read_lock::RwLock;

use crate::state::{Change, State};
use crate::store::checkpoint::{CheckpointStore, StateDigest, Tally, seal};
use crate::store::worker::Worker;

/// Maximum number of state items for which debug builds verify the incremental digest against a full one.
const VERIFIED_ITEMS_MAX: u64 = 256;
/// Number of pending state changes that triggers an early drain. Short-lived items would otherwise pile up until a
/// save.
const UNTAKEN_CHANGES_MAX: usize = 4_096;
/// Number of new state items that triggers an early save, because each is held in memory twice until saved.
const UNSAVED_ITEMS_MAX: usize = 16_384;

pub(crate) struct Checkpointer {
    store: Arc<Mutex<Box<dyn CheckpointStore>>>,
    worker: Arc<Worker>,
    /// A save is under way.
    busy: Arc<AtomicBool>,
    /// A save failed, so the next one holds the whole state.
    failed: Arc<AtomicBool>,
    generation: Arc<AtomicU64>,
    interval_bytes: u64,
    saved_at: Position,
    tally: Tally,
    /// Changes since the last save that were already taken from the state for a digest.
    changed: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// Like `changed`, for items created since the last save. Deleting such an item leaves nothing to save.
    created: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Whether the incremental and full digests last matched. They may differ after starting from an incorrect
    /// checkpoint.
    was_whole: bool,
}

impl Checkpointer {
    pub(crate) fn new(
        store: Box<dyn CheckpointStore>,
        worker: Arc<Worker>,
        interval_bytes: u64,
        saved_at: Position,
        tally: Tally,
    ) -> Checkpointer {
        Checkpointer {
            store: Arc::new(Mutex::new(store)),
            worker,
            busy: Arc::default(),
            failed: Arc::default(),
            generation: Arc::default(),
            interval_bytes,
            saved_at,
            tally,
            changed: BTreeMap::new(),
            created: BTreeMap::new(),
            was_whole: false,
        }
    }

    fn take_changes(&mut self, state: &mut State) {
        for change in state.take_changes() {
            let key = &change.0;
            let is_saved = !self.created.contains_key(key)
                && (self.tally.has(key) || self.changed.contains_key(key));
            self.tally.take([&change]);
            match change {
                (key, value) if is_saved => drop(self.changed.insert(key, value)),
                (key, Some(value)) => drop(self.created.insert(key, value)),
                (key, None) => drop(self.created.remove(&key)),
            }
        }
    }

    /// Drains the state's pending changes if there are too many.
    pub(super) fn take_changes_if_many(&mut self, state: &RwLock<State>) {
        if state.read().non_topic_change_count() >= UNTAKEN_CHANGES_MAX {
            self.take_changes(&mut state.write());
        }
    }

    /// Returns the digest of the state, with all changes so far.
    pub(super) fn digest(&mut self, state: &mut State) -> StateDigest {
        self.take_changes(state);
        let digest = self.tally.digest();
        if cfg!(debug_assertions) && digest.pieces <= VERIFIED_ITEMS_MAX {
            let mut whole = Tally::default();
            whole.take(&all_of(state));
            let is_whole = whole.digest() == digest;
            debug_assert!(is_whole || !self.was_whole, "the state notes every item that changes");
            self.was_whole = is_whole;
        }
        digest
    }

    /// Returns whether enough log was applied, or enough state was added, since the last save.
    pub(super) fn is_due(&self, applied_end: Position) -> bool {
        let enough = applied_end.0.saturating_sub(self.saved_at.0) >= self.interval_bytes
            || self.created.len() >= UNSAVED_ITEMS_MAX;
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
        let everything = self.failed.swap(false, Ordering::AcqRel);
        let seal = seal(self.digest(state), applied);
        debug_assert!(
            self.created.keys().all(|key| !self.changed.contains_key(key)),
            "a save has one value for each item"
        );
        let created =
            std::mem::take(&mut self.created).into_iter().map(|(key, value)| (key, Some(value)));
        let changed = std::mem::take(&mut self.changed).into_iter().chain(created);
        let mut changes = if everything { all_of(state) } else { changed.collect() };
        changes.push(seal);
        let generation = self.generation.load(Ordering::Acquire);
        let (store, busy, failed) =
            (Arc::clone(&self.store), Arc::clone(&self.busy), Arc::clone(&self.failed));
        let current = Arc::clone(&self.generation);
        self.worker.submit(move || {
            let mut store = store.lock();
            if current.load(Ordering::Acquire) == generation {
                let wiped = if everything { store.wipe() } else { Ok(()) };
                if let Err(error) = wiped.and_then(|()| store.save(&changes, applied)) {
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

    /// Replaces the checkpoint by a restored state.
    pub(super) fn replace(&mut self, state: &mut State, applied: LogIndex, log_start: Position) {
        self.saved_at = log_start;
        let (everything, tally) = full_checkpoint(state, applied);
        (self.tally, self.changed, self.created) = (tally, BTreeMap::new(), BTreeMap::new());
        let mut store = self.store.lock();
        self.generation.fetch_add(1, Ordering::AcqRel);
        let saved = store.wipe().and_then(|()| store.save(&everything, applied));
        self.failed.store(saved.is_err(), Ordering::Release);
        if let Err(error) = saved {
            tracing::warn!(%error, "cannot save checkpoint; a restart will replay more log");
        }
    }
}

/// Returns the whole state as the change set of an initial checkpoint.
pub(crate) fn full_checkpoint(state: &mut State, applied: LogIndex) -> (Vec<Change>, Tally) {
    drop(state.take_changes());
    let mut everything = all_of(state);
    let mut tally = Tally::default();
    tally.take(&everything);
    everything.push(seal(tally.digest(), applied));
    (everything, tally)
}

fn all_of(state: &State) -> Vec<Change> {
    state.entries().map(|(key, value)| (key, Some(value))).collect()
}
