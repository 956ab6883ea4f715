//! Tells a new group from one that an earlier release ran, while both are at feature level 0.
//!
//! The first entry that a leader writes into a log says that this program founded the group. All members have that
//! entry, whichever program they run, so neither an election nor a restart loses the fact.
//!
//! Invariant: the mark is no part of the state. Earlier programs skip it, and have the same state.

use super::view::GroupView;
use crate::state::payload;
use crate::store::StoreError;
use crate::store::log::CommittedLog as _;

impl GroupView {
    /// Whether this program founded the group, and its feature level was never raised. False after retention has
    /// removed the first entry.
    ///
    /// # Errors
    /// When the log is damaged at its beginning.
    pub fn is_new(&self) -> Result<bool, StoreError> {
        let (level, is_empty) = self.with_state(|state| (state.level(), state.is_untouched()));
        if level > 0 || is_empty {
            return Ok(level == 0);
        }
        let log = &self.shared.log;
        let mut next = Some(log.first_position());
        // Each election before the first proposal has left an entry without a payload.
        while let Some(position) = next {
            let Some(entry) = log.entries_from(position, 1)?.into_iter().next() else { break };
            if !entry.payload.is_empty() {
                return Ok(payload::founds_group(&entry.payload));
            }
            next = log.position_of(raft_log::LogIndex(entry.index.0 + 1));
        }
        Ok(false)
    }
}
