//! Early elections when the leader is probably dead.
//!
//! When a process dies, its connections close, and the other members notice that long before an
//! election timeout passes. Each of them forgets the leader, so that it grants a pre-vote although
//! it has just heard from the leader. After a short pause, which differs from member to member, it
//! asks for pre-votes itself.
//!
//! Invariant: a leader that can still reach a majority is not disrupted. If only one member lost its connection to the
//! leader, the others deny its pre-vote, and any message from the leader cancels its early election.

use std::time::Duration;

use tokio::time::Instant;

/// Delay before the first attempt, so that the other members notice the closed connection too.
const FIRST_PAUSE: Duration = Duration::from_millis(5);
/// Delay before an early election at startup. A live leader would have sent a message by then.
const START_PAUSE: Duration = Duration::from_millis(120);
/// Extra delay per rank, so that members do not campaign at the same time.
const RANK_PAUSE: Duration = Duration::from_millis(25);
/// Pause between two attempts. An election takes a few round trips and syncs.
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// Attempts before the ordinary election timeout takes over.
const ATTEMPTS_MAX: u32 = 5;

/// A scheduled early election.
#[derive(Debug)]
pub(super) struct EarlyElection {
    at: Instant,
    rank: u32,
    attempts: u32,
    /// The leader that has gone silent. Its connection seems open, but its vote will not come.
    pub silent: Option<u64>,
}

impl EarlyElection {
    /// Schedules an election because the leader's connection closed. `rank` is this member's index among the remaining
    /// members.
    pub fn leader_gone(now: Instant, rank: u32) -> Self {
        EarlyElection { at: now + FIRST_PAUSE + RANK_PAUSE * rank, rank, attempts: 0, silent: None }
    }

    /// Schedules a retry of the election that started because `leader` timed out, so that a split vote does not cost a
    /// second election timeout.
    pub fn leader_silent(now: Instant, rank: u32, leader: u64) -> Self {
        EarlyElection {
            at: now + RETRY_PAUSE + RANK_PAUSE * rank,
            rank,
            attempts: 0,
            silent: Some(leader),
        }
    }

    /// Schedules an election because a majority has become connected, after startup or a partition.
    pub fn group_assembled(now: Instant, rank: u32) -> Self {
        EarlyElection { at: now + START_PAUSE + RANK_PAUSE * rank, rank, attempts: 0, silent: None }
    }

    /// When to call [`EarlyElection::due`] again.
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

    /// Postpones the early election, because another member may be about to win.
    pub fn postpone(&mut self, now: Instant) {
        self.at = now + RETRY_PAUSE + RANK_PAUSE * self.rank;
    }

    /// Returns whether this member campaigns again after a split vote. If all members did, the next vote would split
    /// too.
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
    fn after_a_leader_disconnects_followers_campaign_at_staggered_times() {
        let now = Instant::now();
        let mut first = EarlyElection::leader_gone(now, 0);
        let mut second = EarlyElection::leader_gone(now, 1);
        assert!(!first.due(now));
        let later = first.at();
        assert!(first.due(later) && !second.due(later));
        second.postpone(later);
        assert!(!second.due(later + RETRY_PAUSE) && second.due(later + 2 * RETRY_PAUSE));
    }

    #[test]
    fn campaigning_before_the_election_timeout_stops_after_the_attempt_limit() {
        let mut early = EarlyElection::group_assembled(Instant::now(), 1);
        for _ in 0..ATTEMPTS_MAX {
            assert!(!early.exhausted());
            let at = early.at();
            assert!(early.due(at));
        }
        assert!(early.exhausted());
    }
}
