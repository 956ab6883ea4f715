//! Tracks the due times of the timers that the leader stored most recently.
//!
//! The leader reads the pending timers and delivers some of them a moment later. It must not skip a timer that was
//! stored in between and is due earlier. On a busy broker, something is always stored in between.
//!
//! Invariant: every timer after `forgotten` that is due before all later-stored timers is tracked.

use std::collections::VecDeque;

/// Maximum number of tracked timers, which take 1 MiB.
const TIMERS_MAX: usize = 1 << 16;

/// A monotonic queue of due times. Timers are numbered in the order in which they were stored.
pub(crate) struct RecentTimers {
    /// Each timer's number and due time, both increasing.
    earliest: VecDeque<(u64, i64)>,
    /// The number of the last timer.
    last: u64,
    /// The number of the last untracked timer.
    forgotten: u64,
}

impl RecentTimers {
    /// Starts tracking after the `stored` existing timers.
    pub(crate) fn behind(stored: u64) -> RecentTimers {
        RecentTimers { earliest: VecDeque::new(), last: stored, forgotten: stored }
    }

    /// Records a newly stored timer.
    pub(crate) fn add(&mut self, due_ms: i64) {
        self.last += 1;
        while self.earliest.back().is_some_and(|(_, later_ms)| *later_ms >= due_ms) {
            self.earliest.pop_back();
        }
        self.earliest.push_back((self.last, due_ms));
        if self.earliest.len() > TIMERS_MAX {
            self.forgotten = self.earliest.pop_front().map_or(self.last, |(number, _)| number);
        }
        debug_assert!(self.earliest.len() <= TIMERS_MAX, "the tracked timers are bounded");
        debug_assert!(
            self.earliest.front().is_some_and(|(number, first_ms)| {
                *number > self.forgotten && *first_ms <= due_ms
            }),
            "the first tracked timer is due first"
        );
    }

    /// Returns the earliest due time of the timers stored after the first `known`, or `None` if they are not all
    /// tracked.
    pub(crate) fn earliest_due_after(&self, known: u64) -> Option<i64> {
        let first = self.earliest.partition_point(|(number, _)| *number <= known);
        let due_ms = self.earliest.get(first).map_or(i64::MAX, |(_, due_ms)| *due_ms);
        (known >= self.forgotten).then_some(due_ms)
    }

    /// Returns whether all timers stored after the first `known` are due at or after `due_ms`. `stored` is the total
    /// count.
    pub(crate) fn are_due_from(&self, due_ms: i64, known: u64, stored: u64) -> bool {
        stored == self.last
            && self.earliest_due_after(known).is_some_and(|first_ms| first_ms >= due_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_new_timer_tracker_knows_the_earliest_due_time_after_a_given_offset() {
        let due_ms = [50, 20, 40, 30, 60, 60, 45];
        let mut timers = RecentTimers::behind(100);
        due_ms.iter().for_each(|due_ms| timers.add(*due_ms));
        for known in 0..=due_ms.len() {
            let earliest_ms = due_ms[known..].iter().min().copied().unwrap_or(1_000);
            let are_due_from = |due_ms| timers.are_due_from(due_ms, 100 + known as u64, 107);
            assert!(are_due_from(earliest_ms), "behind {known}");
            assert!(known == due_ms.len() || !are_due_from(earliest_ms + 1), "behind {known}");
        }
        assert!(!timers.are_due_from(0, 99, 107), "of the one before nothing is known");
        assert!(!timers.are_due_from(0, 107, 108), "another one was stored");
    }

    #[test]
    fn the_list_of_newly_added_timers_is_bounded() {
        let mut timers = RecentTimers::behind(0);
        let count = 2 * TIMERS_MAX as u64;
        (1..=count).for_each(|number| timers.add(number.cast_signed()));
        assert_eq!(timers.earliest.len(), TIMERS_MAX);
        assert!(timers.are_due_from(TIMERS_MAX as i64 + 1, count / 2, count));
        assert!(!timers.are_due_from(0, count / 2 - 1, count));
    }
}
