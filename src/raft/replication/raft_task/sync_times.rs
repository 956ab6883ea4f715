//! Measures how long this member's syncs take, for the choice of a leader.
//!
//! A group tolerates a slow disk on one follower, but not on the leader: proposals wait for the leader's syncs, and so
//! do the clients that read what the leader applies.
//!
//! Invariant: measuring costs two clock reads per sync, and a healthy disk causes no report to the peers.

use tokio::time::{Duration, Instant};

use crate::succession::SYNC_NOISE_MS;

/// How long a disk must stay slow before its leader hands over.
const WINDOW: Duration = Duration::from_secs(2);
/// So many syncs must be slow, unless a single one lasts longer than the window.
const SYNCS_MIN: u32 = 4;
/// An idle member forgets its syncs after this time.
const MEMORY: Duration = Duration::from_secs(60);

/// The recent syncs of one member.
#[derive(Default)]
pub(super) struct SyncTimes {
    /// When the running sync began, and whether it runs in the background. Then it counts only if it hangs.
    running: Option<(Instant, bool)>,
    /// When the last sync ended, and how long it took.
    last: Option<(Instant, Duration)>,
    average: Duration,
    /// Since when the average has been slow, and for how many syncs.
    slow: Option<(Instant, u32)>,
    /// The estimate that the peers know.
    pub told_ms: u64,
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

impl SyncTimes {
    pub fn began(&mut self, now: Instant, is_background: bool) {
        self.running = Some((now, is_background));
    }

    /// Records the end of a sync. An average from `slow_sync_ms` on counts as slow.
    pub fn ended(&mut self, now: Instant, slow_sync_ms: u64) {
        let (took, _) = (self.running_for(now), self.running.take());
        let Some(took) = took else { return };
        let before = self.last.replace((now, took)).filter(|(at, _)| now - *at < MEMORY);
        self.average = (before.map_or(Duration::ZERO, |_| self.average) * 3 + took) / 4;
        let (since, syncs) = self.slow.unwrap_or((now - took, 0));
        self.slow = (milliseconds(self.average) >= slow_sync_ms)
            .then_some((since, syncs.saturating_add(1)));
    }

    fn running_for(&self, now: Instant) -> Option<Duration> {
        let (began, is_background) = self.running?;
        Some(now - began).filter(|took| !is_background || *took >= WINDOW)
    }

    /// Returns an upper estimate of a sync.
    pub fn estimate_ms(&self, now: Instant) -> u64 {
        let last = self.last.filter(|(at, _)| now - *at < MEMORY);
        let recent = last.map(|(_, took)| took.max(self.average));
        recent.max(self.running_for(now)).map_or(0, milliseconds)
    }

    /// Returns how long syncs take if they have been slow for a while and clients wait for them, and otherwise zero.
    pub fn lasting_ms(&self, now: Instant) -> u64 {
        let hangs = self.running_for(now).filter(|took| *took >= WINDOW);
        let is_busy = self.last.is_some_and(|(at, _)| now - at < WINDOW / 4) || hangs.is_some();
        let lasts = |(since, syncs)| is_busy && syncs >= SYNCS_MIN && now - since >= WINDOW;
        hangs.max(self.slow.is_some_and(lasts).then_some(self.average)).map_or(0, milliseconds)
    }

    /// Updates the estimate for the peers. Returns whether it has changed enough to tell them.
    pub fn has_news(&mut self, now: Instant) -> bool {
        let now_ms = Some(self.estimate_ms(now)).filter(|it| *it >= SYNC_NOISE_MS).unwrap_or(0);
        let is_news = now_ms.abs_diff(self.told_ms) > now_ms.min(self.told_ms) / 2;
        if is_news {
            self.told_ms = now_ms;
        }
        is_news
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Runs syncs of the given lengths. Returns when they first counted as lasting, and when they ended.
    fn run(times: &mut SyncTimes, lengths_ms: &[u32]) -> (Option<Duration>, Instant) {
        let start = Instant::now();
        let (mut now, mut lasted) = (start, None);
        for length_ms in lengths_ms {
            times.began(now, false);
            now += MS * *length_ms;
            times.ended(now, 100);
            lasted = lasted.or((times.lasting_ms(now) > 0).then(|| now - start));
        }
        (lasted, now)
    }

    #[test]
    fn slow_syncs_count_after_two_seconds_and_mild_or_brief_ones_never() {
        let lasted = |lengths_ms: &[u32]| run(&mut SyncTimes::default(), lengths_ms).0;
        assert_eq!(lasted(&[200; 20]), Some(MS * 2_400));
        assert_eq!(lasted(&[40; 200]), None);
        assert_eq!(lasted(&[&[300; 3][..], &[1; 50]].concat().repeat(10)), None);
    }

    #[test]
    fn an_idle_leaders_syncs_stop_counting_and_are_forgotten_after_a_minute() {
        let mut times = SyncTimes::default();
        let (_, end) = run(&mut times, &[300; 20]);
        assert_eq!((times.lasting_ms(end + WINDOW), times.estimate_ms(end + WINDOW)), (0, 300));
        assert_eq!(times.estimate_ms(end + MEMORY), 0);
    }

    #[test]
    fn a_hung_sync_counts_after_two_seconds_even_in_the_background() {
        for is_background in [false, true] {
            let (mut times, start) = (SyncTimes::default(), Instant::now());
            times.began(start, is_background);
            assert_eq!([1_900, 2_000].map(|ms| times.lasting_ms(start + MS * ms)), [0, 2_000]);
            assert_eq!(times.estimate_ms(start + MS * 900), if is_background { 0 } else { 900 });
        }
    }

    #[test]
    fn peers_hear_only_of_large_changes() {
        let mut times = SyncTimes::default();
        for (length_ms, is_news) in
            [(3, false), (20, false), (200, true), (250, false), (900, true)]
        {
            let (_, now) = run(&mut times, &[length_ms]);
            assert_eq!(times.has_news(now), is_news, "{length_ms}");
        }
    }
}
