//! Detects when the log is idle, meaning that its tail has hardly moved for a while.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};

/// Maximum growth between two polls of an idle log. Not zero, because consumer offsets and the like are always being
/// written.
pub(crate) const IDLE_GROWTH_BYTES_MAX: u64 = 128 << 10;
/// Number of consecutive idle polls after which the log counts as idle.
pub(crate) const IDLE_POLLS_MIN: u32 = 10;

/// Idle detection state, based on polls of the log's tail.
#[derive(Default)]
pub(crate) struct IdleDetector {
    /// How far ahead of the tail an idle log is zero-filled.
    pub(crate) ahead_bytes: AtomicU64,
    /// The tail position at the last poll.
    tail: AtomicU64,
    /// Number of consecutive polls that found the log idle.
    looks: AtomicU32,
}

impl IdleDetector {
    /// Records the tail position. Returns true once enough consecutive polls have found the log idle.
    pub(crate) fn look(&self, tail: u64) -> bool {
        let grown_bytes = tail.abs_diff(self.tail.swap(tail, Ordering::Relaxed));
        if grown_bytes > IDLE_GROWTH_BYTES_MAX {
            self.reset_idle_polls();
            return false;
        }
        let looks = self.looks.load(Ordering::Relaxed) + 1;
        if looks < IDLE_POLLS_MIN {
            self.looks.store(looks, Ordering::Relaxed);
        }
        looks >= IDLE_POLLS_MIN
    }

    /// Resets the count of idle polls.
    pub(crate) fn reset_idle_polls(&self) {
        self.looks.store(0, Ordering::Relaxed);
    }
}
