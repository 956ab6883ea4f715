//! Decides when a leader hands leadership over because its own disk is slow.
//!
//! A group tolerates a slow disk on one follower, but not on the leader: proposals wait for the leader's syncs, and so
//! do the clients that read what the leader applies. So the leader compares two times: how long its own syncs take, and
//! how soon the fastest follower had the same entries on disk.
//!
//! Invariants: leadership is not transferred while all disks are equally slow, nor twice within [`TRANSFER_COOLDOWN`].
//! Measuring costs two clock reads per fsync. Follower progress is checked only while an fsync takes longer than a
//! tick.

use tokio::time::{Duration, Instant};

/// The leader's disk counts as slow when its fsyncs take this many times the fastest follower's total replication
/// latency.
const TIMES_SLOWER: u64 = 4;
/// How long the disk must stay slow before leadership is transferred.
const WINDOW: Duration = Duration::from_secs(2);
/// Minimum number of slow fsyncs before a transfer, unless a single fsync lasts longer than the window.
const SYNCS_MIN: u32 = 4;
/// Cooldown after a transfer, during which the member neither takes leadership back nor transfers it again.
const TRANSFER_COOLDOWN: Duration = Duration::from_secs(60);
/// When no member took over, the leader tries again after this long.
const TRANSFER_RETRY_DELAY: Duration = Duration::from_secs(5);

/// The fsync in progress.
struct Syncing {
    began: Instant,
    /// The last entry that the sync covers.
    upto: u64,
    /// How long the fastest follower took to make the same entries durable.
    followed_us: Option<u64>,
    /// Followers acknowledge without such a sync, so their times are not comparable. It counts only if it hangs.
    is_background: bool,
}

/// Measurements of the leader's disk and of its fastest follower.
pub(super) struct SlowDiskDetector {
    /// Fsyncs faster than this never count as slow. Zero disables slow-disk detection.
    floor_us: u64,
    pub(super) own_us: u64,
    pub(super) follower_us: u64,
    syncing: Option<Syncing>,
    slow_since: Option<Instant>,
    slow_syncs: u32,
    /// Whether an fsync has completed since the last evaluation.
    has_new_sample: bool,
    /// Leadership was offered, and no member has taken over yet.
    gave: bool,
    not_before: Option<Instant>,
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

fn average(average_us: u64, sample_us: u64) -> u64 {
    (average_us.saturating_mul(3).saturating_add(sample_us)) / 4
}

impl SlowDiskDetector {
    /// Creates the slow-disk detector. A `slow_sync_ms` of zero disables it.
    pub fn new(slow_sync_ms: u64) -> Self {
        SlowDiskDetector {
            floor_us: slow_sync_ms.saturating_mul(1000),
            own_us: 0,
            follower_us: 0,
            syncing: None,
            slow_since: None,
            slow_syncs: 0,
            has_new_sample: false,
            gave: false,
            not_before: None,
        }
    }

    /// Records the start of a leader fsync that covers entries up to `upto`.
    pub fn began(&mut self, now: Instant, upto: u64) {
        self.syncing = Some(Syncing { began: now, upto, followed_us: None, is_background: false });
    }

    /// Records the start of a background fsync of a leader with asynchronous flush.
    pub fn began_in_background(&mut self, now: Instant, upto: u64) {
        self.syncing = Some(Syncing { began: now, upto, followed_us: None, is_background: true });
    }

    /// Returns whether the followers' progress still needs to be sampled for the current fsync.
    pub fn needs_follower_sample(&self) -> bool {
        self.floor_us > 0
            && self.syncing.as_ref().is_some_and(|syncing| syncing.followed_us.is_none())
    }

    /// Records that the most advanced follower has durable entries up to `matched`.
    pub fn followed(&mut self, now: Instant, matched: u64) {
        if let Some(syncing) = &mut self.syncing
            && matched >= syncing.upto
            && syncing.followed_us.is_none()
        {
            syncing.followed_us = Some(micros(now - syncing.began));
        }
    }

    /// Records the end of the fsync. If no follower finished earlier, the followers count as equally slow.
    pub fn ended(&mut self, now: Instant) {
        let Some(syncing) = self.syncing.take().filter(|it| !it.is_background) else { return };
        let took_us = micros(now - syncing.began);
        self.own_us = average(self.own_us, took_us);
        if took_us >= self.floor_us {
            self.follower_us = average(self.follower_us, syncing.followed_us.unwrap_or(took_us));
        }
        self.has_new_sample = true;
        if self.is_slow(self.own_us, self.follower_us) {
            self.slow_since.get_or_insert(syncing.began);
            self.slow_syncs += 1;
        } else {
            self.slow_since = None;
            self.slow_syncs = 0;
        }
    }

    fn is_slow(&self, own_us: u64, follower_us: u64) -> bool {
        self.floor_us > 0
            && own_us >= self.floor_us
            && own_us >= follower_us.saturating_mul(TIMES_SLOWER)
    }

    /// Returns whether to transfer leadership. Evaluated only when an fsync has just completed or is taking too long.
    pub fn should_transfer(&mut self, now: Instant) -> bool {
        let mut has_new_sample = std::mem::take(&mut self.has_new_sample);
        let mut lasting = self.slow_syncs >= SYNCS_MIN;
        if let Some(Syncing { began, followed_us: Some(followed_us), is_background, .. }) =
            self.syncing
            && (!is_background || now - began >= WINDOW)
            && self.is_slow(micros(now - began), followed_us)
        {
            self.slow_since.get_or_insert(began);
            has_new_sample = true;
            lasting |= now - began >= WINDOW;
        }
        let allowed = self.not_before.is_none_or(|at| now >= at);
        let sustained = self.slow_since.is_some_and(|since| now - since >= WINDOW);
        has_new_sample && lasting && sustained && allowed
    }

    /// Records that a leadership transfer was started, and begins the cooldown.
    pub fn gave(&mut self, now: Instant) {
        self.gave = true;
        self.not_before = Some(now + TRANSFER_COOLDOWN);
    }

    /// Resets the measurements when leadership ends, because they will be stale by the next term.
    pub fn left(&mut self) {
        *self = SlowDiskDetector {
            not_before: self.not_before,
            ..SlowDiskDetector::new(self.floor_us / 1000)
        };
    }

    /// Returns whether an attempted transfer left this member as leader, and if so allows an early retry.
    pub(super) fn kept(&mut self, now: Instant) -> bool {
        let kept = std::mem::take(&mut self.gave);
        if kept {
            self.not_before = Some(now + TRANSFER_RETRY_DELAY);
        }
        kept
    }

    pub(super) fn may_lead_again(&self, now: Instant) -> bool {
        self.not_before.is_none_or(|at| now >= at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Simulates fsyncs of duration `took`, with follower latency `followed`. Returns the time until leadership is
    /// transferred.
    fn run(
        slow_disk: &mut SlowDiskDetector,
        took: Duration,
        followed: Duration,
        lasts: Duration,
    ) -> Option<Duration> {
        let start = Instant::now();
        let mut now = start;
        while now - start < lasts {
            slow_disk.began(now, 7);
            slow_disk.followed(now + followed / 2, 6);
            slow_disk.followed(now + followed, 7);
            if slow_disk.should_transfer(now + took / 2) {
                return Some(now + took / 2 - start);
            }
            now += took;
            slow_disk.ended(now);
            if slow_disk.should_transfer(now) {
                return Some(now - start);
            }
        }
        None
    }

    #[test]
    fn a_slow_leader_disk_triggers_a_leadership_transfer_within_three_seconds() {
        let mut slow_disk = SlowDiskDetector::new(100);
        let gave_up = run(&mut slow_disk, 200 * MS, 5 * MS, Duration::from_secs(20));
        let after = gave_up.expect("it is slow");
        assert!((WINDOW..Duration::from_secs(3)).contains(&after), "{after:?}");
    }

    #[test]
    fn mild_brief_or_group_wide_disk_slowness_triggers_no_leadership_transfer() {
        let long = Duration::from_secs(20);
        assert_eq!(
            run(&mut SlowDiskDetector::new(100), 40 * MS, 5 * MS, long),
            None,
            "below the floor"
        );
        assert_eq!(
            run(&mut SlowDiskDetector::new(100), 400 * MS, 300 * MS, long),
            None,
            "all are slow"
        );
        assert_eq!(
            run(&mut SlowDiskDetector::new(0), 400 * MS, 5 * MS, long),
            None,
            "switched off"
        );
        let mut slow_disk = SlowDiskDetector::new(100);
        for _ in 0..10 {
            assert_eq!(
                run(&mut slow_disk, 300 * MS, 5 * MS, Duration::from_secs(1)),
                None,
                "a spell"
            );
            assert_eq!(run(&mut slow_disk, MS, MS, 50 * MS), None);
        }
    }

    #[test]
    fn a_hung_fsync_triggers_a_leadership_transfer() {
        let (mut slow_disk, start) = (SlowDiskDetector::new(100), Instant::now());
        slow_disk.began(start, 7);
        slow_disk.followed(start + 20 * MS, 7);
        assert!(!slow_disk.should_transfer(start + 1_900 * MS));
        assert!(slow_disk.should_transfer(start + WINDOW));
    }

    #[test]
    fn a_slow_disk_triggers_no_leadership_transfer_while_idle_or_in_cooldown() {
        let (mut slow_disk, start) = (SlowDiskDetector::new(100), Instant::now());
        for at in 0..4 {
            slow_disk.began(start + at * 300 * MS, 7);
            slow_disk.followed(start + at * 300 * MS + MS, 7);
            slow_disk.ended(start + (at + 1) * 300 * MS);
            assert!(!slow_disk.should_transfer(start + (at + 1) * 300 * MS));
        }
        assert!(
            !slow_disk.should_transfer(start + Duration::from_secs(60)),
            "nothing has happened since"
        );
        slow_disk.gave(start);
        slow_disk.left();
        assert!(!slow_disk.may_lead_again(start + TRANSFER_COOLDOWN / 2));
        assert!(slow_disk.may_lead_again(start + TRANSFER_COOLDOWN));
        let again = run(&mut slow_disk, 300 * MS, 5 * MS, Duration::from_secs(20));
        assert_eq!(again, None, "not within the interval");
    }

    #[test]
    fn a_background_fsync_moves_leadership_only_if_it_hangs() {
        let (mut detector, mut now) = (SlowDiskDetector::new(100), Instant::now());
        for took in [WINDOW / 2; 10].into_iter().chain([WINDOW]) {
            detector.began_in_background(now, 1);
            detector.followed(now, 1);
            now += took;
            assert_eq!(detector.should_transfer(now), took == WINDOW);
            detector.ended(now);
        }
    }
}
