//! Checks that a popped message is leased to one consumer at a time, and is not redelivered after its ack.
//!
//! All times are those of the broker group's clock.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::Findings;

pub const ONE: &str = "a popped message is with one consumer at a time";
pub const DONE: &str = "a popped message does not come again after its acknowledgement";
pub const COMES: &str = "every message is popped";

#[derive(Debug, Clone, Default)]
struct TrackedPop {
    is_stored: bool,
    /// The pop time of the delivery that was acked within its visibility timeout.
    acknowledged_ms: Option<i64>,
    /// The start and end time of each lease.
    held_ms: Vec<(i64, i64)>,
    /// The start times of leases that overlap.
    overlaps_ms: Vec<(i64, i64)>,
}

/// The messages of a run that are popped, by number. Clones share them.
#[derive(Clone, Default)]
pub struct PopTracker {
    inner: Arc<Mutex<Vec<TrackedPop>>>,
}

impl PopTracker {
    fn inner(&self) -> MutexGuard<'_, Vec<TrackedPop>> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change(&self, number: u64, change: impl FnOnce(&mut TrackedPop)) {
        let number = usize::try_from(number).expect("messages are few");
        if let Some(message) = self.inner().get_mut(number) {
            change(message);
        }
    }

    /// Records a message that is about to be sent. Returns its number.
    pub fn posts(&self) -> u64 {
        let mut inner = self.inner();
        inner.push(TrackedPop::default());
        inner.len() as u64 - 1
    }

    /// A send was acknowledged.
    pub fn is_stored(&self, number: u64) {
        self.change(number, |message| message.is_stored = true);
    }

    /// Records and checks a delivery, with the start and end time of its lease.
    pub fn is_given(&self, number: u64, (from_ms, until_ms): (i64, i64), findings: &Findings) {
        self.change(number, |message| {
            // Compare pop times, because a pop response may reach its consumer late.
            if message.acknowledged_ms.is_some_and(|acknowledged_ms| from_ms > acknowledged_ms) {
                findings.report(DONE, format!("parcel {number} came at {from_ms}"));
            }
            let other = message.held_ms.iter().find(|held| from_ms < held.1 && held.0 < until_ms);
            message.overlaps_ms.extend(other.map(|it| (it.0.min(from_ms), it.0.max(from_ms))));
            message.held_ms.push((from_ms, until_ms));
        });
    }

    /// Changes the end of the lease that started at `from_ms`.
    pub fn is_held(&self, number: u64, from_ms: i64, until_ms: i64) {
        self.change(number, |message| {
            if let Some(held) = message.held_ms.iter_mut().find(|held| held.0 == from_ms) {
                held.1 = until_ms;
            }
        });
    }

    /// Records that the delivery popped at `from_ms` was acked within its visibility timeout.
    pub fn is_acknowledged(&self, number: u64, from_ms: i64) {
        self.change(number, |message| message.acknowledged_ms = Some(from_ms));
    }

    /// Reports overlapping leases, unless the group's time passed between their starts again after a rewind: then the
    /// first may have expired while the clocks were ahead.
    pub fn judge_overlaps(&self, rewinds_ms: &[Range<i64>], findings: &Findings) {
        for (number, message) in self.inner().iter().enumerate() {
            for (first_ms, second_ms) in &message.overlaps_ms {
                if !rewinds_ms.iter().any(|it| it.start <= *second_ms && *first_ms <= it.end) {
                    findings.report(
                        ONE,
                        format!("parcel {number} was given out at {first_ms} and {second_ms}"),
                    );
                }
            }
        }
    }

    /// Reports messages that were never delivered, except those that retention has `removed`.
    pub fn judge(&self, removed: &BTreeSet<u64>, findings: &Findings) {
        for (number, message) in self.inner().iter().enumerate() {
            if message.is_stored
                && message.held_ms.is_empty()
                && !removed.contains(&(number as u64))
            {
                findings.report(COMES, format!("parcel {number} never came"));
            }
        }
    }
}
