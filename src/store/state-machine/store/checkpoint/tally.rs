//! One digest over all state items, updated with each changed state item.
//!
//! Invariant: the digest depends only on the state items, not on their order. So members with the same state have the
//! same digest, and a checkpoint is used only if its state items give the digest that was saved with them.

use raft_log::LogIndex;
use raftmq_base::hash::{FastMap, hash_bytes};

use super::Checkpoint;
use crate::state::Change;

/// The key of the seal, the item that stores the checkpoint's digest. No state item has this key. An older version
/// rebuilds a checkpoint that contains it.
const SEAL_KEY: &[u8] = b"\xffseal";

/// The digest of all state items.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct StateDigest {
    /// The number of state items.
    pub pieces: u64,
    /// The sum of the items' hashes.
    pub sum: u64,
}

/// The hashes and lengths of all state items.
#[derive(Debug, Clone, Default)]
pub struct Tally {
    /// The hash and the length of each state item, by the hash of its key.
    hashes: FastMap<u64, (u64, u64)>,
    sum: u64,
    bytes: u64,
}

impl Tally {
    /// Updates the hashes for changed state items.
    pub fn take<'a>(&mut self, changes: impl IntoIterator<Item = &'a Change>) {
        for (key, value) in changes {
            match value {
                Some(value) => {
                    self.put(key, value);
                }
                None => {
                    let before = self.hashes.remove(&hash_bytes(0, key));
                    self.subtract(before);
                }
            }
        }
    }

    /// Adds an item to the digest, replacing any with the same key. Returns whether there was one.
    pub(crate) fn put(&mut self, key: &[u8], value: &[u8]) -> bool {
        let bytes = (key.len() + value.len()) as u64;
        let key = hash_bytes(0, key);
        let hash = hash_bytes(key, value);
        let before = self.hashes.insert(key, (hash, bytes));
        self.subtract(before);
        (self.sum, self.bytes) = (self.sum.wrapping_add(hash), self.bytes + bytes);
        before.is_some()
    }

    fn subtract(&mut self, item: Option<(u64, u64)>) {
        let (hash, bytes) = item.unwrap_or_default();
        (self.sum, self.bytes) = (self.sum.wrapping_sub(hash), self.bytes - bytes);
    }

    /// Returns the length of all keys and values.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns whether a state item exists.
    pub(crate) fn has(&self, key: &[u8]) -> bool {
        self.hashes.contains_key(&hash_bytes(0, key))
    }

    /// Returns the digest of all state items.
    pub fn digest(&self) -> StateDigest {
        StateDigest { pieces: self.hashes.len() as u64, sum: self.sum }
    }
}

/// Returns the seal that is saved with the state items: their digest, and the last applied entry.
pub fn seal(digest: StateDigest, applied: LogIndex) -> Change {
    let numbers = [applied.0, digest.pieces, digest.sum];
    (SEAL_KEY.to_vec(), Some(numbers.map(u64::to_be_bytes).concat()))
}

/// Verifies and strips a checkpoint's stored digest (its seal). Returns `None` if the digest is absent or does not
/// match, because items are corrupt, missing or stale.
pub fn unseal(mut checkpoint: Checkpoint) -> Option<(Checkpoint, Tally)> {
    let at = checkpoint.entries.iter().position(|(key, _)| key == SEAL_KEY)?;
    let (_, sealed) = checkpoint.entries.swap_remove(at);
    let mut tally = Tally::default();
    for (key, value) in &checkpoint.entries {
        if tally.put(key, value) {
            return None;
        }
    }
    let (_, wanted) = seal(tally.digest(), checkpoint.applied);
    (Some(sealed) == wanted).then_some((checkpoint, tally))
}

/// Recomputes a checkpoint's digest so that even wrong items verify. Used to simulate a diverged state.
#[cfg(madsim)]
pub fn sealed_as_it_is(mut checkpoint: Checkpoint) -> Checkpoint {
    checkpoint.entries.retain(|(key, _)| key != SEAL_KEY);
    let pieces = checkpoint.entries.iter().cloned().map(|(key, value)| (key, Some(value)));
    let pieces: Vec<Change> = pieces.collect();
    let mut tally = Tally::default();
    tally.take(&pieces);
    let (key, value) = seal(tally.digest(), checkpoint.applied);
    checkpoint.entries.extend(value.map(|value| (key, value)));
    checkpoint
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn change(key: &str, value: Option<&str>) -> Change {
        (key.as_bytes().to_vec(), value.map(|value| value.as_bytes().to_vec()))
    }

    fn sealed() -> Checkpoint {
        let pieces = [("a", "1"), ("b", "2"), ("c", "2")].map(|(k, v)| change(k, Some(v)));
        let mut tally = Tally::default();
        tally.take(&pieces);
        let all = pieces.into_iter().chain([seal(tally.digest(), LogIndex(7))]);
        let entries = all.map(|(key, value)| (key, value.unwrap())).collect();
        Checkpoint { applied: LogIndex(7), entries }
    }

    #[test]
    fn the_state_digest_depends_on_content_and_not_on_change_history() {
        let (mut one, mut other) = (Tally::default(), Tally::default());
        one.take(&[change("a", Some("1")), change("b", Some("2"))]);
        other.take(&[change("b", Some("x")), change("c", Some("3")), change("c", None)]);
        assert_ne!(one.digest(), other.digest());
        other.take(&[change("b", Some("2")), change("a", Some("1")), change("d", None)]);
        assert_eq!(one.digest(), other.digest());
        one.take(&[change("a", None), change("b", None)]);
        assert_eq!(one.digest(), StateDigest::default());
    }

    #[test]
    fn a_checkpoint_with_a_missing_corrupt_or_duplicate_record_is_rejected() {
        let (unsealed, tally) = unseal(sealed()).unwrap();
        assert_eq!((unsealed.entries.len(), tally.digest().pieces), (3, 3));
        for i in 0..4 {
            let mut lacks = sealed();
            lacks.entries.remove(i);
            assert!(unseal(lacks).is_none(), "without item {i}");
            for at in 0..sealed().entries[i].1.len() {
                let mut damaged = sealed();
                damaged.entries[i].1[at] ^= 1;
                assert!(unseal(damaged).is_none(), "item {i} changed at {at}");
            }
            let mut twice = sealed();
            twice.entries.push(twice.entries[i].clone());
            assert!(unseal(twice).is_none(), "item {i} twice");
        }
        assert!(unseal(Checkpoint { applied: LogIndex(8), ..sealed() }).is_none());
    }
}
