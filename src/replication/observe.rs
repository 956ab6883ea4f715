//! What a simulation sees of a member: every entry at the moment it is applied, and the bytes in its queues.
//!
//! Invariant: observing changes nothing.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use madsim::task::NodeId;

use crate::machine::Committed;

/// A member of a group: its machine's node and the group's name.
pub type Place = (NodeId, Arc<str>);

/// Bytes that a group's member holds in its queues, each at its highest.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Held {
    /// Proposals that wait.
    pub waiting: usize,
    /// Entries not committed.
    pub uncommitted: usize,
    /// Entries not applied.
    pub unapplied: usize,
    /// The newest entries.
    pub tail: usize,
    /// Messages that wait for one peer.
    pub peer_queue: usize,
}

thread_local! {
    /// A simulation lives on one thread.
    static APPLIED: RefCell<Vec<(Place, Committed)>> = const { RefCell::new(Vec::new()) };
    static HELD: RefCell<BTreeMap<Place, Held>> = const { RefCell::new(BTreeMap::new()) };
    /// Whose entry is being applied.
    static APPLYING: RefCell<Option<Place>> = const { RefCell::new(None) };
}

/// An entry is about to be applied by the present node's member of a group.
pub(crate) fn applied(group: &Arc<str>, entry: &Committed) {
    let entry = Committed { payload: entry.payload.clone(), ..*entry };
    let place = (madsim::plugin::node(), Arc::clone(group));
    APPLYING.set(Some(place.clone()));
    APPLIED.with_borrow_mut(|applied| applied.push((place, entry)));
}

/// The present node's member of a group holds so much.
pub(crate) fn held(group: &str, now: Held) {
    let place = (madsim::plugin::node(), Arc::from(group));
    HELD.with_borrow_mut(|held| {
        let most = held.entry(place).or_default();
        most.waiting = most.waiting.max(now.waiting);
        most.uncommitted = most.uncommitted.max(now.uncommitted);
        most.unapplied = most.unapplied.max(now.unapplied);
        most.tail = most.tail.max(now.tail);
        most.peer_queue = most.peer_queue.max(now.peer_queue);
    });
}

/// The most that each member held since this was last asked.
pub fn take_held() -> BTreeMap<Place, Held> {
    HELD.take()
}

/// All entries applied since this was last asked, in the order of time.
pub fn take_applied() -> Vec<(Place, Committed)> {
    APPLIED.take()
}

/// The member whose entry is being applied.
pub fn applying() -> Option<Place> {
    APPLYING.with_borrow(Clone::clone)
}
