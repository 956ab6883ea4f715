//! The wall clock, for timestamps and for display.
//!
//! Invariant: no other code reads the system's wall clock, so that a simulation can give each node its own. Time
//! that must be monotonic does not come from here: timers use `tokio::time::Instant`, and the sequencer keeps store
//! timestamps from going backwards in the log.

use std::time::{SystemTime, UNIX_EPOCH};

/// Milliseconds since the Unix epoch; zero if the clock is set before 1970.
pub fn now_ms() -> i64 {
    // Only this function may read the wall clock.
    #[allow(clippy::disallowed_methods)]
    let now = SystemTime::now();
    let since_epoch = now.duration_since(UNIX_EPOCH).unwrap_or_default();
    let now_ms = i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX);
    #[cfg(madsim)]
    let now_ms = now_ms.saturating_add(skew::offset_ms());
    now_ms
}

#[cfg(madsim)]
pub use skew::set_offset_ms;

/// The wall clocks of simulated nodes.
#[cfg(madsim)]
mod skew {
    use std::cell::RefCell;
    use std::collections::BTreeMap;

    use madsim::task::NodeId;

    thread_local! {
        /// Thread-local because a simulation runs on a single thread.
        static OFFSETS_MS: RefCell<BTreeMap<NodeId, i64>> = const { RefCell::new(BTreeMap::new()) };
    }

    /// Sets the offset of a node's clock from now on.
    pub fn set_offset_ms(node: NodeId, offset_ms: i64) {
        OFFSETS_MS.with_borrow_mut(|offsets| offsets.insert(node, offset_ms));
    }

    pub(super) fn offset_ms() -> i64 {
        let node = madsim::plugin::node();
        OFFSETS_MS.with_borrow(|offsets| offsets.get(&node).copied().unwrap_or(0))
    }
}
