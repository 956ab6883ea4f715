//! Where the messages begin that this member serves, given its local log and its access to the archive.

use std::sync::atomic::Ordering;

use raft_log::Position;

use super::Shared;
use super::dedup::WAITING_TOPICS;
use crate::state::State;
use crate::store::StoreError;
use crate::store::extent::QueueKey;
use crate::store::log::CommittedLog as _;

impl Shared {
    /// Returns the first position from which this member serves messages.
    pub(crate) fn kept_from(&self, state: &State) -> Position {
        inject_bug!(HidesArchived => return state.min_position().max(self.log.first_position()));
        match self.reads_archive.load(Ordering::Acquire) && self.tiered.may_use_archive() {
            true => state.min_position(),
            false => state.min_position().max(self.log.first_position()),
        }
    }

    /// Like [`Shared::kept_from`], for one topic. Pending delayed and half messages are always in the local log, so
    /// their delivery never depends on the archive.
    pub(crate) fn kept_from_in(&self, state: &State, topic: &str) -> Position {
        match self.tiered.may_use_archive() && WAITING_TOPICS.contains(&topic) {
            true => state.local_position().max(self.log.first_position()),
            false => self.kept_from(state),
        }
    }

    /// Returns the offset of a queue's first message at or above `bound`; `lowest` while an archived index is missing.
    pub(crate) fn first_kept_offset(
        &self,
        queue: QueueKey<'_>,
        bound: Position,
        lowest: i64,
    ) -> Result<Option<i64>, StoreError> {
        match self.extents.first_offset(queue, bound) {
            Err(StoreError::Damaged { position }) if position < self.log.first_position() => {
                Ok(Some(lowest))
            }
            found => found,
        }
    }
}
