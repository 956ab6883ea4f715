//! Lease time: the clock by which a leader measures the leases of queue locks.
//!
//! Wall clocks jump, and differ between leaders. By wall clock, a lease could expire while its client still consumes,
//! or last for days after its client is gone. So a leader starts its term from the lease time recorded in the log, and
//! advances it by its monotonic clock.
//!
//! Invariant: between two grants in the log, lease time advances by at most the real elapsed time, whichever member
//! leads. So no lease expires early. Lease time pauses while there is no leader. Once a leader has served for one lease
//! duration, every unrenewed lease has expired.

use parking_lot::Mutex;
use tokio::time::Instant;

/// The clock for queue lock leases. It runs only while this member is the leader.
#[derive(Debug, Default)]
pub(crate) struct LeaseClock {
    term: Mutex<Option<Term>>,
}

#[derive(Debug, Clone, Copy)]
struct Term {
    began_at: Instant,
    /// Lease time when the term began.
    from_ms: i64,
}

impl LeaseClock {
    /// Begins a term. `log_ms` is the lease time of the newest grant in the log.
    pub(crate) fn begin(&self, log_ms: i64) {
        // Later than every earlier grant. Never zero, because entries of older versions have a zero here.
        let term = Term { began_at: Instant::now(), from_ms: log_ms.saturating_add(1) };
        *self.term.lock() = Some(term);
    }

    /// Ends the term.
    pub(crate) fn end(&self) {
        *self.term.lock() = None;
    }

    /// Returns the lease time; `None` while this member does not lead.
    pub(crate) fn now_ms(&self) -> Option<i64> {
        inject_bug!(LeasesByWallClock => return Some(raftmq_base::clock::now_ms()));
        let Term { began_at, from_ms } = (*self.term.lock())?;
        let passed_ms = i64::try_from(began_at.elapsed().as_millis()).unwrap_or(i64::MAX);
        Some(from_ms.saturating_add(passed_ms))
    }
}
