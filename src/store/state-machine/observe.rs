//! What a simulation sees of the state: the applied entries, and the state's digest at some indexes.

use std::cell::RefCell;

use raft_log::LogIndex;
use raftmq_replication::machine::Committed;
use raftmq_replication::observe::{self, Place};

use crate::store::log::LogEntry;

/// Number of entries between state digests. Every member samples the same indexes, so the digests are comparable.
const DIGEST_EVERY: u64 = 32;

thread_local! {
    /// A simulation lives on one thread.
    static DIGESTS: RefCell<Vec<(Place, LogIndex, u32)>> = const { RefCell::new(Vec::new()) };
}

/// Records the state after the entry that is being applied.
pub fn state(index: LogIndex, digest: impl FnOnce() -> u32) {
    if index.0.is_multiple_of(DIGEST_EVERY) {
        let Some(place) = observe::applying() else { return };
        let seen = (place, index, digest());
        DIGESTS.with_borrow_mut(|digests| digests.push(seen));
    }
}

/// Returns the entries applied since the last call, in chronological order.
pub fn take_applied() -> Vec<(Place, LogEntry)> {
    let entry = |Committed { index, term, position, payload_position, payload }| LogEntry {
        index,
        term,
        position,
        payload_position,
        payload,
    };
    observe::take_applied().into_iter().map(|(place, applied)| (place, entry(applied))).collect()
}

/// Returns the state digests recorded since the last call, in chronological order.
pub fn take_digests() -> Vec<(Place, LogIndex, u32)> {
    DIGESTS.take()
}
