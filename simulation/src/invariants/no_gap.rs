//! Checks that an orderly or polling consumer group receives each queue without gaps. A message is delivered only after
//! all earlier messages were consumed, by any consumer and across any number of rebalances.
//!
//! Only messages that retention has removed may be skipped. On a gap, the check records the retention position, and
//! compares it with the log at the end. After an operator's reset to an earlier offset, the group receives everything
//! from there again, regardless of pending offset commits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::Findings;
use crate::history::Queue;
use crate::oracle::LoggedMessage;

const INVARIANT: &str = "a queue is consumed without a gap";

/// Messages that were skipped.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Gap {
    group: &'static str,
    queue: Queue,
    /// The offset of the first skipped message, and that of the message that was delivered instead.
    from: i64,
    to: i64,
    /// The position below which retention had removed the log.
    given_up: i64,
}

#[derive(Default)]
struct Inner {
    /// By consumer group and queue, the offset after the last consumed message.
    next: BTreeMap<(&'static str, Queue), i64>,
    gaps: Vec<Gap>,
    /// The offsets that a group got from a queue since a reset was last requested.
    given_since: BTreeMap<(&'static str, Queue), BTreeSet<i64>>,
    /// The target offsets of acknowledged resets whose message has not been redelivered yet.
    awaited: BTreeMap<(&'static str, Queue), i64>,
    /// Queues with an unacknowledged reset, which may take effect at any time.
    unsettled: BTreeSet<(&'static str, Queue)>,
}

/// The progress of the consumer groups. Clones share it.
#[derive(Clone, Default)]
pub struct NoGap {
    inner: Arc<Mutex<Inner>>,
}

impl NoGap {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A consumer of the group got a message. Retention has removed the log below `given_up`.
    pub fn given(&self, group: &'static str, queue: Queue, offset: i64, given_up: i64) {
        let mut inner = self.inner();
        if let Some(given) = inner.given_since.get_mut(&(group, queue)) {
            given.insert(offset);
        }
        if inner.awaited.get(&(group, queue)) == Some(&offset) {
            inner.awaited.remove(&(group, queue));
        }
        let from = *inner.next.entry((group, queue)).or_default();
        if offset > from {
            inner.gaps.push(Gap { group, queue, from, to: offset, given_up });
            inner.next.insert((group, queue), offset);
        }
    }

    /// A consumer has consumed a message.
    pub fn consumed(&self, group: &'static str, queue: Queue, offset: i64) {
        let mut inner = self.inner();
        let next = inner.next.entry((group, queue)).or_default();
        *next = (*next).max(offset + 1);
    }

    /// An operator requests a reset. From now on the group's offset is unknown.
    pub fn asks_reset(&self, group: &'static str, queue: Queue) {
        let mut inner = self.inner();
        inner.awaited.remove(&(group, queue));
        inner.given_since.insert((group, queue), BTreeSet::new());
    }

    /// The reset was acknowledged.
    pub fn was_reset(&self, group: &'static str, queue: Queue, to: i64) {
        let mut inner = self.inner();
        let given = inner.given_since.remove(&(group, queue)).unwrap_or_default();
        if !given.contains(&to) && !inner.unsettled.contains(&(group, queue)) {
            inner.awaited.insert((group, queue), to);
        }
    }

    /// Records that a reset's outcome is unknown.
    pub fn may_be_reset(&self, group: &'static str, queue: Queue) {
        self.inner().unsettled.insert((group, queue));
    }

    /// Returns the target offset of an acknowledged reset, if its message has not been redelivered yet.
    pub fn awaited(&self, group: &'static str, queue: Queue) -> Option<i64> {
        self.inner().awaited.get(&(group, queue)).copied()
    }

    /// The offset after the last message that a group has consumed.
    pub fn next(&self, group: &'static str, queue: Queue) -> i64 {
        self.inner().next.get(&(group, queue)).copied().unwrap_or(0)
    }

    /// Compares the skipped messages with the log.
    pub fn judge(&self, placed: &[LoggedMessage], findings: &Findings) {
        let inner = self.inner();
        for Gap { group, queue, from, to, given_up } in &inner.gaps {
            let skipped = |placed: &&LoggedMessage| {
                placed.queue == *queue
                    && (*from..*to).contains(&placed.offset)
                    && placed.position >= *given_up
            };
            if let Some(LoggedMessage { offset, position, .. }) = placed.iter().find(skipped) {
                let what = format!(
                    "{group} was given {queue}:{to} when it had consumed up to {from}; {offset} at \
                     {position} was there, given up was what lies below {given_up}"
                );
                findings.report(INVARIANT, what);
            }
        }
    }
}
