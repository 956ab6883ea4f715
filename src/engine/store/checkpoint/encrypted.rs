//! A checkpoint whose pieces are encrypted, with their names: those hold the names of users and topics.
//!
//! Invariant: a checkpoint with a piece that is plain, or under an alias of another key, counts as none. It is then
//! deleted and made again, so no plain piece outlives the first start with a key.

use std::sync::Arc;

use raft_log::LogIndex;
use raftmq_encryption::{KeyError, Keys, Seal};

use super::{Checkpoint, CheckpointStore};
use crate::state::Change;
use crate::store::StoreError;

/// A piece belongs to no entry.
const NO_INDEX: u64 = 0;

/// See the module.
pub struct EncryptedCheckpoint {
    store: Box<dyn CheckpointStore>,
    keys: Arc<Keys>,
    /// The current key at the start. It gives the aliases until the next start.
    seal: Seal,
}

impl EncryptedCheckpoint {
    /// Encrypts what goes into `store`.
    pub fn new(store: Box<dyn CheckpointStore>, keys: Arc<Keys>, seal: Seal) -> Self {
        Self { store, keys, seal }
    }

    fn encrypt(&self, (name, value): &Change) -> Result<Change, KeyError> {
        let seal = self.keys.newest().unwrap_or(self.seal);
        let encrypt = |value: &Vec<u8>| {
            let piece = [&(name.len() as u64).to_be_bytes()[..], name, value].concat();
            self.keys.encrypt(seal, NO_INDEX, &piece)
        };
        let alias = self.keys.alias(self.seal.key, name)?;
        Ok((alias.to_vec(), value.as_ref().map(encrypt).transpose()?))
    }

    fn decrypt(&self, (alias, bytes): &(Vec<u8>, Vec<u8>)) -> Option<(Vec<u8>, Vec<u8>)> {
        let piece = self.keys.decrypt(NO_INDEX, bytes).ok()?;
        let (length, rest) = piece.split_first_chunk()?;
        let (name, value) = rest.split_at_checked(u64::from_be_bytes(*length).try_into().ok()?)?;
        (self.keys.alias(self.seal.key, name).ok()? == alias[..])
            .then(|| (name.into(), value.into()))
    }
}

impl CheckpointStore for EncryptedCheckpoint {
    fn load(&mut self) -> Option<Checkpoint> {
        let Checkpoint { applied, entries } = self.store.load()?;
        let mut entries: Vec<_> =
            entries.iter().map(|it| self.decrypt(it)).collect::<Option<_>>()?;
        entries.sort_unstable();
        Some(Checkpoint { applied, entries })
    }

    fn save(&mut self, changes: &[Change], applied: LogIndex) -> Result<(), StoreError> {
        let changes: Result<Vec<_>, _> =
            changes.iter().map(|change| self.encrypt(change)).collect();
        let failed = |error: KeyError| StoreError::File {
            name: "the checkpoint".to_owned(),
            message: error.to_string(),
        };
        self.store.save(&changes.map_err(failed)?, applied)
    }

    fn wipe(&mut self) -> Result<(), StoreError> {
        self.store.wipe()
    }
}
