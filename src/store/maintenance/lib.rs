//! Operations on a member's whole store, for its broker and for offline commands.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

#[macro_use]
extern crate raftmq_base;

mod keys;
mod loss;
mod member_options;
// A simulation runs no CLI commands on a member's machine.
#[cfg(not(madsim))]
pub mod own_member;
pub mod restore;
pub mod successor;
pub mod survey;
pub mod survivor;
mod undone_accounts;

use std::ops::Range;

use raft_log::{BoundarySnapshot, Position, SnapshotFile};
use raftmq_archive::StateFacts;
use raftmq_encryption::Keys;
use raftmq_state_machine::state::{State, Tier};
use raftmq_state_machine::store::decrypting::decrypt_snapshot;

pub use self::keys::{KeyFile, KeyFileError, read_key_file};
pub use self::loss::{Loss, lost_text};
pub use self::member_options::MemberOptions;
use self::restore::RestoreError;

/// Decodes a snapshot's state, or returns the initial state if there is no snapshot.
fn state_in(keys: &Keys, snapshot: Option<&BoundarySnapshot>) -> Result<State, RestoreError> {
    let Some(snapshot) = snapshot else { return Ok(State::default()) };
    let plain = decrypt_snapshot(keys, snapshot.boundary.index, snapshot.state.clone())?;
    State::restore(&plain).map_err(|error| RestoreError::Refused(error.to_string()))
}

/// Extracts the summary of a snapshot's state that the archive records. It reads only the beginning of the snapshot,
/// so the caller must have verified it.
///
/// # Errors
/// A text for the operator when the snapshot cannot be read.
pub fn state_facts(keys: &Keys, snapshot: &SnapshotFile) -> Result<StateFacts, String> {
    let plain = keys.decrypt_stream(snapshot.boundary().index.0, Box::new(snapshot.state()));
    let plain = plain.map_err(|error| error.to_string())?;
    let state = State::read_summary(plain).map_err(|error| error.to_string())?;
    let (Position(kept_from), Position(local_from)) =
        (state.min_position(), state.local_position());
    let tiers = state.tiers().iter().map(|tier| tier.run.clone()).collect();
    Ok(StateFacts { stored_ms: state.last_store_timestamp_ms(), kept_from, local_from, tiers })
}

/// Returns the archive run and position range of each offloaded part of the log.
pub fn tier_ranges(kept_from: u64, tiers: &[Tier]) -> Vec<(String, Range<u64>)> {
    let starts = std::iter::once(kept_from).chain(tiers.iter().map(|tier| tier.until));
    starts.zip(tiers).map(|(start, tier)| (tier.run.clone(), start..tier.until)).collect()
}
