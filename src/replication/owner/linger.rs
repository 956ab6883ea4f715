//! Decides whether a leader waits a moment for more proposals before it makes an entry.
//!
//! Most applications wait for an answer and then ask again. If the first request that comes back starts an entry, the
//! others wait for its sync, and the callers stay split into small groups for good. Each entry costs three syncs and
//! about twenty context switches, however little it holds. So after a commit the leader waits for the callers that it
//! has answered, for a time in proportion to that of a commit.
//!
//! Callers that send at a rate of their own do not come back like that, and would only be delayed. A wait that ends in
//! vain shows this. Then the leader makes entries at once, and tries again more and more rarely.
//!
//! Invariant: a wait delays proposals, but never reorders or drops them. Few callers, and a full entry, never wait.

use tokio::time::{Duration, Instant};

/// Fewer callers are not waited for.
const CALLERS_MIN: usize = 4;
/// The last tenth of the callers is not waited for.
const CALLERS_PER_STRAGGLER: usize = 10;
/// A wait takes at most as long as so many commits. In a longer one, sends at a fixed rate pass for returning callers.
const COMMITS_WAITED: u32 = 2;
/// The longest wait, however slow commits are.
const WAIT_MAX: Duration = Duration::from_millis(4);
/// After a wait in vain, one entry for so much distrust is made without a wait.
const DISTRUST_PER_ENTRY: u32 = 8;
const DISTRUST_MAX: u32 = 4_096;

/// What a leader does with the proposals that wait.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Choice {
    /// It makes an entry now.
    Propose,
    /// It lets other tasks read their connections first.
    Yield,
    /// It waits for the next commit.
    AwaitCommit,
    /// It waits until so many proposals are there, or until this time.
    AwaitCallers(usize, Instant),
}

/// See the module.
#[derive(Debug, Default)]
pub struct Linger {
    /// The proposals that were in flight or waiting at the last commit.
    callers: usize,
    /// Until when they may come back; none if they are not waited for.
    until: Option<Instant>,
    /// A moving average of the time from a proposal to its commit.
    commit_time: Duration,
    /// The proposals that waited at the last choice.
    seen: usize,
    /// Grows fast with waits in vain, and shrinks slowly with the others.
    distrust: u32,
    /// So many entries are still made without a wait.
    hurried_entries: u32,
}

impl Linger {
    /// An entry was committed after `took`. `callers` counts its proposals, and all others that are not answered.
    pub fn committed(&mut self, callers: usize, took: Duration, now: Instant) {
        self.callers = callers;
        self.commit_time = (self.commit_time * 7 + took.min(WAIT_MAX)) / 8;
        let is_worth_it = callers >= CALLERS_MIN && self.hurried_entries == 0;
        self.until = is_worth_it.then(|| now + (self.commit_time * COMMITS_WAITED).min(WAIT_MAX));
    }

    /// An entry was made.
    pub fn proposed(&mut self) {
        self.seen = 0;
        self.hurried_entries = self.hurried_entries.saturating_sub(1);
    }

    /// What to do with so many proposals, while the disk is free and they do not fill an entry.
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
            self.distrust = (2 * self.distrust + DISTRUST_PER_ENTRY).min(DISTRUST_MAX);
            self.hurried_entries = self.distrust / DISTRUST_PER_ENTRY;
            self.until = None;
        } else if waiting < wanted {
            return Choice::AwaitCallers(wanted, until);
        } else {
            // `until` stays, so that the stragglers wait for this entry's callers and start no entry of their own.
            self.distrust -= self.distrust.div_ceil(DISTRUST_PER_ENTRY);
        }
        Choice::Propose
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const COMMIT: Duration = Duration::from_millis(1);

    /// A leader that has answered so many callers for a while, the last time at `now`.
    fn answering(callers: usize, now: Instant) -> Linger {
        let mut linger = Linger { commit_time: COMMIT, ..Linger::default() };
        linger.committed(callers, COMMIT, now);
        linger
    }

    #[test]
    fn few_callers_never_wait() {
        let now = Instant::now();
        assert_eq!(answering(CALLERS_MIN - 1, now).choose(1, false, now), Choice::Propose);
        assert_eq!(Linger::default().choose(1, true, now), Choice::Propose);
    }

    #[test]
    fn callers_that_come_back_share_an_entry_and_stragglers_join_the_next() {
        let now = Instant::now();
        let mut linger = answering(64, now);
        assert_eq!(linger.choose(1, false, now), Choice::AwaitCallers(58, now + 2 * COMMIT));
        assert_eq!(linger.choose(58, false, now + COMMIT), Choice::Propose);
        linger.proposed();
        assert_eq!(linger.choose(6, true, now + 3 * COMMIT), Choice::AwaitCommit);
    }

    #[test]
    fn slow_commits_do_not_make_the_wait_long() {
        let now = Instant::now();
        let mut linger = answering(64, now);
        (0..50).for_each(|_| linger.committed(64, Duration::from_secs(1), now));
        assert_eq!(linger.choose(1, false, now), Choice::AwaitCallers(58, now + WAIT_MAX));
    }

    /// How many of so many entries are waited for, if each time so many of 64 callers come back at once.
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
    fn waits_in_vain_become_rare_and_useful_ones_come_back() {
        let mut linger = answering(64, Instant::now());
        assert!(waits(&mut linger, 10_000, 20) < 30);
        waits(&mut linger, 600, 64);
        assert_eq!(waits(&mut linger, 100, 64), 100);
    }
}
