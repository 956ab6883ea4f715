//! A checkpoint that encrypts its items, including their names, which contain user and topic names.
//!
//! Invariant: a checkpoint is treated as absent if any item is plaintext, or is stored under an alias derived from
//! another key. It is then deleted and rebuilt, so no plaintext item survives the first startup with a key.

use std::sync::Arc;

use raft_log::LogIndex;
use raftmq_encryption::{KeyError, Keys, Seal};

use super::{Checkpoint, CheckpointStore, decode_item, encode_item};
use crate::state::Change;
use crate::store::StoreError;

/// The placeholder log index for encrypting checkpoint items, which belong to no entry.
const NO_INDEX: u64 = 0;

/// A wrapper that encrypts a checkpoint store.
pub struct EncryptedCheckpoint {
    store: Box<dyn CheckpointStore>,
    keys: Arc<Keys>,
    /// The active key at startup. Item names are aliased with this key until the next restart.
    seal: Seal,
}

impl EncryptedCheckpoint {
    /// Encrypts what goes into `store`.
    pub fn new(store: Box<dyn CheckpointStore>, keys: Arc<Keys>, seal: Seal) -> Self {
        Self { store, keys, seal }
    }

    fn encrypt(&self, (name, value): &Change) -> Result<Change, KeyError> {
        let seal = self.keys.newest().unwrap_or(self.seal);
        let encrypt =
            |value: &Vec<u8>| self.keys.encrypt(seal, NO_INDEX, &encode_item(name, value));
        let alias = self.keys.alias(self.seal.key, name)?;
        Ok((alias.to_vec(), value.as_ref().map(encrypt).transpose()?))
    }

    fn decrypt(&self, (alias, bytes): &(Vec<u8>, Vec<u8>)) -> Option<(Vec<u8>, Vec<u8>)> {
        let item = self.keys.decrypt(NO_INDEX, bytes).ok()?;
        let (name, value) = decode_item(&item)?;
        (self.keys.alias(self.seal.key, name).ok()? == alias[..])
            .then(|| (name.into(), value.into()))
    }
}

impl CheckpointStore for EncryptedCheckpoint {
    fn load(&mut self) -> Option<Checkpoint> {
        let Checkpoint { applied, entries } = self.store.load()?;
        let mut entries: Vec<_> =
            entries.into_iter().map(|it| self.decrypt(&it)).collect::<Option<_>>()?;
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
