//! Thresholds at which a broker changes its behaviour. A simulated cluster is too small to reach them, so a simulation
//! lowers them. The macro `threshold!` marks where each is used.
//!
//! Invariant: no guarantee depends on the value of such a threshold.

use std::cell::RefCell;

/// A threshold that a simulation can lower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Threshold {
    /// Maximum number of topics for which every registration includes the full topic list.
    ListedTopics,
    /// Maximum number of topics in an uncompressed topic list.
    PlainTopics,
    /// Number of recent topic changes kept for name servers.
    RecentTopics,
    /// Maximum number of clients in a consumer group that are notified of a change at once.
    ListedClients,
    /// Size of the in-memory log tail, in bytes.
    TailBytes,
    /// The length of an hour in the settings of retention and of the archive.
    HourMs,
    /// The feature level up to which a new group rises at once. At the floor it waits, as an upgraded group does.
    BootstrapLevel,
}

thread_local! {
    /// Thread-local because a simulation runs on a single thread.
    static LOWERED: RefCell<Vec<(Threshold, usize)>> = const { RefCell::new(Vec::new()) };
}

/// Overrides the given thresholds and resets all others to their defaults.
pub fn lower(thresholds: &[(Threshold, usize)]) {
    LOWERED.set(thresholds.to_vec());
}

/// Returns the threshold's override, or `usual` if there is none.
pub fn of(threshold: Threshold, usual: usize) -> usize {
    LOWERED.with_borrow(|lowered| {
        lowered.iter().find(|(one, _)| *one == threshold).map_or(usual, |(_, value)| *value)
    })
}
