//! Tracks the average size of recent write batches.

use std::sync::atomic::{AtomicU64, Ordering};

/// Batch size below which an fsync's metadata update costs more than zero-filling in advance. Lower in simulations, so
/// that both cases occur.
pub(crate) const SMALL_GROUP_BYTES: u64 = if cfg!(madsim) { 512 } else { 16 << 10 };
/// Smoothing factor of the moving average: the newest batch has weight `1 / GROUPS`.
const GROUPS: u64 = 16;

/// A moving average of the write batch size. Only the writer thread updates it.
#[derive(Default)]
pub(crate) struct GroupSize {
    mean_bytes: AtomicU64,
}

impl GroupSize {
    /// Records the size of a written batch.
    pub(crate) fn note(&self, bytes: u64) {
        let before = self.mean_bytes.load(Ordering::Relaxed);
        self.mean_bytes.store((before * (GROUPS - 1) + bytes) / GROUPS, Ordering::Relaxed);
    }

    /// Returns whether batches are small enough for zero-filling ahead to pay off.
    pub(crate) fn is_small(&self) -> bool {
        self.mean_bytes.load(Ordering::Relaxed) < SMALL_GROUP_BYTES
    }
}
