//! The changes that were taken from the state since its last checkpoint, and the tally that includes them.
//!
//! Invariant: neither the digest nor the next checkpoint depends on when changes are taken. So any holder of the
//! state's write lock may take them, to learn the state's exact size.

use std::collections::BTreeMap;

use crate::state::{Change, State};
use crate::store::checkpoint::Tally;

#[derive(Default)]
pub(crate) struct Unsaved {
    pub tally: Tally,
    changed: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// Like `changed`, for items created since the last save. Deleting such an item leaves nothing to save.
    created: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Unsaved {
    /// No changes, after a checkpoint with this tally.
    pub fn after(tally: Tally) -> Unsaved {
        Unsaved { tally, ..Unsaved::default() }
    }

    /// Takes the state's pending changes.
    pub fn take_from(&mut self, state: &mut State) {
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

    pub fn created_count(&self) -> usize {
        self.created.len()
    }

    /// Returns the changes for a checkpoint, and forgets them.
    pub fn drain(&mut self) -> Vec<Change> {
        debug_assert!(
            self.created.keys().all(|key| !self.changed.contains_key(key)),
            "a save has one value for each item"
        );
        let created =
            std::mem::take(&mut self.created).into_iter().map(|(key, value)| (key, Some(value)));
        std::mem::take(&mut self.changed).into_iter().chain(created).collect()
    }
}
