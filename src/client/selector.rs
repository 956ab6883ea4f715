//! Chooses the queue for the next message.
//!
//! While all brokers are healthy, the queues of a topic are used in turn. A broker that just failed is avoided as long
//! as another one has a queue.

use std::sync::atomic::{AtomicUsize, Ordering};

use raftmq_protocol::queue::MessageQueue;

/// Selects a topic's queues in round-robin order.
#[derive(Debug, Default)]
pub(super) struct RoundRobin(AtomicUsize);

impl RoundRobin {
    /// The next queue that is not on the broker `avoid`. If there is none, the next queue.
    pub(super) fn next<'a>(
        &self,
        queues: &'a [MessageQueue],
        avoid: Option<&str>,
    ) -> Option<&'a MessageQueue> {
        if queues.is_empty() {
            return None;
        }
        let start = self.0.fetch_add(1, Ordering::Relaxed);
        let nth = |step: usize| &queues[start.wrapping_add(step) % queues.len()];
        let elsewhere = |queue: &&MessageQueue| Some(queue.broker_name.as_str()) != avoid;
        (0..queues.len()).map(nth).find(elsewhere).or_else(|| Some(nth(0)))
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn queue(broker: &str, queue_id: i32) -> MessageQueue {
        MessageQueue { broker_name: broker.into(), queue_id, topic: "T".into() }
    }

    #[test]
    fn round_robin_selects_queues_in_order_and_wraps_around() {
        let queues = [queue("a", 0), queue("a", 1), queue("b", 0)];
        let selector = RoundRobin::default();
        let picked: Vec<_> =
            (0..4).map(|_| selector.next(&queues, None).unwrap().clone()).collect();
        assert_eq!(picked[..3], queues);
        assert_eq!(picked[3], queues[0]);
        assert!(selector.next(&[], None).is_none());
    }

    #[test]
    fn queue_selection_avoids_a_failed_broker_unless_it_is_the_only_broker() {
        let queues = [queue("a", 0), queue("a", 1), queue("b", 0)];
        let selector = RoundRobin::default();
        for _ in 0..10 {
            assert_eq!(selector.next(&queues, Some("a")).unwrap().broker_name, "b");
        }
        assert!(selector.next(&queues[..2], Some("a")).is_some());
    }

    #[test]
    fn round_robin_selection_survives_counter_overflow() {
        let selector = RoundRobin(AtomicUsize::new(usize::MAX));
        let queues = [queue("a", 0), queue("b", 0), queue("c", 0)];
        assert!(selector.next(&queues, Some("a")).is_some());
        assert!(selector.next(&queues, None).is_some());
    }
}
