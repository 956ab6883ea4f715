//! One reading of another member's clock, and how far it may be off.

use tokio::time::{Duration, Instant};

/// Clocks show whole milliseconds.
const RESOLUTION: Duration = Duration::from_millis(1);
/// Two clocks drift apart by at most this part of the time that passes.
const DRIFT_PART: u32 = 2_000;
/// If all clocks are set back, the time of a leader goes on this much slower until they have caught up.
pub(super) const SLOWER: u32 = 2;

/// What the clock of a peer showed, and when.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Reading {
    /// Time since the Unix epoch.
    shown: Duration,
    /// The clock was read at some moment between these two.
    asked: Instant,
    answered: Instant,
}

impl Reading {
    /// The answer of a peer, in milliseconds since the Unix epoch.
    pub fn new(shown_ms: u64, asked: Instant, answered: Instant) -> Reading {
        Reading { shown: Duration::from_millis(shown_ms), asked, answered }
    }

    /// What the clock shows now if nobody has set it since.
    pub(super) fn shows(&self, now: Instant) -> Duration {
        let read = self.asked + (self.answered - self.asked) / 2;
        self.shown + now.saturating_duration_since(read)
    }

    /// How far [`Reading::shows`] may be off if nobody has set the clock since.
    fn error(&self, now: Instant) -> Duration {
        let passed = now.saturating_duration_since(self.answered);
        (self.answered - self.asked) / 2 + passed / DRIFT_PART + RESOLUTION
    }

    /// What the clock may show now, as near to `own` as the reading allows. On a busy machine an answer may take
    /// seconds. It then says little about the clock, and must not move the time of a member whose own clock is right.
    pub(super) fn shows_near(&self, own: Duration, now: Instant) -> Duration {
        let (shown, error) = (self.shows(now), self.error(now));
        own.clamp(shown.saturating_sub(error), shown + error)
    }

    /// The better of this reading and a newer one. A slow answer says less than an earlier fast one, unless the clock
    /// was set in between.
    pub fn or_newer(self, newer: Reading) -> Reading {
        let now = newer.answered;
        let (own_error, newer_error) = (self.error(now), newer.error(now));
        let is_set = self.shows(now).abs_diff(newer.shows(now)) > own_error + newer_error;
        if is_set || newer_error <= own_error { newer } else { self }
    }
}
