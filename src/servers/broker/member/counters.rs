//! Counters of requests, and the rates that tools show.
//!
//! Requests are counted as flows, like messages. A rate is the difference of two totals, so it does not drift.

use std::sync::atomic::AtomicU64;

use parking_lot::Mutex;
use raftmq_base::metrics::history::Flow;

use super::timeline::Timeline;

/// The spans of the tools' rates: ten seconds, a minute and ten minutes.
const SPANS_MS: [i64; 3] = [10_000, 60_000, 600_000];
const DAY_MS: i64 = 86_400_000;

/// The totals at the last two midnights.
#[derive(Debug, Default)]
struct Days {
    today: Option<i64>,
    /// Counts of stored and pulled messages.
    yesterday_morning: (u64, u64),
    today_morning: (u64, u64),
}

/// The counts of stored and pulled messages at the last two midnights, since this process started.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct MidnightTotals {
    /// The counts when yesterday began.
    pub yesterday: (u64, u64),
    /// The counts when today began.
    pub today: (u64, u64),
}

/// The counters of requests. The counters by topic and group are in [`raftmq_state_machine::traffic`].
pub struct BrokerStats {
    /// Sends that were refused.
    pub put_failed: Flow,
    /// Pulls that found messages.
    pub get_found: Flow,
    /// Pulls that found no messages.
    pub get_missed: Flow,
    /// Requests that were forwarded to the leader.
    pub forwarded: Flow,
    /// Requests denied because their senders lack permission.
    pub denied: Flow,
    /// Messages that were skipped or not forwarded for lack of a permission.
    pub denied_messages: AtomicU64,
    /// Transactions that were committed.
    pub committed: Flow,
    /// Transactions that were rolled back.
    pub rolled_back: Flow,
    /// Timed messages that were delivered.
    pub timers_delivered: Flow,
    /// Metric history of the last few hours.
    pub timeline: Mutex<Timeline>,
    days: Mutex<Days>,
}

impl BrokerStats {
    /// Counters at zero.
    pub fn new(now_ms: i64) -> BrokerStats {
        BrokerStats {
            put_failed: Flow::with_ten_minutes(now_ms),
            get_found: Flow::with_ten_minutes(now_ms),
            get_missed: Flow::with_ten_minutes(now_ms),
            forwarded: Flow::with_ten_minutes(now_ms),
            denied: Flow::with_ten_minutes(now_ms),
            denied_messages: AtomicU64::new(0),
            committed: Flow::with_ten_minutes(now_ms),
            rolled_back: Flow::with_ten_minutes(now_ms),
            timers_delivered: Flow::with_ten_minutes(now_ms),
            timeline: Mutex::default(),
            days: Mutex::default(),
        }
    }

    /// Takes a sample of every total; called every ten seconds.
    pub fn sample(&self, now_ms: i64) {
        for flow in [
            &self.put_failed,
            &self.get_found,
            &self.get_missed,
            &self.forwarded,
            &self.denied,
            &self.timers_delivered,
        ] {
            flow.sample(now_ms);
        }
    }

    /// Records the totals of stored and pulled messages if a new day has begun since the last call.
    pub fn observe_day(&self, now_ms: i64, totals: (u64, u64)) {
        let day = now_ms.div_euclid(DAY_MS);
        let mut days = self.days.lock();
        if days.today.is_some_and(|today| today != day) {
            days.yesterday_morning = days.today_morning;
            days.today_morning = totals;
        }
        days.today = Some(day);
    }

    /// The totals at the last two midnights.
    pub fn mornings(&self) -> MidnightTotals {
        let days = self.days.lock();
        MidnightTotals { yesterday: days.yesterday_morning, today: days.today_morning }
    }

    /// Pulls per second, with or without messages, over ten seconds, a minute and ten minutes.
    pub fn get_rates(&self, now_ms: i64) -> String {
        let (found, missed) = (rates(&self.get_found, now_ms), rates(&self.get_missed, now_ms));
        show(std::array::from_fn(|span| found[span] + missed[span]))
    }
}

/// The messages of a flow per second, over ten seconds, a minute and ten minutes.
pub fn shown_rates(flow: &Flow, now_ms: i64) -> String {
    show(rates(flow, now_ms))
}

fn rates(flow: &Flow, now_ms: i64) -> [f64; 3] {
    SPANS_MS.map(|span_ms| {
        let window = flow.recent(span_ms, now_ms);
        window.per_second(window.counted.messages)
    })
}

/// Formats rates in the form that tools parse.
fn show(rates: [f64; 3]) -> String {
    rates.map(|rate| format!("{rate:.2}")).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pull_rates_count_both_hits_and_misses() {
        let stats = BrokerStats::new(0);
        assert_eq!(stats.get_rates(1000), "0.00 0.00 0.00");
        stats.get_found.count(70, 0);
        stats.get_missed.count(30, 0);
        stats.sample(10_000);
        assert_eq!(stats.get_rates(10_000), "10.00 10.00 10.00");
        stats.sample(20_000);
        assert_eq!(stats.get_rates(20_000), "0.00 5.00 5.00");
    }

    #[test]
    fn daily_totals_roll_over_when_the_day_changes() {
        let stats = BrokerStats::new(0);
        let noon_ms = 20_000 * DAY_MS + DAY_MS / 2;
        stats.observe_day(noon_ms, (5, 3));
        assert_eq!(stats.mornings(), MidnightTotals::default(), "it began before this process");
        stats.observe_day(noon_ms + DAY_MS, (10, 6));
        stats.observe_day(noon_ms + DAY_MS + 1, (11, 7));
        assert_eq!(stats.mornings(), MidnightTotals { yesterday: (0, 0), today: (10, 6) });
        stats.observe_day(noon_ms + 2 * DAY_MS, (20, 9));
        assert_eq!(stats.mornings(), MidnightTotals { yesterday: (10, 6), today: (20, 9) });
    }

    #[test]
    fn rates_cover_ten_second_one_minute_and_ten_minute_windows() {
        let flow = Flow::with_ten_minutes(0);
        for tick in 1..=60 {
            flow.count(if tick > 54 { 20 } else { 10 }, 1);
            flow.sample(tick * 10_000);
        }
        assert_eq!(shown_rates(&flow, 600_000), "2.00 2.00 1.10");
    }
}
