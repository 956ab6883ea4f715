//! One notification pass over a consumer group's members, and when the next may begin.

use tokio::time::{Duration, Instant};

/// Debounce period: a large group is notified once it has been unchanged for this long.
const DEBOUNCE: Duration = Duration::from_millis(100);
/// Maximum notification delay for a large group that keeps changing.
const DEBOUNCE_MAX: Duration = Duration::from_secs(1);

/// The current notification pass over a group's members, and the changes since it began.
#[derive(Default)]
pub(super) struct NotifyPass {
    /// The pass ends when all members have been notified of the change with this sequence number.
    pub(super) through: u64,
    /// Times of the first and last change since the pass began.
    pub(super) changed: Option<(Instant, Instant)>,
}

impl NotifyPass {
    pub(super) fn note_change(&mut self, now: Instant) {
        let first = self.changed.map_or(now, |(first, _)| first);
        self.changed = Some((first, now));
    }

    /// Returns whether the next pass should still wait, because more changes are likely.
    pub(super) fn is_debouncing(&self, now: Instant) -> bool {
        self.changed.is_some_and(|(first, last)| {
            now.duration_since(last) < DEBOUNCE && now.duration_since(first) < DEBOUNCE_MAX
        })
    }
}
