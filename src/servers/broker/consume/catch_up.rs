//! Rate-limits the catch-up reads of lagging consumers while producers are sending.
//!
//! The messages for such a consumer are no longer in memory. Without a limit, reading them takes so much of the disk
//! and the processor that sends take several times as long. So while messages are sent, all these consumers together
//! share a limit for reads. The limit grows with the rate of sends, so that the consumers do catch up.
//!
//! Invariant: no pull or pop waits longer than [`THROTTLE_MAX`], and none waits while no messages are sent.

use parking_lot::Mutex;
use raftmq_base::metrics::history::Totals;
use tokio::time::{Duration, Instant};

use crate::member::forward::THROTTLE_MAX;

/// The interval at which the rate of sends is measured.
const WINDOW: Duration = Duration::from_millis(100);
/// Reads may always have this many times the rate of sends, even if the configured limit is lower.
const TIMES_SENT: u64 = 4;

/// How a pull or POP handles throttling when its messages must be read from disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reader {
    /// The request waits for its time slot.
    Waits,
    /// The request has already waited, and reads now.
    HasWaited,
    /// The request already has messages to return, so it reads only if it need not wait.
    CannotWait,
}

/// Rate limiter that gives out time slots for catch-up reads from disk.
pub struct CatchUp {
    bytes_per_second: u64,
    turns: Mutex<Turns>,
}

struct Turns {
    window_began: Instant,
    sent_before: Totals,
    /// The current read rate limit; `None` while producers are idle.
    bytes_per_second: Option<u64>,
    /// The time from which the next reader may read.
    next: Instant,
}

impl CatchUp {
    /// Uses the limit `bytes_per_second` while messages are sent.
    pub fn new(bytes_per_second: u64, now: Instant) -> CatchUp {
        let turns = Turns {
            window_began: now,
            sent_before: Totals::default(),
            bytes_per_second: None,
            next: now,
        };
        CatchUp { bytes_per_second, turns: Mutex::new(turns) }
    }

    /// Returns when a reader may read `bytes`, or `None` for immediately. If the reader will not wait until then, no
    /// slot is reserved and others are not delayed.
    pub fn turn(&self, now: Instant, sent: Totals, bytes: usize, waits: bool) -> Option<Instant> {
        let mut turns = self.turns.lock();
        let passed = now.saturating_duration_since(turns.window_began);
        if passed >= WINDOW {
            turns.bytes_per_second = self.bound(turns.sent_before, sent, passed);
            (turns.window_began, turns.sent_before) = (now, sent);
        }
        let Some(bytes_per_second) = turns.bytes_per_second else {
            turns.next = now;
            return None;
        };
        let turn = turns.next.clamp(now, now + THROTTLE_MAX);
        if turn > now && !waits {
            return Some(turn);
        }
        #[allow(clippy::cast_precision_loss)] // only at sizes far above one response
        let takes = Duration::from_secs_f64(bytes as f64 / bytes_per_second as f64);
        turns.next = turn + takes;
        (turn > now).then_some(turn)
    }

    fn bound(&self, before: Totals, sent: Totals, passed: Duration) -> Option<u64> {
        if sent.messages == before.messages {
            return None;
        }
        let bytes = u128::from(sent.bytes.saturating_sub(before.bytes));
        let sent_per_second = bytes * 1_000 / passed.as_millis().max(1);
        let sent_per_second = u64::try_from(sent_per_second).unwrap_or(u64::MAX);
        Some(self.bytes_per_second.max(sent_per_second.saturating_mul(TIMES_SENT)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;
    const ANSWER_BYTES: usize = 256 << 10;

    /// Measures the bytes that greedy readers get between 1 s and 2 s, at a constant send rate.
    fn read_beside(catch_up: &CatchUp, began: Instant, sent_per_second: Totals) -> u64 {
        let (mut passed, mut bytes) = (Duration::ZERO, 0);
        while passed < Duration::from_secs(2) {
            if passed >= Duration::from_secs(1) {
                bytes += ANSWER_BYTES as u64;
            }
            let so_far = |count: u64| count * passed.as_millis() as u64 / 1_000;
            let Totals { messages, bytes, times } = sent_per_second;
            let sent =
                Totals { messages: so_far(messages), bytes: so_far(bytes), times: so_far(times) };
            let turn = catch_up.turn(began + passed, sent, ANSWER_BYTES, true);
            passed = turn.map_or(passed + Duration::from_micros(200), |turn| turn - began);
        }
        bytes
    }

    fn catch_up(bytes_per_second: u64) -> (CatchUp, Instant) {
        let now = Instant::now();
        (CatchUp::new(bytes_per_second, now), now)
    }

    #[test]
    fn catch_up_reads_are_not_throttled_while_producers_are_idle() {
        let (catch_up, now) = catch_up(MIB);
        assert!(read_beside(&catch_up, now, Totals::default()) > 1_000 * MIB);
    }

    #[test]
    fn catch_up_reads_keep_to_the_rate_limit_while_producers_send() {
        let (catch_up, now) = catch_up(80 * MIB);
        let read =
            read_beside(&catch_up, now, Totals { messages: 1_000, bytes: MIB, times: 1_000 });
        assert!((75 * MIB..=85 * MIB).contains(&read), "{} MiB", read / MIB);
    }

    #[test]
    fn the_catch_up_read_limit_stays_above_the_produce_rate() {
        let (catch_up, now) = catch_up(80 * MIB);
        let much = Totals { messages: 200_000, bytes: 200 * MIB, times: 10_000 };
        let read = read_beside(&catch_up, now, much);
        assert!(read > 600 * MIB, "{} MiB", read / MIB);
    }

    #[test]
    fn the_catch_up_throttle_delay_is_capped() {
        let now = Instant::now();
        let catch_up = CatchUp::new(1, now);
        let later = now + WINDOW;
        for messages in 1..100 {
            let sent = Totals { messages, ..Totals::default() };
            let turn = catch_up.turn(later, sent, ANSWER_BYTES, true);
            assert!(turn.is_none_or(|turn| turn <= later + THROTTLE_MAX), "{turn:?}");
        }
    }

    #[test]
    fn a_throttled_backlog_read_reserves_bandwidth_only_if_it_waits_for_its_turn() {
        let (catch_up, now) = catch_up(MIB);
        let later = now + WINDOW;
        let turn = |waits| {
            let sent = Totals { messages: 1, ..Totals::default() };
            catch_up.turn(later, sent, ANSWER_BYTES, waits)
        };
        assert_eq!(turn(false), None, "nobody reads");
        let next = turn(false);
        assert!(next.is_some());
        assert_eq!((turn(false), turn(true)), (next, next));
        assert!(turn(true) > next);
    }
}
