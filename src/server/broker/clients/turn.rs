//! One round of notifying a consumer group's members, and when the next may begin.

use tokio::time::{Duration, Instant};

/// A large group has rested when it has not changed for this long.
const REST: Duration = Duration::from_millis(100);
/// A large group that does not rest is told after this time.
const REST_AWAITED_MAX: Duration = Duration::from_secs(1);

/// The present turn of telling a group's members, and what happened since it began.
#[derive(Default)]
pub(super) struct Turn {
    /// The turn ends when all members know of this change.
    pub(super) through: u64,
    /// The times of the first and of the last change after that one.
    pub(super) changed: Option<(Instant, Instant)>,
}

impl Turn {
    pub(super) fn note_change(&mut self, now: Instant) {
        let first = self.changed.map_or(now, |(first, _)| first);
        self.changed = Some((first, now));
    }

    /// Whether the changes since the turn began are still likely to be followed by others.
    pub(super) fn awaits_rest(&self, now: Instant) -> bool {
        self.changed.is_some_and(|(first, last)| {
            now.duration_since(last) < REST && now.duration_since(first) < REST_AWAITED_MAX
        })
    }
}
