//! Whether the log is at rest: whether its tail has hardly moved for a while.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

/// A log that grows by no more from one look to the next is at rest: offsets and the like are always written.
pub(crate) const REST_BYTES: u64 = 128 << 10;
/// Looks in a row that must find the log at rest.
pub(crate) const POLLS_AT_REST: u32 = 10;

/// What was seen of the log's tail.
#[derive(Default)]
pub(crate) struct AtRest {
    /// How far ahead the log is filled at rest.
    pub(crate) ahead_bytes: AtomicU64,
    /// At the last look.
    tail: AtomicU64,
    /// Looks in a row that found the log at rest.
    looks: AtomicU32,
}

impl AtRest {
    /// Looks at the log's tail. True when this look and enough of those before found the log at rest.
    pub(crate) fn look(&self, tail: u64) -> bool {
        let grown_bytes = tail.abs_diff(self.tail.swap(tail, Ordering::Relaxed));
        if grown_bytes > REST_BYTES {
            self.count_anew();
            return false;
        }
        let looks = self.looks.load(Ordering::Relaxed) + 1;
        if looks < POLLS_AT_REST {
            self.looks.store(looks, Ordering::Relaxed);
        }
        looks >= POLLS_AT_REST
    }

    /// The looks until now do not count any more.
    pub(crate) fn count_anew(&self) {
        self.looks.store(0, Ordering::Relaxed);
    }
}
