//! Tracks which consumers have seen an operator's offset reset.
//!
//! During a rebalance, a queue may briefly have two consumers. A reset stays pending in the log until one of them pulls
//! from the new offset. The other would continue from its old offset, and its commits would undo the reset before
//! anyone had re-consumed the messages. For backward resets, the leader therefore tracks the connections that know of
//! the reset: those that were notified, pulled from the new offset, or queried the group's offset since.
//!
//! Invariant: while a consumer may have missed a reset, its commits do not advance the group, and it is redirected to
//! the group's current offset before it gets any message. This ends when the group has committed everything the queue
//! held at the reset, or after [`RESET_TTL`]. This data is not replicated, so a new leader knows only of pending
//! resets.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

use super::commits::OffsetKey;

/// How long a reset is tracked. A client with no request for this long counts as gone.
const RESET_TTL: Duration = Duration::from_secs(120);

/// A queue normally has one consumer, or two for a moment. If more connections than this pull from it, as in a group
/// that broadcasts, no consumer takes the queue over from another, and the reset is forgotten.
const CONNECTIONS_MAX: usize = 256;

struct Notice {
    /// The connections that know of the reset.
    heard: BTreeSet<u64>,
    /// The queue's end at the reset. No consumer had an offset beyond it.
    end: i64,
    until: Instant,
}

/// A reset to an earlier offset.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reset {
    /// The group, topic and queue that were reset.
    pub key: OffsetKey,
    /// The new offset of the group.
    pub to: i64,
    /// The queue's end at the reset. No consumer has an offset beyond it.
    pub end: i64,
}

/// The connections that were notified of a reset while it was being written to the log.
struct Announced {
    to: i64,
    told: BTreeSet<u64>,
}

#[derive(Default)]
struct Queues {
    notices: BTreeMap<OffsetKey, Notice>,
    announced: BTreeMap<OffsetKey, Announced>,
}

/// The resets that this leader remembers, each with the connections that know of it.
#[derive(Default)]
pub struct ResetNotices {
    queues: Mutex<Queues>,
    /// The number of remembered resets. Every pull reads it without a lock.
    count: AtomicUsize,
}

impl ResetNotices {
    /// Returns whether no reset is remembered. Then no consumer can have missed one.
    pub fn is_empty(&self) -> bool {
        self.count.load(Ordering::Acquire) == 0
    }

    /// Records resets that are about to be applied. Consumers may be notified of them before the operator gets a
    /// response.
    pub fn announce(&self, resets: &[Reset]) {
        let mut queues = self.queues.lock();
        for Reset { key, to, .. } in resets {
            queues.announced.insert(key.clone(), Announced { to: *to, told: BTreeSet::new() });
        }
        self.count(&queues);
    }

    /// Records that announced resets were not applied.
    pub fn withdraw(&self, resets: &[Reset]) {
        let mut queues = self.queues.lock();
        resets.iter().for_each(|reset| drop(queues.announced.remove(&reset.key)));
        self.count(&queues);
    }

    /// Starts tracking announced resets once they are applied. Only connections already notified count as having seen
    /// them.
    pub fn begin(&self, resets: Vec<Reset>, now: Instant) {
        let mut queues = self.queues.lock();
        queues.notices.retain(|_, notice| now < notice.until);
        for Reset { key, end, .. } in resets {
            let heard = queues.announced.remove(&key).map(|announced| announced.told);
            let notice = Notice { heard: heard.unwrap_or_default(), end, until: now + RESET_TTL };
            queues.notices.insert(key, notice);
        }
        self.count(&queues);
    }

    /// Records that a connection has seen a queue's reset, if any: it received the group's offset and continues from
    /// `offset`.
    pub fn heard(&self, key: &OffsetKey, connection: u64, offset: i64) {
        if self.is_empty() {
            return;
        }
        let mut queues = self.queues.lock();
        if let Some(announced) = queues.announced.get_mut(key)
            && announced.to == offset
        {
            announced.told.insert(connection);
        }
        let Some(notice) = queues.notices.get_mut(key) else { return };
        notice.heard.insert(connection);
        if notice.heard.len() > CONNECTIONS_MAX {
            queues.notices.remove(key);
            self.count(&queues);
        }
    }

    /// Returns whether a consumer may be at `offset` because it missed a reset that its group has adopted. `committed`
    /// is the offset that the group has reached since.
    pub fn has_missed(
        &self,
        key: &OffsetKey,
        connection: u64,
        offset: i64,
        committed: i64,
        now: Instant,
    ) -> bool {
        let mut queues = self.queues.lock();
        let Some(notice) = queues.notices.get(key) else { return false };
        if notice.end <= committed || notice.until <= now {
            queues.notices.remove(key);
            self.count(&queues);
            return false;
        }
        committed < offset && !notice.heard.contains(&connection)
    }

    /// Forgets all resets, because this member no longer leads.
    pub fn clear(&self) {
        let mut queues = self.queues.lock();
        *queues = Queues::default();
        self.count(&queues);
    }

    fn count(&self, queues: &Queues) {
        self.count.store(queues.notices.len() + queues.announced.len(), Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(queue_id: i32) -> OffsetKey {
        OffsetKey { group: "g".into(), topic: "t".into(), queue_id }
    }

    fn reset(queue_id: i32, end: i64) -> Reset {
        Reset { key: key(queue_id), to: 20, end }
    }

    #[test]
    fn a_consumer_that_missed_an_offset_reset_is_detected_per_connection_and_queue() {
        let (notices, now) = (ResetNotices::default(), Instant::now());
        assert!(notices.is_empty() && !notices.has_missed(&key(0), 1, 60, 20, now));
        notices.heard(&key(0), 1, 20);
        assert!(notices.is_empty(), "without a reset there is nothing to hear of");
        notices.begin(vec![reset(0, 100)], now);
        assert!(!notices.is_empty() && notices.has_missed(&key(0), 1, 60, 20, now));
        notices.heard(&key(0), 1, 20);
        for (connection, missed) in [(1, false), (2, true)] {
            assert_eq!(
                notices.has_missed(&key(0), connection, 60, 20, now),
                missed,
                "{connection}"
            );
        }
        assert!(!notices.has_missed(&key(0), 2, 20, 20, now), "there it is right");
        assert!(!notices.has_missed(&key(1), 2, 60, 20, now), "another queue was not reset");
        notices.begin(vec![reset(0, 120)], now);
        assert!(notices.has_missed(&key(0), 1, 60, 20, now), "that is another reset");
        notices.clear();
        assert!(notices.is_empty() && !notices.has_missed(&key(0), 3, 60, 20, now));
    }

    #[test]
    fn the_broker_stops_tracking_an_offset_reset_after_notifying_too_many_connections() {
        let (notices, now) = (ResetNotices::default(), Instant::now());
        notices.begin(vec![reset(0, 100)], now);
        (1..=CONNECTIONS_MAX as u64).for_each(|connection| notices.heard(&key(0), connection, 20));
        assert!(notices.has_missed(&key(0), 0, 60, 20, now));
        notices.heard(&key(0), 0, 20);
        assert!(notices.is_empty());
    }

    #[test]
    fn offset_reset_tracking_ends_when_the_group_catches_up_or_the_ttl_expires() {
        let (notices, now) = (ResetNotices::default(), Instant::now());
        notices.begin(vec![reset(0, 100), reset(1, 100)], now);
        assert!(notices.has_missed(&key(0), 3, 100, 99, now));
        assert!(!notices.has_missed(&key(0), 3, 101, 100, now));
        assert!(!notices.has_missed(&key(0), 3, 60, 20, now), "it is over for good");
        let last = now + RESET_TTL - Duration::from_millis(1);
        assert!(notices.has_missed(&key(1), 3, 60, 20, last));
        assert!(!notices.has_missed(&key(1), 3, 60, 20, now + RESET_TTL));
        assert!(notices.is_empty());
    }

    #[test]
    fn a_consumer_notified_of_a_pending_offset_reset_stays_notified_once_it_is_applied() {
        let (notices, now) = (ResetNotices::default(), Instant::now());
        let resets = vec![reset(0, 100), reset(1, 100)];
        notices.announce(&resets);
        notices.heard(&key(0), 1, 20);
        notices.heard(&key(0), 2, 60);
        assert!(!notices.has_missed(&key(0), 2, 60, 50, now), "it may not be applied");
        notices.begin(resets, now);
        assert!(!notices.has_missed(&key(0), 1, 60, 20, now));
        assert!(notices.has_missed(&key(0), 2, 60, 20, now), "it went on from where it was");

        let again = [reset(0, 120)];
        notices.announce(&again);
        notices.withdraw(&again);
        assert!(!notices.has_missed(&key(0), 1, 60, 20, now), "that reset came to nothing");
        assert!(notices.has_missed(&key(0), 2, 60, 20, now));
    }
}
