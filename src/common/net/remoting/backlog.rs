//! Server-wide budget for bytes that are queued for sending to clients.
//!
//! Responses to a client that reads slowly pile up in the server's memory. Each connection has its own limit; this
//! budget bounds the total across thousands of them. The broker sends messages only while budget remains. Once half is
//! used, clients that do not read their responses are disconnected, and others get only a few messages at a time. The
//! last part of the budget is reserved for clients that have kept up so far, so slow clients do not affect them.
//!
//! Invariant: queued bytes exceed the budget by at most one response per thread that produces responses.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

/// Minimum connection age before a client that keeps up with its responses is trusted.
const TRUSTED_AFTER: Duration = Duration::from_secs(10);
/// Share of the budget (1/N) reserved for trusted clients.
const KEPT_FOR_TRUSTED: usize = 8;
/// Maximum message bytes per response to an untrusted client once half the budget is used, unless a single message is
/// larger.
const THROTTLED_BYTES: usize = 16 << 10;
/// Time between two checks for slow clients.
pub(super) const POLL_PERIOD: Duration = Duration::from_secs(1);
/// A client that has read nothing for this many checks is disconnected.
const STILL_POLLS_MAX: u32 = 3;
/// Maximum number of checks within which a client must read the bytes queued at the first check, or be disconnected.
const LATE_POLLS_MAX: u32 = 10;
/// Shortest time between two log lines about disconnected clients.
const REPEAT_LOG: Duration = Duration::from_secs(60);

/// Total bytes queued for all clients, and the limit on that total.
#[derive(Debug)]
pub(super) struct Backlog {
    unsent: AtomicUsize,
    bytes_max: usize,
    disconnected: AtomicU64,
    last_logged: Mutex<Option<Instant>>,
}

impl Backlog {
    pub(super) fn new(bytes_max: usize) -> Backlog {
        let (unsent, disconnected) = (AtomicUsize::new(0), AtomicU64::new(0));
        Backlog { unsent, bytes_max, disconnected, last_logged: Mutex::default() }
    }

    /// Returns the number of queued bytes.
    pub(super) fn unsent(&self) -> usize {
        self.unsent.load(Ordering::Relaxed)
    }

    /// Returns the number of clients disconnected since startup for not reading their responses.
    #[cfg(test)]
    pub(super) fn disconnected(&self) -> u64 {
        self.disconnected.load(Ordering::Relaxed)
    }

    pub(super) fn add(&self, bytes: usize) {
        self.unsent.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(super) fn remove(&self, bytes: usize) {
        self.unsent.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Returns whether more than half the budget is used, which enables the checks for slow clients.
    pub(super) fn is_under_pressure(&self) -> bool {
        self.unsent() > self.bytes_max / 2
    }

    /// Returns how many message bytes may be sent to a client that has `own` bytes queued, or `None` if it must wait.
    fn room(&self, own: usize, is_trusted: impl FnOnce() -> bool) -> Option<usize> {
        if !self.is_under_pressure() {
            return Some(usize::MAX);
        }
        let free = self.bytes_max.saturating_sub(self.unsent());
        if free > 0 && is_trusted() {
            return Some(usize::MAX);
        }
        (own < THROTTLED_BYTES && free > self.bytes_max / KEPT_FOR_TRUSTED)
            .then_some(THROTTLED_BYTES)
    }

    /// Counts disconnected clients and logs a rate-limited warning.
    pub(super) fn note_disconnected(&self, clients: usize) {
        let before = self.disconnected.fetch_add(clients as u64, Ordering::Relaxed);
        let mut last_logged = self.last_logged.lock();
        if last_logged.is_none_or(|at| at.elapsed() >= REPEAT_LOG) {
            *last_logged = Some(Instant::now());
            tracing::warn!(
                clients,
                disconnected = before + clients as u64,
                waiting_bytes = self.unsent(),
                waiting_bytes_max = self.bytes_max,
                "clients that do not read their answers are disconnected, to make room for others"
            );
        }
    }
}

/// Tracks how fast a client reads its responses.
#[derive(Debug)]
pub(super) struct ReadRate {
    since: Instant,
    progress: Mutex<ReadProgress>,
}

#[derive(Debug, Default)]
struct ReadProgress {
    /// Bytes that the client had read at the last check, since it connected.
    taken: u64,
    /// Bytes that the client has to read before it counts as on time again.
    due: u64,
    still: u32,
    late: u32,
}

impl Default for ReadRate {
    fn default() -> Self {
        ReadRate { since: Instant::now(), progress: Mutex::default() }
    }
}

impl ReadRate {
    /// Returns how many message bytes may be sent to this client now, or `None` if it must wait.
    pub(super) fn room(&self, backlog: &Backlog, own: usize) -> Option<usize> {
        backlog
            .room(own, || self.since.elapsed() >= TRUSTED_AFTER && self.progress.lock().late == 0)
    }

    /// Returns whether the client reads too slowly. Called periodically while the backlog is large. The client has read
    /// `taken` bytes since it connected, and `unsent` bytes are queued for it.
    pub(super) fn is_too_slow(&self, taken: u64, unsent: usize) -> bool {
        let mut progress = self.progress.lock();
        progress.still = if unsent > 0 && taken == progress.taken { progress.still + 1 } else { 0 };
        progress.taken = taken;
        if taken >= progress.due {
            (progress.due, progress.late) = (taken + unsent as u64, 0);
        } else {
            progress.late += 1;
        }
        progress.still >= STILL_POLLS_MAX || progress.late >= LATE_POLLS_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn nearly_full_response_memory_is_reserved_for_established_clients_that_keep_up() {
        const EVERYTHING: Option<usize> = Some(usize::MAX);
        let backlog = Backlog::new(800);
        let (old, new) = (ReadRate::default(), ReadRate::default());
        backlog.add(400);
        assert_eq!(new.room(&backlog, 400), EVERYTHING, "half of the room is for whoever comes");
        backlog.add(1);
        assert_eq!(new.room(&backlog, 0), Some(THROTTLED_BYTES));
        assert_eq!(new.room(&backlog, THROTTLED_BYTES), None, "enough waits for it already");
        backlog.add(299);
        assert_eq!(old.room(&backlog, 0), None, "nobody knows it yet");
        tokio::time::advance(TRUSTED_AFTER).await;
        assert_eq!(old.room(&backlog, 100), EVERYTHING);
        assert_eq!(ReadRate::default().room(&backlog, 0), None);
        old.is_too_slow(0, 100);
        old.is_too_slow(0, 100);
        assert_eq!(old.room(&backlog, 100), None, "it is behind");
        old.is_too_slow(100, 0);
        assert_eq!(old.room(&backlog, 0), EVERYTHING);
        backlog.add(100);
        assert_eq!(old.room(&backlog, 0), None, "there is none");
        backlog.remove(800);
        assert_eq!(new.room(&backlog, 0), EVERYTHING);
    }

    #[test]
    fn a_client_that_reads_too_few_response_bytes_is_flagged_as_slow() {
        let looks_until_too_slow = |taken_at_a_time: u64, unsent: usize| {
            let pace = ReadRate::default();
            (1..100).find(|look| pace.is_too_slow(look * taken_at_a_time, unsent))
        };
        assert_eq!(looks_until_too_slow(0, 100), Some(u64::from(STILL_POLLS_MAX)));
        assert_eq!(looks_until_too_slow(1, 100), Some(u64::from(LATE_POLLS_MAX) + 1));
        assert_eq!(looks_until_too_slow(50, 100), None, "much waits, and soon it is taken");
        assert_eq!(looks_until_too_slow(0, 0), None, "there is nothing to take");
    }
}
