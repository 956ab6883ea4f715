//! The checkpoint: the pieces of the state, with the index up to which they are valid.
//!
//! Invariant: pieces and index change in one step, and everything here can be rebuilt. A checkpoint that does not open,
//! is incomplete, or is ahead of the log is deleted. The state then comes from a boundary snapshot and the log behind
//! it.

mod encrypted;
mod memory;
mod sled_store;
mod tally;

use raft_log::LogIndex;

pub use self::encrypted::EncryptedCheckpoint;
pub use self::memory::MemoryCheckpoint;
pub use self::sled_store::SledCheckpoint;
#[cfg(madsim)]
pub use self::tally::sealed_as_it_is;
pub use self::tally::{StateDigest, Tally, seal, unseal};

use super::StoreError;
use crate::state::Change;

/// The pieces of the state after an entry.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Checkpoint {
    /// The last entry whose effect the pieces contain.
    pub applied: LogIndex,
    /// Keys and values of the pieces.
    pub entries: Vec<(Vec<u8>, Vec<u8>)>,
}

/// Stores the pieces of the state.
pub trait CheckpointStore: Send {
    /// The checkpoint that was saved last; `None` when there is no usable one.
    fn load(&mut self) -> Option<Checkpoint>;

    /// Replaces the changed pieces and the index in one step.
    ///
    /// # Errors
    /// When the store fails. The previous checkpoint is then unchanged, or none is left.
    fn save(&mut self, changes: &[Change], applied: LogIndex) -> Result<(), StoreError>;

    /// Removes the checkpoint.
    ///
    /// # Errors
    /// When the files cannot be removed.
    fn wipe(&mut self) -> Result<(), StoreError>;
}
