//! The simulated checkpoint store, which may lose saves on power loss.
//!
//! Invariant: like the real store, it returns a complete earlier save or nothing, unless its pages are corrupt. While
//! unreadable, it stores nothing. A save by a terminated process has no effect.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raft_log::LogIndex;
use raftmq_state_machine::state::Change;
use raftmq_state_machine::store::StoreError;
use raftmq_state_machine::store::checkpoint::{
    Checkpoint, CheckpointStore, sealed_as_it_is, unseal,
};

use crate::dice::Dice;

/// The number of recent saves to which a power loss may roll back.
const KEPT: usize = 3;

type Content = (LogIndex, BTreeMap<Vec<u8>, Vec<u8>>);

/// A copy of the content of a [`CheckpointStorage`].
pub struct Saved(Vec<Content>);

/// The saved checkpoints of one broker. Clones share them.
#[derive(Clone, Default)]
pub struct CheckpointStorage {
    /// The newest save is the last.
    saved: Arc<Mutex<Vec<Content>>>,
    life: Arc<AtomicU64>,
    /// The disk cannot read the checkpoint.
    unreadable: Arc<AtomicBool>,
}

impl CheckpointStorage {
    fn saved(&self) -> MutexGuard<'_, Vec<Content>> {
        self.saved.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Opens the storage for a process that starts now.
    pub fn open(&self) -> SimCheckpoint {
        SimCheckpoint { home: self.clone(), life: self.life.load(Ordering::Relaxed) }
    }

    /// The process that used the storage has ended.
    pub fn process_ended(&self) {
        self.life.fetch_add(1, Ordering::Relaxed);
    }

    /// Removes all saves.
    pub fn lose(&self) {
        self.saved().clear();
        self.unreadable.store(false, Ordering::Relaxed);
    }

    /// Makes the checkpoint unreadable until a process creates a new checkpoint.
    pub fn lose_pages(&self) {
        self.unreadable.store(true, Ordering::Relaxed);
    }

    /// Corrupts the newest save as an overwritten page would: some adjacent key-value pairs are removed or altered.
    /// Returns false if there is nothing to corrupt.
    pub fn damage(&self, dice: &mut Dice) -> bool {
        let mut saved = self.saved();
        let Some((_, entries)) = saved.last_mut().filter(|(_, entries)| !entries.is_empty()) else {
            return false;
        };
        let (first, count) = (dice.below(entries.len()), 1 + dice.below(8));
        let hit: Vec<Vec<u8>> = entries.keys().skip(first).take(count).cloned().collect();
        for key in hit {
            match entries.get_mut(&key).and_then(|value| value.last_mut()) {
                Some(byte) if dice.one_in(2) => *byte ^= 1 << dice.below(8),
                _ => drop(entries.remove(&key)),
            }
        }
        true
    }

    /// Removes a topic from the newest save and recomputes its checksum, as if the state had diverged before it was
    /// saved. The file itself looks intact. Returns false if the save has no topic.
    pub fn falsify(&self, dice: &mut Dice) -> bool {
        const TOPIC: u8 = 1;
        let mut saved = self.saved();
        let Some((applied, entries)) = saved.last_mut() else { return false };
        let pieces = entries.iter().map(|(key, value)| (key.clone(), value.clone())).collect();
        let Some((mut kept, _)) = unseal(Checkpoint { applied: *applied, entries: pieces }) else {
            return false;
        };
        let topics =
            kept.entries.iter().enumerate().filter(|(_, (key, _))| key.starts_with(&[TOPIC]));
        let topics: Vec<usize> = topics.map(|(number, _)| number).collect();
        if topics.is_empty() {
            return false;
        }
        kept.entries.remove(dice.pick(&topics));
        *entries = sealed_as_it_is(kept).entries.into_iter().collect();
        true
    }

    /// A copy of all saves, for [`CheckpointStorage::put_back`].
    pub fn copy(&self) -> Saved {
        Saved(self.saved().clone())
    }

    /// Replaces all saves by those of a copy.
    pub fn put_back(&self, copy: &Saved) {
        self.saved().clone_from(&copy.0);
    }

    /// Simulates a power loss: keeps the newest save, or rolls back to an older save or to none.
    pub fn lose_power(&self, dice: &mut Dice) {
        let mut saved = self.saved();
        let keep = dice.below(saved.len() + 1);
        saved.truncate(keep);
    }
}

/// A process's access to a [`CheckpointStorage`].
pub struct SimCheckpoint {
    home: CheckpointStorage,
    life: u64,
}

impl SimCheckpoint {
    fn alive(&self) -> bool {
        self.home.life.load(Ordering::Relaxed) == self.life
    }

    fn is_readable(&self) -> bool {
        !self.home.unreadable.load(Ordering::Relaxed)
    }
}

impl CheckpointStore for SimCheckpoint {
    fn load(&mut self) -> Option<Checkpoint> {
        let saved = self.home.saved();
        let (applied, entries) = saved.last().filter(|_| self.is_readable())?;
        let entries = entries.iter().map(|(key, value)| (key.clone(), value.clone()));
        Some(Checkpoint { applied: *applied, entries: entries.collect() })
    }

    fn save(&mut self, changes: &[Change], applied: LogIndex) -> Result<(), StoreError> {
        if !self.alive() {
            return Ok(());
        }
        if !self.is_readable() {
            let (name, message) = ("checkpoint".to_owned(), "a page cannot be read".to_owned());
            return Err(StoreError::File { name, message });
        }
        let mut saved = self.home.saved();
        let mut entries = saved.last().map(|(_, entries)| entries.clone()).unwrap_or_default();
        for (key, value) in changes {
            match value {
                Some(value) => drop(entries.insert(key.clone(), value.clone())),
                None => drop(entries.remove(key)),
            }
        }
        saved.push((applied, entries));
        if saved.len() > KEPT {
            saved.remove(0);
        }
        Ok(())
    }

    fn wipe(&mut self) -> Result<(), StoreError> {
        if self.alive() {
            self.home.lose();
        }
        Ok(())
    }
}
