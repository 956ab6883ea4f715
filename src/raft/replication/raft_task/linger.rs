//! Adaptive linger: decides whether a leader briefly waits for more proposals before it builds an entry.
//!
//! Most clients are closed-loop: they send the next request after the previous response. If the first new request
//! starts an entry, the others wait for its fsync, and the clients stay split into small batches permanently. Each
//! entry costs three fsyncs and about twenty context switches, however small it is. So after a commit the leader waits
//! for the next requests of the clients it just responded to, for a time proportional to the commit latency.
//!
//! Open-loop clients send at their own rate, so lingering would only delay them. A linger that times out indicates such
//! clients. The leader then proposes immediately, and retries lingering with exponential backoff.
//!
//! Invariant: lingering delays proposals but never reorders or drops them. The leader never lingers with few callers or
//! a full entry.

use tokio::time::{Duration, Instant};

/// Minimum number of concurrent callers for which the leader lingers.
const CALLERS_MIN: usize = 4;
/// The leader does not wait for the slowest 1/N of the callers.
const CALLERS_PER_STRAGGLER: usize = 10;
/// Maximum linger time, in multiples of the commit latency. With a longer one, fixed-rate senders would be mistaken for
/// closed-loop callers.
const COMMITS_WAITED: u32 = 2;
/// Absolute cap on the linger time, however slow commits are.
const WAIT_MAX: Duration = Duration::from_millis(4);
/// After a linger times out, lingering is skipped for one entry per this many backoff points.
const BACKOFF_PER_ENTRY: u32 = 8;
const BACKOFF_MAX: u32 = 4_096;

/// What the leader does with the queued proposals.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    /// Propose an entry now.
    Propose,
    /// Yield, so that other tasks can read more requests first.
    Yield,
    /// Wait for the next commit.
    AwaitCommit,
    /// Wait until the given number of proposals is queued, or until the deadline.
    AwaitCallers(usize, Instant),
}

/// State of the leader's adaptive batching delay.
#[derive(Debug, Default)]
pub struct Linger {
    /// Number of proposals in flight or queued at the last commit.
    callers: usize,
    /// The linger deadline, or `None` if the leader is not lingering.
    until: Option<Instant>,
    /// A moving average of the time from a proposal to its commit.
    commit_time: Duration,
    /// Number of queued proposals at the last call to `choose`.
    seen: usize,
    /// Backoff score: grows quickly when a linger times out, and decays slowly when one succeeds.
    distrust: u32,
    /// Number of entries still to be proposed without lingering.
    hurried_entries: u32,
}

impl Linger {
    /// Records a commit with latency `took`. `callers` counts the entry's proposals plus all other outstanding ones.
    pub fn committed(&mut self, callers: usize, took: Duration, now: Instant) {
        self.callers = callers;
        self.commit_time = (self.commit_time * 7 + took.min(WAIT_MAX)) / 8;
        let is_worth_it = callers >= CALLERS_MIN && self.hurried_entries == 0;
        self.until = is_worth_it.then(|| now + (self.commit_time * COMMITS_WAITED).min(WAIT_MAX));
    }

    /// Records that an entry was proposed.
    pub fn proposed(&mut self) {
        self.seen = 0;
        self.hurried_entries = self.hurried_entries.saturating_sub(1);
    }

    /// Decides whether to propose or linger, when the disk is idle and the `waiting` proposals do not fill an entry.
    pub fn choose(&mut self, waiting: usize, has_uncommitted: bool, now: Instant) -> Choice {
        let has_grown = waiting > std::mem::replace(&mut self.seen, waiting);
        let Some(until) = self.until else {
            return match has_grown && self.callers >= CALLERS_MIN {
                true => Choice::Yield,
                false => Choice::Propose,
            };
        };
        let wanted = self.callers - self.callers / CALLERS_PER_STRAGGLER;
        if has_uncommitted && waiting < wanted {
            return Choice::AwaitCommit;
        }
        if now >= until {
            self.distrust = (2 * self.distrust + BACKOFF_PER_ENTRY).min(BACKOFF_MAX);
            self.hurried_entries = self.distrust / BACKOFF_PER_ENTRY;
            self.until = None;
        } else if waiting < wanted {
            return Choice::AwaitCallers(wanted, until);
        } else {
            // Keep `until`, so that stragglers join the next batch instead of starting an entry of their own.
            self.distrust -= self.distrust.div_ceil(BACKOFF_PER_ENTRY);
        }
        Choice::Propose
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMIT: Duration = Duration::from_millis(1);

    /// Returns a steady-state `Linger` with `callers` concurrent callers and its last commit at `now`.
    fn answering(callers: usize, now: Instant) -> Linger {
        let mut linger = Linger { commit_time: COMMIT, ..Linger::default() };
        linger.committed(callers, COMMIT, now);
        linger
    }

    #[test]
    fn proposals_skip_the_batching_delay_when_there_are_few_concurrent_producers() {
        let now = Instant::now();
        assert_eq!(answering(CALLERS_MIN - 1, now).choose(1, false, now), Choice::Propose);
        assert_eq!(Linger::default().choose(1, true, now), Choice::Propose);
    }

    #[test]
    fn proposal_batching_waits_for_most_active_producers_and_defers_stragglers() {
        let now = Instant::now();
        let mut linger = answering(64, now);
        assert_eq!(linger.choose(1, false, now), Choice::AwaitCallers(58, now + 2 * COMMIT));
        assert_eq!(linger.choose(58, false, now + COMMIT), Choice::Propose);
        linger.proposed();
        assert_eq!(linger.choose(6, true, now + 3 * COMMIT), Choice::AwaitCommit);
    }

    #[test]
    fn linger_time_is_capped_when_commits_are_slow() {
        let now = Instant::now();
        let mut linger = answering(64, now);
        (0..50).for_each(|_| linger.committed(64, Duration::from_secs(1), now));
        assert_eq!(linger.choose(1, false, now), Choice::AwaitCallers(58, now + WAIT_MAX));
    }

    /// Returns for how many of `entries` the leader lingers, if `coming_back` of 64 callers send again immediately each
    /// time.
    fn waits(linger: &mut Linger, entries: usize, coming_back: usize) -> usize {
        let mut has_waited = || {
            let now = Instant::now();
            linger.committed(64, COMMIT, now);
            let has_waited = matches!(linger.choose(1, false, now), Choice::AwaitCallers(..));
            let mut at = now;
            loop {
                match linger.choose(coming_back, false, at) {
                    Choice::Propose => break,
                    Choice::AwaitCallers(_, until) => at = until,
                    Choice::Yield => {}
                    Choice::AwaitCommit => panic!("no entry is in flight"),
                }
            }
            linger.proposed();
            has_waited
        };
        (0..entries).filter(|_| has_waited()).count()
    }

    #[test]
    fn the_proposal_batching_delay_backs_off_until_waiting_fills_batches_again() {
        let mut linger = answering(64, Instant::now());
        assert!(waits(&mut linger, 10_000, 20) < 30);
        waits(&mut linger, 600, 64);
        assert_eq!(waits(&mut linger, 100, 64), 100);
    }
}
