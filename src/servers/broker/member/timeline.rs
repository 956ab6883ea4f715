//! A member's metric history of the last six hours, for the console's charts. It is in memory only, so a restart clears
//! it.
//!
//! Invariant: the size is bounded, however many consumer groups there are. A lag that was not kept is unknown, not
//! zero.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;

use raftmq_base::metrics::histogram::Snapshot;
use raftmq_base::metrics::history::SAMPLE_PERIOD_MS;
use serde::{Deserialize, Serialize};

const SPAN_MS: i64 = 6 * 3_600_000;
const POINTS_MAX: usize = (SPAN_MS / SAMPLE_PERIOD_MS) as usize;
/// Number of data points per lag sample. Lag is sampled less often, because it scans every queue of every group.
pub const POINTS_PER_LAGS: usize = 3;
/// Number of most-lagging groups kept per sample. All samples then take at most 3.5 MB.
const LAGGING_GROUPS_MAX: usize = 200;

/// The samples of one member.
#[derive(Default)]
pub struct Timeline {
    points: VecDeque<Point>,
    lags: VecDeque<Lags>,
    /// Copies of the leaders' points. Only a leader sees the traffic, and its own points die with it.
    of_leaders: VecDeque<Point>,
    last: Option<Reading>,
    pub readings: usize,
}

/// The counters at one moment.
pub struct Reading {
    pub at_ms: i64,
    pub stored: u64,
    pub pulled: u64,
    pub commit_us: Snapshot,
    pub term: u64,
    pub leader: Option<u64>,
    pub is_leader: bool,
}

/// A data point: the activity between two counter readings.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Point {
    at_ms: i64,
    in_tps: f32,
    out_tps: f32,
    commit_p99_us: Option<u64>,
    /// Total lag of all consumer groups.
    lag: i64,
    term: u64,
    leader: Option<u64>,
    is_leader: bool,
}

struct Lags {
    at_ms: i64,
    total: i64,
    largest: Box<[(Arc<str>, i64)]>,
    /// Whether `largest` lists every group that had lag.
    is_complete: bool,
}

impl Timeline {
    /// Returns the data points from `begin_ms` on.
    pub fn since(&self, begin_ms: i64) -> Vec<Point> {
        self.points.iter().filter(|point| point.at_ms >= begin_ms).copied().collect()
    }

    pub fn of_leaders_since(&self, begin_ms: i64) -> Vec<Point> {
        self.of_leaders.iter().filter(|point| point.at_ms >= begin_ms).copied().collect()
    }

    /// The time of the next point to copy from a leader.
    pub fn copied_until_ms(&self) -> i64 {
        self.of_leaders.back().map_or(0, |point| point.at_ms.saturating_add(1))
    }

    pub fn copy(&mut self, points: Vec<Point>) {
        points
            .into_iter()
            .filter(|point| point.is_leader)
            .for_each(|point| push(&mut self.of_leaders, point, POINTS_MAX));
    }

    /// Returns a group's lag over time, with `None` where it was not recorded.
    pub fn of_group(&self, group: &str) -> Vec<(i64, Option<i64>)> {
        let at = |lags: &Lags| {
            let kept = lags.largest.iter().find(|(name, _)| **name == *group);
            (lags.at_ms, kept.map(|(_, lag)| *lag).or(lags.is_complete.then_some(0)))
        };
        self.lags.iter().map(at).collect()
    }

    pub fn add(&mut self, now: Reading) {
        self.readings += 1;
        // Skip the point if the clock went backwards, because no rate can be computed.
        if let Some(last) = self.last.as_ref().filter(|last| last.at_ms < now.at_ms) {
            let per_second = |count: u64| count as f32 * 1000.0 / (now.at_ms - last.at_ms) as f32;
            let point = Point {
                at_ms: now.at_ms,
                in_tps: per_second(now.stored.saturating_sub(last.stored)),
                out_tps: per_second(now.pulled.saturating_sub(last.pulled)),
                commit_p99_us: p99_between(&last.commit_us, &now.commit_us),
                lag: self.lags.back().map_or(0, |lags| lags.total),
                term: now.term,
                leader: now.leader,
                is_leader: now.is_leader,
            };
            push(&mut self.points, point, POINTS_MAX);
        }
        self.last = Some(now);
    }

    pub fn add_lags(&mut self, at_ms: i64, mut lags: Vec<(Arc<str>, i64)>) {
        lags.retain(|(_, lag)| *lag > 0);
        let total = lags.iter().map(|(_, lag)| *lag).fold(0, i64::saturating_add);
        let is_complete = lags.len() <= LAGGING_GROUPS_MAX;
        if !is_complete {
            lags.select_nth_unstable_by_key(LAGGING_GROUPS_MAX, |(_, lag)| Reverse(*lag));
            lags.truncate(LAGGING_GROUPS_MAX);
        }
        let lags = Lags { at_ms, total, largest: lags.into(), is_complete };
        push(&mut self.lags, lags, POINTS_MAX / POINTS_PER_LAGS);
    }
}

fn push<T>(samples: &mut VecDeque<T>, sample: T, most: usize) {
    if samples.len() == most {
        samples.pop_front();
    }
    samples.push_back(sample);
}

/// Returns the p99 bucket bound of the values recorded between two histogram snapshots, capped at the highest bound.
/// Returns `None` if there are no values.
fn p99_between(before: &Snapshot, after: &Snapshot) -> Option<u64> {
    let count = after.count.checked_sub(before.count).filter(|count| *count > 0)?;
    let mut buckets = after.cumulative.iter().zip(&before.cumulative);
    let found =
        buckets.find(|(after, before)| after.1.saturating_sub(before.1) >= count - count / 100);
    found.map(|(after, _)| after).or(after.cumulative.last()).map(|(bound, _)| *bound)
}

#[cfg(test)]
mod tests {
    use raftmq_base::metrics::histogram::Histogram;

    use super::*;

    fn reading(at_ms: i64, stored: u64, commits: &Histogram) -> Reading {
        Reading {
            at_ms,
            stored,
            pulled: 0,
            commit_us: commits.snapshot(),
            term: 1,
            leader: None,
            is_leader: false,
        }
    }

    #[test]
    fn metrics_history_computes_tps_and_p99_per_sample_interval_not_cumulatively() {
        let (mut timeline, commits) = (Timeline::default(), Histogram::new(&[10, 100, 1000]));
        (0..50).for_each(|_| commits.observe(999));
        timeline.add(reading(0, 500, &commits));
        [50; 99].into_iter().chain([999]).for_each(|value| commits.observe(value));
        timeline.add(reading(10_000, 700, &commits));
        timeline.add(reading(20_000, 700, &commits));
        timeline.add(reading(5_000, 900, &commits));
        let seen = timeline.since(0).into_iter().map(|point| (point.in_tps, point.commit_p99_us));
        assert_eq!(seen.collect::<Vec<_>>(), [(20.0, Some(100)), (0.0, None)]);
    }

    #[test]
    fn metrics_history_drops_samples_older_than_its_time_window() {
        let (mut timeline, commits) = (Timeline::default(), Histogram::new(&[10]));
        for at_ms in (0..=2 * SPAN_MS).step_by(SAMPLE_PERIOD_MS as usize) {
            timeline.add(reading(at_ms, 0, &commits));
        }
        assert_eq!(timeline.since(0)[0].at_ms, SPAN_MS + SAMPLE_PERIOD_MS);
    }

    #[test]
    fn metrics_history_keeps_only_the_consumer_groups_with_the_largest_lag() {
        let mut timeline = Timeline::default();
        let lags = |count: i64| (0..count).map(|lag| (format!("g{lag}").into(), lag)).collect();
        timeline.add_lags(1, lags(10));
        timeline.add_lags(2, lags(1000));
        assert_eq!(timeline.of_group("g5"), [(1, Some(5)), (2, None)]);
        assert_eq!(timeline.of_group("g800"), [(1, Some(0)), (2, Some(800))]);
        assert_eq!(timeline.lags[1].total, 499_500);
    }
}
