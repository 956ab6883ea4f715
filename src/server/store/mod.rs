//! A member's store as a whole, for its broker and for the commands that work on a stopped one.

mod keys;
pub mod restore;

use raft_log::Position;
use raftmq_archive::StateFacts;
use raftmq_encryption::Keys;
use raftmq_engine::state::State;
use raftmq_engine::store::decrypting::decrypt_snapshot;

pub use self::keys::{KeyFile, KeyFileError, read_key_file};

/// What the archive notes of the state in a snapshot.
///
/// # Errors
/// A text for the operator when the snapshot cannot be read.
pub fn state_facts(
    keys: &Keys,
    snapshot: &raft_log::BoundarySnapshot,
) -> Result<StateFacts, String> {
    let plain = decrypt_snapshot(keys, snapshot.boundary.index, snapshot.state.clone());
    let state = State::restore(&plain.map_err(|error| error.to_string())?);
    let state = state.map_err(|error| error.to_string())?;
    let (Position(kept_from), Position(local_from)) =
        (state.min_position(), state.local_position());
    let tiers = state.tiers().iter().map(|tier| tier.run.clone()).collect();
    Ok(StateFacts { stored_ms: state.last_store_timestamp_ms(), kept_from, local_from, tiers })
}
