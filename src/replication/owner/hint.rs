//! Standing for election early when the leader is probably dead.
//!
//! When a process dies, its connections close, and the other members notice that long before an
//! election timeout passes. Each of them forgets the leader, so that it grants a pre-vote although
//! it has just heard from the leader. After a short pause, which differs from member to member, it
//! asks for pre-votes itself.
//!
//! Invariant: a leader that a majority still hears is not disturbed. A member that alone lost its
//! connection to the leader gets no pre-vote from the others, and a message from the leader
//! withdraws the hint.

use std::time::Duration;

use tokio::time::Instant;

/// Within this time the other members have noticed the closed connection too.
const FIRST_PAUSE: Duration = Duration::from_millis(5);
/// Pause after a start. A living leader would have sent a message within this time.
const START_PAUSE: Duration = Duration::from_millis(120);
/// Additional pause for each rank, so that members do not stand at the same time.
const RANK_PAUSE: Duration = Duration::from_millis(25);
/// Pause between two attempts. An election takes a few round trips and syncs.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Attempts before the ordinary election timeout takes over.
const ATTEMPTS_MAX: u32 = 5;

/// A reason to stand for election early, and the time to do so.
#[derive(Debug)]
pub(super) struct Hint {
    at: Instant,
    rank: u32,
    attempts: u32,
    /// The leader that has gone silent. Its connection seems open, but its vote will not come.
    pub silent: Option<u64>,
}

impl Hint {
    /// The leader's connection closed. `rank` is this member's place among the remaining members.
    pub fn leader_gone(now: Instant, rank: u32) -> Self {
        Hint { at: now + FIRST_PAUSE + RANK_PAUSE * rank, rank, attempts: 0, silent: None }
    }

    /// This member stands already, because `leader` has gone silent. A split vote should not cost a second timeout.
    pub fn leader_silent(now: Instant, rank: u32, leader: u64) -> Self {
        Hint { at: now + RETRY_PAUSE + RANK_PAUSE * rank, rank, attempts: 0, silent: Some(leader) }
    }

    /// A majority is connected, after a start or a partition.
    pub fn group_assembled(now: Instant, rank: u32) -> Self {
        Hint { at: now + START_PAUSE + RANK_PAUSE * rank, rank, attempts: 0, silent: None }
    }

    /// When to call [`Hint::due`] again.
    pub fn at(&self) -> Instant {
        self.at
    }

    /// Whether to stand for election now.
    pub fn due(&mut self, now: Instant) -> bool {
        if now < self.at {
            return false;
        }
        self.attempts += 1;
        self.postpone(now);
        true
    }

    /// Waits longer, because another member may be about to win.
    pub fn postpone(&mut self, now: Instant) {
        self.at = now + RETRY_PAUSE + RANK_PAUSE * self.rank;
    }

    /// Whether this member stands again after a split vote. If all did, they would split the next one too.
    pub fn breaks_tie(&self) -> bool {
        self.rank == 0 || self.exhausted()
    }

    /// Whether all early attempts are used up.
    pub fn exhausted(&self) -> bool {
        self.attempts >= ATTEMPTS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_of_different_rank_do_not_stand_together() {
        let now = Instant::now();
        let mut first = Hint::leader_gone(now, 0);
        let mut second = Hint::leader_gone(now, 1);
        assert!(!first.due(now));
        let later = first.at();
        assert!(first.due(later) && !second.due(later));
        second.postpone(later);
        assert!(!second.due(later + RETRY_PAUSE) && second.due(later + 2 * RETRY_PAUSE));
    }

    #[test]
    fn it_gives_up_after_a_few_attempts() {
        let mut hint = Hint::group_assembled(Instant::now(), 1);
        for _ in 0..ATTEMPTS_MAX {
            assert!(!hint.exhausted());
            let at = hint.at();
            assert!(hint.due(at));
        }
        assert!(hint.exhausted());
    }
}
