//! Encryption at rest: master keys, and the envelope in which entries, snapshots and checkpoints are stored.
//!
//! Nothing here does I/O or draws a random number. `docs/log-format.md` has the bytes.
//!
//! This crate is internal to raftmq: any release may change it.

mod cipher;
mod envelope;
mod keys;

pub use self::cipher::Cipher;
pub use self::envelope::{ENVELOPE_BYTES, Envelope, Salt, Seal, is_encrypted};
pub use self::keys::{KeyError, KeyId, Keys};
