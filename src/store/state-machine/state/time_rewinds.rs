//! Sets the log's time back after clocks that had jumped ahead were corrected.
//!
//! Stored timestamps cannot change. So the state remembers each rewind, and a record from before it counts as stored no
//! later than the corrected time.
//!
//! Invariants: corrected timestamps never decrease along the log. A deadline keeps the time that it had left.

use raft_log::Position;

use super::{State, level};

/// Maximum number of rewinds that the state remembers.
const REWINDS_MAX: usize = 64;
/// A shorter gap between two entries is not remembered.
const GAP_MS_MIN: i64 = 5_000;
/// The longest time with wrong clocks that is undone. Its messages all count as stored at the correction.
const WRONG_MS_MAX: i64 = 3_600_000;
/// How far correct clocks may differ before and after a jump.
const DRIFT_MS_MAX: i64 = 2_000;

/// See [`super::Kind::RewindTime`].
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub struct RewindTime {
    /// The corrected time.
    #[prost(int64, tag = "1")]
    pub to_ms: i64,
    /// If the timer cursor is ahead of `to_ms`: a position after all delivered timers and before all pending ones.
    #[prost(uint64, tag = "2")]
    pub timers_rolled_to: u64,
}

/// The times of two consecutive entries, between which the group was idle or its clocks jumped.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
struct Gap {
    #[prost(int64, tag = "1")]
    before_ms: i64,
    #[prost(int64, tag = "2")]
    after_ms: i64,
}

impl Gap {
    /// Returns whether the entries after the gap, up to `last_ms`, fit between its start and `now_ms`.
    fn fits(self, last_ms: i64, now_ms: i64) -> bool {
        let passed_ms = now_ms.saturating_sub(self.before_ms).saturating_add(DRIFT_MS_MAX);
        (self.before_ms..=self.after_ms).contains(&now_ms)
            && last_ms - self.after_ms <= passed_ms.min(WRONG_MS_MAX)
    }
}

/// The newest rewinds, oldest first.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct TimeRewinds {
    #[prost(uint64, repeated, tag = "1")]
    positions: Vec<u64>,
    #[prost(int64, repeated, tag = "2")]
    to_ms: Vec<i64>,
    /// The gaps that may still prove to be jumps, which are few. After a jump, retention may remove their entries.
    #[prost(message, repeated, tag = "3")]
    gaps: Vec<Gap>,
}

impl TimeRewinds {
    /// Returns the time that counts for a timestamp stored at a position.
    pub fn corrected_ms(&self, position: Position, stored_ms: i64) -> i64 {
        let later =
            self.positions.iter().zip(&self.to_ms).rev().take_while(|(at, _)| **at > position.0);
        later.map(|(_, to_ms)| *to_ms).fold(stored_ms, i64::min)
    }

    /// Returns the time to which the log was last set back.
    pub fn last_ms(&self) -> Option<i64> {
        self.to_ms.last().copied()
    }

    /// Returns whether the log was set back to a time in this range.
    pub(crate) fn has_any_within(&self, begin_ms: i64, end_ms: i64) -> bool {
        self.to_ms.iter().any(|to_ms| (begin_ms..=end_ms).contains(to_ms))
    }

    fn push(&mut self, at: Position, to_ms: i64) {
        self.gaps.retain(|gap| gap.after_ms <= to_ms);
        self.positions.push(at.0);
        self.to_ms.push(to_ms);
        if self.positions.len() > REWINDS_MAX {
            self.positions.remove(0);
            self.to_ms.remove(0);
        }
    }
}

impl State {
    /// Returns the rewinds of the log's time.
    pub fn time_rewinds(&self) -> &TimeRewinds {
        &self.time_rewinds
    }

    /// Returns whether a jump of the clocks explains all entries with a time after `now_ms`.
    pub fn has_jumped_over(&self, now_ms: i64) -> bool {
        let last_ms = self.last_store_timestamp_ms;
        last_ms <= now_ms || self.time_rewinds.gaps.iter().any(|gap| gap.fits(last_ms, now_ms))
    }

    pub(super) fn advance_time(&mut self, entry_ms: i64) {
        let before_ms = self.last_store_timestamp_ms;
        let after_ms = before_ms.max(entry_ms);
        self.last_store_timestamp_ms = after_ms;
        let gaps = &mut self.time_rewinds.gaps;
        gaps.retain(|gap| gap.fits(after_ms, gap.after_ms));
        if self.level >= level::TIME_REWINDS
            && before_ms > 0
            && after_ms.saturating_sub(before_ms) >= GAP_MS_MIN
        {
            gaps.push(Gap { before_ms, after_ms });
        }
    }

    pub(super) fn rewind_time(&mut self, at: Position, to_ms: i64) {
        let from_ms = std::mem::replace(&mut self.last_store_timestamp_ms, to_ms);
        let moved = |deadline_ms: i64| {
            deadline_ms.min(to_ms.saturating_add(deadline_ms.saturating_sub(from_ms).max(0)))
        };
        self.time_rewinds.push(at, to_ms);
        self.move_visible_times(moved);
        self.move_check_times(moved);
        self.move_password_ends(moved);
        self.retired_at_ms = self.retired_at_ms.map(moved);
        self.storage.move_resume_time(moved);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn corrected_timestamps_never_decrease_along_the_log() {
        let mut rewinds = TimeRewinds::default();
        rewinds.push(Position(3), 12);
        rewinds.push(Position(6), 15);
        let stored = (0..).zip([10, 900, 901, 12, 13, 700, 15, 800]);
        let corrected = stored.map(|(at, ms)| rewinds.corrected_ms(Position(at), ms));
        assert_eq!(Vec::from_iter(corrected), [10, 12, 12, 12, 13, 15, 15, 800]);
    }

    #[test]
    fn only_a_gap_that_can_hold_all_later_entries_counts_as_a_jump() {
        let mut state = State { level: level::TIME_REWINDS, ..State::default() };
        for seconds in [1_000, 30_000, 30_020, 30_040, 30_060] {
            state.advance_time(seconds * 1_000);
        }
        let found =
            [900, 1_030, 1_060, 30_010].map(|seconds| state.has_jumped_over(seconds * 1_000));
        assert_eq!(found, [false, false, true, false]);
        (1..500).for_each(|step| state.advance_time(30_060_000 + step * 10_000));
        assert!(!state.has_jumped_over(20_000_000) && state.time_rewinds.gaps.len() == 2);
    }
}
