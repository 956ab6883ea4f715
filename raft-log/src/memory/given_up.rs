//! Detects local entries that conflict with the group's committed log.
//!
//! A leader overwrites a follower's log after the point where the two diverge. A member that learns which entry is
//! committed at an index can detect this itself: if its own entry there has a different term, that entry and all later
//! ones are superseded.
//!
//! Invariant: an entry that this member knew to be committed never counts as superseded. Entries with equal index and
//! term are identical.

use raft::eraftpb::Entry;

use crate::disk::Disk;
use crate::memory::table::Table;
use crate::types::LogIndex;

/// Returns whether local entry `index`, for which a peer has a different entry, is superseded: the peer's commit index
/// `committed` covers it, and this member never knew it to be committed.
pub(crate) fn is_superseded(
    index: LogIndex,
    known_committed: LogIndex,
    committed: LogIndex,
) -> bool {
    known_committed < index && index <= committed
}

impl<D: Disk> Table<D> {
    /// Returns whether `entry` is committed and conflicts with the local entry at its index.
    pub(crate) fn diverges_from(
        &self,
        entry: &Entry,
        known_committed: LogIndex,
        committed: LogIndex,
    ) -> bool {
        let index = LogIndex(entry.index);
        index > self.start.index
            && is_superseded(index, known_committed, committed)
            && self.term(entry.index).is_ok_and(|term| term != entry.term)
    }
}
