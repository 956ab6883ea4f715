//! A leader encrypts the payloads of its entries. So logs stay identical, and repairs and backups need no key.
//!
//! A leader keeps the key and cipher of the last encrypted entry until it is notified that all members have a new key.
//! The first leader of a new group uses its configured key immediately.
//!
//! Invariant: each term has a random salt, and no counter value is reused with that salt.

use std::hash::{BuildHasher as _, RandomState};

use raft_log::LogIndex;
use raftmq_encryption::{Keys, Salt, Seal};

/// Encrypts the payloads of one term.
#[derive(Default)]
pub(super) struct Encryptor {
    /// The active key and cipher, or `None` while payloads are unencrypted.
    pub(super) seal: Option<Seal>,
    salt: Option<Salt>,
    counter: u64,
}

impl Encryptor {
    pub(super) fn new(seal: Option<Seal>) -> Encryptor {
        Encryptor { seal, ..Encryptor::default() }
    }

    /// Encrypts a payload that begins with room for the envelope.
    pub(super) fn encrypt(&mut self, keys: &Keys, index: LogIndex, payload: &mut [u8]) {
        let Some(seal) = self.seal else { return };
        self.counter += 1;
        let salt = *self.salt.get_or_insert_with(random_salt);
        let encrypted = keys.encrypt_in_place(seal, (salt, self.counter), index.0, payload);
        encrypted.expect("a leader has decrypted with this key, or has it in its file");
    }
}

/// Generates a salt, which must be unique but not secret. The Raft term is not enough: terms repeat after a restore or
/// rollback. The hasher's keys come from the operating system, or from the seed in a simulation.
fn random_salt() -> Salt {
    let random = RandomState::new();
    (u128::from(random.hash_one(0)) << 64 | u128::from(random.hash_one(1))).to_be_bytes()
}
