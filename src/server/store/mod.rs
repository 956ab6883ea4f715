//! A member's store as a whole, for its broker and for the commands that work on a stopped one.

mod keys;
pub mod restore;

use raft_log::{LogError, LogOptions, Position, SpreadDisk};
use raftmq_archive::StateFacts;
use raftmq_encryption::Keys;
use raftmq_engine::host::Host;
use raftmq_engine::state::State;
use raftmq_engine::store::decrypting::decrypt_snapshot;

pub use self::keys::{KeyFile, KeyFileError};
use crate::config::BrokerSettings;

impl BrokerSettings {
    /// The settings of this member's log.
    pub fn log_options(&self, host: &impl Host) -> LogOptions {
        self.config.log_options(host.boot())
    }

    /// The disk on which the log finds the segments of all its directories.
    ///
    /// # Errors
    /// When a directory is missing, or another member's.
    pub fn log_disk<H: Host>(&self, host: &H) -> Result<SpreadDisk<H::Disk>, LogError> {
        let gauge = Box::new(host.disk_gauge());
        SpreadDisk::attach(host.disk(), &self.directories(), &self.log_options(host), gauge)
    }
}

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
