//! Thresholds at which a broker changes its behaviour. A simulated cluster is too small to reach them, so a simulation
//! lowers them. The macro `threshold!` marks where each is used.
//!
//! Invariant: no guarantee depends on the value of such a threshold.

use std::cell::RefCell;

/// A threshold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Threshold {
    /// The most topics that every registration lists.
    ListedTopics,
    /// The most topics whose list is not compressed.
    PlainTopics,
    /// The changes of topics that are remembered for name servers.
    RecentTopics,
    /// The most clients of a group that are told of a change at once.
    ListedClients,
    /// The bytes of the log's tail in memory.
    TailBytes,
    /// The length of an hour in the settings of retention and of the archive.
    HourMs,
    /// The feature level at which a new group begins, as if an earlier release had founded it.
    FoundingLevel,
}

thread_local! {
    /// A simulation lives on one thread.
    static LOWERED: RefCell<Vec<(Threshold, usize)>> = const { RefCell::new(Vec::new()) };
}

/// From now on these thresholds have these values, and all others their usual ones.
pub fn lower(thresholds: &[(Threshold, usize)]) {
    LOWERED.set(thresholds.to_vec());
}

/// The value of a threshold.
pub fn of(threshold: Threshold, usual: usize) -> usize {
    LOWERED.with_borrow(|lowered| {
        lowered.iter().find(|(one, _)| *one == threshold).map_or(usual, |(_, value)| *value)
    })
}
