//! Distinguishes a new group from one created by an earlier release, while both are at feature level 0.
//!
//! The first payload that a leader writes to a log has a marker showing that this version bootstrapped the group. All
//! members store that entry, whatever version they run, so the marker survives elections and restarts.
//!
//! Invariant: the bootstrap marker is not part of the state. Earlier versions skip it and reach the same state.

use super::view::GroupView;
use crate::state::payload;
use crate::store::StoreError;
use crate::store::log::CommittedLog as _;

impl GroupView {
    /// Returns whether this version bootstrapped the group and the feature level was never raised. False once retention
    /// has deleted the first entry.
    ///
    /// # Errors
    /// When the log is corrupt at its beginning.
    pub fn is_new(&self) -> Result<bool, StoreError> {
        let (level, is_empty) = self.with_state(|state| (state.level(), state.is_untouched()));
        if level > 0 || is_empty {
            return Ok(level == 0);
        }
        let log = &self.shared.log;
        let mut next = Some(log.first_position());
        // Each election before the first proposal left a no-op entry.
        while let Some(position) = next {
            let Some(entry) = log.entries_from(position, 1)?.into_iter().next() else { break };
            if !entry.payload.is_empty() {
                return Ok(payload::has_bootstrap_marker(&entry.payload));
            }
            next = log.position_of(raft_log::LogIndex(entry.index.0 + 1));
        }
        Ok(false)
    }
}
