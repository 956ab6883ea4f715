//! How fast a consumer pulls and consumes one topic. Operators see it with `consumerStatus`.
//!
//! Invariant: memory is bounded. One hour is kept in ten-second buckets, and empty buckets are not stored.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;
use raftmq_protocol::body::ConsumeStatus;
use tokio::time::Instant;

const SLOT_MS: u128 = 10_000;
const MINUTE_SLOTS: u128 = 6;
const HOUR_SLOTS: u128 = 360;
/// Minimum window over which rates are computed, for a consumer that has just started.
const SPAN_MS_MIN: u128 = 1_000;

/// Pull and consume statistics of one topic.
pub(super) struct Rates {
    started: Instant,
    slots: Mutex<VecDeque<Slot>>,
}

/// Counters of one ten-second bucket.
#[derive(Default)]
struct Slot {
    /// Index of the bucket, counted from the consumer's start.
    number: u128,
    pulls: u64,
    pull_time: Duration,
    pulled: u64,
    calls: u64,
    call_time: Duration,
    consumed: u64,
    failed: u64,
}

impl Rates {
    pub(super) fn new() -> Rates {
        Rates { started: Instant::now(), slots: Mutex::default() }
    }

    /// Counts a pull that returned messages.
    pub(super) fn pulled(&self, messages: usize, took: Duration) {
        self.count(|slot| {
            slot.pulls += 1;
            slot.pull_time += took;
            slot.pulled += messages as u64;
        });
    }

    /// Counts messages that the application handled together, and whether it consumed them.
    pub(super) fn handled(&self, messages: usize, consumed: bool, took: Duration) {
        self.count(|slot| {
            slot.calls += 1;
            slot.call_time += took;
            *(if consumed { &mut slot.consumed } else { &mut slot.failed }) += messages as u64;
        });
    }

    fn count(&self, add: impl FnOnce(&mut Slot)) {
        let number = self.started.elapsed().as_millis() / SLOT_MS;
        let mut slots = self.slots.lock();
        while slots.front().is_some_and(|oldest| oldest.number + HOUR_SLOTS <= number) {
            slots.pop_front();
        }
        if slots.back().is_none_or(|newest| newest.number < number) {
            slots.push_back(Slot { number, ..Slot::default() });
        }
        if let Some(newest) = slots.back_mut() {
            add(newest);
        }
    }

    /// The average times and the rates of the last minute, and the messages that failed in the last hour.
    pub(super) fn status(&self) -> ConsumeStatus {
        let now_ms = self.started.elapsed().as_millis();
        let number = now_ms / SLOT_MS;
        let slots = self.slots.lock();
        let within = |slot: &&Slot, span: u128| slot.number + span > number;
        let mut minute = Slot::default();
        for slot in slots.iter().filter(|slot| within(slot, MINUTE_SLOTS)) {
            minute.pulls += slot.pulls;
            minute.pull_time += slot.pull_time;
            minute.pulled += slot.pulled;
            minute.calls += slot.calls;
            minute.call_time += slot.call_time;
            minute.consumed += slot.consumed;
            minute.failed += slot.failed;
        }
        let begin_ms = (number + 1).saturating_sub(MINUTE_SLOTS) * SLOT_MS;
        let span = Duration::from_millis((now_ms - begin_ms).max(SPAN_MS_MIN) as u64);
        let failed: u64 =
            slots.iter().filter(|slot| within(slot, HOUR_SLOTS)).map(|slot| slot.failed).sum();
        ConsumeStatus {
            pull_rt: average_ms(minute.pull_time, minute.pulls),
            pull_tps: per_second(minute.pulled, span),
            consume_rt: average_ms(minute.call_time, minute.calls),
            consume_ok_tps: per_second(minute.consumed, span),
            consume_failed_tps: per_second(minute.failed, span),
            consume_failed_messages: i64::try_from(failed).unwrap_or(i64::MAX),
        }
    }
}

#[allow(clippy::cast_precision_loss, reason = "a rate for a person to read")]
fn average_ms(sum: Duration, count: u64) -> f64 {
    if count == 0 { 0.0 } else { sum.as_secs_f64() * 1000.0 / count as f64 }
}

#[allow(clippy::cast_precision_loss, reason = "a rate for a person to read")]
fn per_second(count: u64, span: Duration) -> f64 {
    count as f64 / span.as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    const MS: Duration = Duration::from_millis(1);

    #[tokio::test(start_paused = true)]
    async fn consumer_stats_report_rates_over_one_minute_and_failures_over_one_hour() {
        let rates = Rates::new();
        assert_eq!(rates.status(), ConsumeStatus::default());
        advance(Duration::from_secs(20)).await;
        rates.pulled(30, 4 * MS);
        rates.pulled(10, 8 * MS);
        rates.handled(30, true, 20 * MS);
        rates.handled(10, false, 40 * MS);
        let expected = ConsumeStatus {
            pull_rt: 6.0,
            pull_tps: 2.0,
            consume_rt: 30.0,
            consume_ok_tps: 1.5,
            consume_failed_tps: 0.5,
            consume_failed_messages: 10,
        };
        assert_eq!(rates.status(), expected);
        advance(Duration::from_secs(39)).await;
        assert!((rates.status().pull_tps - 40.0 / 59.0).abs() < 1e-9);
        advance(Duration::from_secs(21)).await;
        let failed = ConsumeStatus { consume_failed_messages: 10, ..ConsumeStatus::default() };
        assert_eq!(rates.status(), failed);
        advance(Duration::from_secs(3600)).await;
        assert_eq!(rates.status(), ConsumeStatus::default());
        rates.pulled(1, MS);
        assert_eq!(rates.slots.lock().len(), 1, "what is too old is forgotten");
    }
}
