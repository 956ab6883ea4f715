//! Encryption at rest: master keys, and the envelope in which entries, snapshots and checkpoints are stored.
//!
//! This crate does no I/O and generates no random numbers. `docs/understand/log-format.md` specifies the format.
//!
//! This crate is internal to raftmq: any release may change it.

mod cipher;
mod envelope;
mod keys;
mod stream;

pub use self::cipher::Cipher;
pub use self::envelope::{ENVELOPE_BYTES, Envelope, Salt, Seal, is_encrypted};
pub use self::keys::{KeyError, KeyId, Keys};
