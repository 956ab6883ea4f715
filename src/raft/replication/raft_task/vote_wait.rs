//! Makes an election outlast the time that a vote takes to store.
//!
//! A voter answers only after a sync. If that takes longer than the election timeout, every vote arrives after its
//! candidate has given up. So a candidate that gets a vote too late waits longer in its next elections.

use tokio::time::{Duration, Instant};

/// A candidate waits this many times as long as the late vote took. A vote may first wait for another sync.
const MARGIN: u32 = 3;
const WAIT_MAX: Duration = Duration::from_secs(30);
/// How long a late vote is remembered.
const MEMORY: Duration = Duration::from_secs(60);

/// How long this member's requests for votes took to be answered.
#[derive(Default)]
pub(super) struct VoteWait {
    /// The last term in which it asked, and when.
    asked: Option<(u64, Instant)>,
    /// When the last late vote arrived, and how long it took.
    late: Option<(Instant, Duration)>,
}

impl VoteWait {
    /// Records that the requests of `term` leave, unless they have left before.
    pub fn asked(&mut self, now: Instant, term: u64) {
        self.asked = self.asked.filter(|it| it.0 == term).or(Some((term, now)));
    }

    /// Records a vote of `term` that arrives after the election timeout.
    pub fn came_late(&mut self, now: Instant, term: u64) {
        if let Some((_, at)) = self.asked.filter(|it| it.0 == term) {
            self.late = Some((now, now - at));
        }
    }

    /// Returns whether the candidate of `term` should go on waiting for votes.
    pub fn lasts(&self, now: Instant, term: u64) -> bool {
        self.asked.zip(self.late).is_some_and(|((asked_in, at), (came, took))| {
            asked_in == term && now - came < MEMORY && now - at < WAIT_MAX.min(took * MARGIN)
        })
    }
}
