//! How many bytes the log has lately written at a time.

use std::sync::atomic::{AtomicU64, Ordering};

/// Below this size, a sync's change of the file's metadata costs more than writing as many zeros before. It is
/// lower in a simulation, so that its groups are of both kinds.
pub(crate) const SMALL_GROUP_BYTES: u64 = if cfg!(madsim) { 512 } else { 16 << 10 };
/// The newest group has the weight of one in so many.
const GROUPS: u64 = 16;

/// A moving average. Only the thread that writes groups changes it.
#[derive(Default)]
pub(crate) struct GroupSize {
    mean_bytes: AtomicU64,
}

impl GroupSize {
    /// Counts a group that was written.
    pub(crate) fn note(&self, bytes: u64) {
        let before = self.mean_bytes.load(Ordering::Relaxed);
        self.mean_bytes.store((before * (GROUPS - 1) + bytes) / GROUPS, Ordering::Relaxed);
    }

    /// Whether groups are so small that zero-filling ahead of them pays.
    pub(crate) fn is_small(&self) -> bool {
        self.mean_bytes.load(Ordering::Relaxed) < SMALL_GROUP_BYTES
    }
}
