//! Queue locks that an orderly consumer may hold without consuming the queues.
//!
//! A lock stays unused if the lock response was lost, or if no start offset was available. While the queue is assigned
//! to this consumer, the lock is requested again. When the queue moves to another member, the lock is released, so that
//! the new owner need not wait for the lease to expire.
//!
//! Invariant: a queue that this consumer consumes is not in the set.

use std::collections::BTreeSet;

use parking_lot::Mutex;
use raftmq_protocol::queue::MessageQueue;

use super::locks::LockResult;

#[derive(Default)]
pub(super) struct UnusedLocks(Mutex<BTreeSet<MessageQueue>>);

impl UnusedLocks {
    /// Notes the outcome of a request for the locks of these queues.
    pub(super) fn asked<'a>(
        &self,
        queues: impl IntoIterator<Item = &'a MessageQueue>,
        locked: &LockResult,
    ) {
        let mut unused = self.0.lock();
        for queue in queues {
            match locked.refused.contains(queue) {
                true => drop(unused.remove(queue)),
                false => drop(unused.insert(queue.clone())),
            }
        }
    }

    /// Notes that the queue is consumed from now on.
    pub(super) fn used(&self, queue: &MessageQueue) {
        self.0.lock().remove(queue);
    }

    /// Removes and returns the topic's queues that no longer belong to this consumer.
    pub(super) fn take_unassigned(&self, topic: &str, own: &[MessageQueue]) -> Vec<MessageQueue> {
        let is_others = |queue: &MessageQueue| queue.topic == topic && !own.contains(queue);
        self.0.lock().extract_if(.., is_others).collect()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[test]
    fn a_consumer_unlocks_a_queue_that_is_reassigned_before_consumption_starts() {
        let queue = |topic: &str, queue_id| MessageQueue {
            topic: topic.to_owned(),
            broker_name: "a".to_owned(),
            queue_id,
        };
        let all: Vec<MessageQueue> = (0..4).map(|id| queue("T", id)).collect();
        let locked = LockResult {
            asked_at: Instant::now(),
            held: BTreeSet::from([all[0].clone(), all[1].clone()]),
            refused: BTreeSet::from([all[2].clone()]),
        };
        let unused = UnusedLocks::default();
        unused.asked(&all, &locked);
        unused.used(&all[0]);
        assert!(unused.take_unassigned("T", &all).is_empty(), "it may still begin to consume them");
        assert!(unused.take_unassigned("other", &[]).is_empty());
        assert_eq!(unused.take_unassigned("T", &all[..1]), [all[1].clone(), all[3].clone()]);
        assert!(unused.take_unassigned("T", &[]).is_empty(), "they are given back once");
    }
}
