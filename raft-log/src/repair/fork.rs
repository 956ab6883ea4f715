//! Repairs corruption that lies beyond the end of a peer's log.
//!
//! Such a peer has none of the missing entries, but its last committed entry can show that they are not needed:
//! - Its term differs from the local entry at the same index. Then the logs diverged before the corruption, and the
//!   local entries from there on are superseded, corrupt or not.
//! - It equals the last local entry before the corruption, and has a newer term than the intact entries after it. Then
//!   those are leftovers of an interrupted repair.
//!
//! Without this check, a member would wait until an idle group's log grew as long as its own.
//!
//! Invariant: entries that this member knew to be committed are never discarded. Only entries at or after a conflict
//! with a committed entry are. Entries with equal index and term are identical.

use raft::eraftpb::Entry;

use crate::disk::Disk;
use crate::open::damage::DamagedLog;
use crate::repair::patch::Patch;
use crate::types::{LogIndex, Term};

impl<D: Disk> DamagedLog<D> {
    /// Returns a patch that truncates the corrupt range and everything after it, if the peer's `entry` shows that they
    /// are superseded. `entry` must not lie after the corruption; `committed` is the peer's commit index.
    pub fn patch_without(&self, entry: &Entry, committed: LogIndex) -> Option<Patch> {
        if self.table.diverges_from(entry, self.commit, committed) {
            let end = self.table.boundary_at(entry.index - 1).ok()?;
            return Some(Patch::ending_with(self, end, entry));
        }
        let before = self.damage.before;
        let is_last = (before.index, before.term) == (LogIndex(entry.index), Term(entry.term));
        let is_committed = self.commit <= before.index && before.index <= committed;
        let newer = self.term_after_gap().is_some_and(|behind| before.term > behind);
        (is_last && is_committed && newer).then(|| Patch::ending_with(self, before, entry))
    }
}
