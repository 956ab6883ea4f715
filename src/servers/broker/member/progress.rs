//! Detects a member that applies nothing while its group commits, as with a hung disk.
//!
//! Invariant: no member of an idle group is stalled, and none of a group whose disks all hang.

use std::sync::atomic::AtomicBool;

use parking_lot::Mutex;
use raft_log::LogIndex;
use tokio::time::{Duration, Instant};

/// A member is stalled after this long without progress, or after its election timeout if that is longer.
const STALLED_AFTER_MIN: Duration = Duration::from_millis(1_500);

/// Follows a member's applied index.
pub struct Progress {
    limit: Duration,
    /// The applied index at which the member is behind, with the first and the last time that this was seen.
    behind: Mutex<Option<(LogIndex, Instant, Instant)>>,
    /// Whether the member has had all committed entries since its start. Later lag does not clear it, because load
    /// alone must not make all members unready.
    pub has_caught_up: AtomicBool,
}

impl Progress {
    pub fn new(election_timeout_ms: u64) -> Progress {
        let limit = STALLED_AFTER_MIN.max(Duration::from_millis(election_timeout_ms));
        Progress { limit, behind: Mutex::default(), has_caught_up: AtomicBool::new(false) }
    }

    /// Takes a sample.
    pub fn observe(&self, applied: LogIndex, committed: LogIndex, now: Instant) {
        let mut behind = self.behind.lock();
        // A process that was frozen has had no chance to apply.
        let unchanged =
            behind.filter(|(index, _, last)| *index == applied && now - *last < self.limit);
        *behind = (applied < committed).then_some((
            applied,
            unchanged.map_or(now, |(_, first, _)| first),
            now,
        ));
    }

    /// Returns for how long committed entries have waited without any being applied.
    pub fn stalled_for(&self) -> Duration {
        self.behind.lock().map_or(Duration::ZERO, |(_, first, last)| last - first)
    }

    pub fn is_stalled(&self) -> bool {
        inject_bug!(ServesWhileStalled => return false);
        self.stalled_for() >= self.limit
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each sample has the second, the applied index and the commit index.
    fn is_stalled(samples: &[(u64, u64, u64)]) -> bool {
        let (progress, start) = (Progress::new(1_000), Instant::now());
        for &(second, applied, committed) in samples {
            progress.observe(
                LogIndex(applied),
                LogIndex(committed),
                start + Duration::from_secs(second),
            );
        }
        progress.is_stalled()
    }

    #[test]
    fn a_member_is_stalled_only_while_committed_entries_wait_and_none_is_applied() {
        assert!(is_stalled(&[(0, 5, 6), (1, 5, 6), (2, 5, 6)]));
        assert!(!is_stalled(&[(0, 5, 5), (1, 5, 5), (2, 5, 6)]), "idle");
        assert!(!is_stalled(&[(0, 5, 90), (1, 5, 90), (2, 5, 90), (3, 6, 90)]), "catching up");
        assert!(!is_stalled(&[(0, 5, 6), (20, 5, 90)]), "woken from a freeze");
    }
}
