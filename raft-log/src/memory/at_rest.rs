//! Detects when the log is idle, meaning that its tail has hardly moved for a while.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

/// Maximum growth between two polls of an idle log. Not zero, because consumer offsets and the like are always being
/// written.
pub(crate) const REST_BYTES: u64 = 128 << 10;
/// Number of consecutive idle polls after which the log counts as idle.
pub(crate) const POLLS_AT_REST: u32 = 10;

/// Idle detection state, based on polls of the log's tail.
#[derive(Default)]
pub(crate) struct AtRest {
    /// How far ahead of the tail an idle log is zero-filled.
    pub(crate) ahead_bytes: AtomicU64,
    /// The tail position at the last poll.
    tail: AtomicU64,
    /// Number of consecutive polls that found the log idle.
    looks: AtomicU32,
}

impl AtRest {
    /// Records the tail position. Returns true once enough consecutive polls have found the log idle.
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

    /// Resets the count of idle polls.
    pub(crate) fn count_anew(&self) {
        self.looks.store(0, Ordering::Relaxed);
    }
}
