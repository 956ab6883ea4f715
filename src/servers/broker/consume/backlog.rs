//! Computes consumer lag for `consumerProgress`, the metrics and the console.
//!
//! A message counts as lag until it is acked or committed, even while in flight or in a retry topic.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use raftmq_base::hash::FastMap;
use raftmq_protocol::{light_queue, names};
use raftmq_state_machine::GroupView;
use raftmq_state_machine::state::State;
use raftmq_state_machine::traffic::GroupTraffic;

/// Maximum number of (group, topic) pairs whose pull offsets are tracked.
const PULLED_MAX: usize = 100_000;

/// A group's progress in a queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The offset that the group would have if it had finished its messages in order.
    pub consumed: i64,
    /// Popped messages that are not acknowledged.
    pub in_flight: i64,
    /// The offset of the queue's next message.
    pub end: i64,
}

impl Progress {
    /// Returns a group's progress in a queue whose offsets span `first..end`.
    pub fn in_queue(
        state: &State,
        group: &str,
        (topic, queue_id): (&str, i32),
        (first, end): (i64, i64),
    ) -> Progress {
        // Offsets below the first one have expired or belong to a deleted topic of this name, and are no lag.
        let offset = state.offsets().get(group, topic, queue_id).unwrap_or(first).max(first);
        let count = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
        // A POP advances the consumer offset before the ack, unless it is an ordered POP.
        let passed = count(state.popped().passed_count(group, topic, queue_id));
        let in_flight = count(state.popped().message_count(group, topic, queue_id));
        Progress { consumed: offset.saturating_sub(passed).max(0), in_flight, end }
    }

    /// The progress of a group in each readable queue of a topic.
    pub fn in_topic(view: &GroupView, group: &str, topic: &str) -> Vec<(i32, Progress)> {
        let (mut queues, has_removed) = view.with_state(|state| {
            let queues = state.topics().get(topic).into_iter().flat_map(|known| {
                (0..known.config.read_queue_nums).map(move |queue_id| {
                    let bounds = (known.first_offset(queue_id), known.queues.next(queue_id));
                    (queue_id, Progress::in_queue(state, group, (topic, queue_id), bounds))
                })
            });
            (Vec::from_iter(queues), state.min_position().0 > 0 || !state.kept_queues().is_empty())
        });
        // The oldest offset takes a look at the index, which queues without lag can do without.
        for (queue_id, progress) in queues.iter_mut().filter(|(_, it)| has_removed && it.lag() > 0)
        {
            if let Ok(kept) = view.bounds(topic, *queue_id) {
                *progress = view.with_state(|state| {
                    Progress::in_queue(state, group, (topic, *queue_id), (kept.min, kept.max))
                });
            }
        }
        queues
    }

    /// Returns the number of messages that the group has not finished consuming.
    pub fn lag(self) -> i64 {
        self.end.saturating_sub(self.consumed).max(0)
    }
}

/// The topic in which popped messages of a topic wait for a group's next attempt, if it exists.
pub fn pop_retry_topic(state: &State, group: &str, topic: &str) -> Option<Arc<str>> {
    if names::is_retry_topic(topic) || light_queue::is_light(topic) {
        return None;
    }
    existing(state, names::pop_retry_topic(group, topic))
}

/// The topics in which a group has offsets, and its retry topics. A group has no offset there before its first retry.
pub fn topics_of(state: &State, group: &str) -> BTreeSet<Arc<str>> {
    let consumed = || state.offsets().topics_of(group);
    let retried = consumed().filter_map(|topic| pop_retry_topic(state, group, topic));
    consumed().cloned().chain(retried).chain(existing(state, names::retry_topic(group))).collect()
}

fn existing(state: &State, topic: String) -> Option<Arc<str>> {
    let topic = names::kept_topic(topic);
    state.topics().get(&topic).map(|_| topic.into())
}

/// A group and a topic.
type Pulling = (Arc<str>, Arc<str>);

/// The offsets up to which groups have pulled from this leader. Messages between the committed offset and the pull
/// offset are in flight.
#[derive(Default)]
pub struct Pulled(Mutex<FastMap<Pulling, FastMap<i32, i64>>>);

impl Pulled {
    /// Records that a group has pulled a queue up to `offset` (exclusive).
    pub fn note(&self, of: &GroupTraffic, queue_id: i32, offset: i64) {
        let mut pulled = self.0.lock();
        if pulled.len() >= PULLED_MAX {
            pulled.clear();
        }
        let key = (Arc::clone(&of.group), Arc::clone(&of.topic));
        pulled.entry(key).or_default().insert(queue_id, offset);
    }

    /// The messages of a queue that a group has popped or pulled, and not finished.
    pub fn in_flight(
        &self,
        (group, topic): (&str, &str),
        queue_id: i32,
        progress: Progress,
    ) -> i64 {
        let pulled = self.0.lock();
        let offset = pulled.get(&(group.into(), topic.into())).and_then(|it| it.get(&queue_id));
        let ahead = offset.map_or(0, |offset| progress.end.min(*offset) - progress.consumed);
        progress.in_flight.max(ahead)
    }

    /// Forgets the pulls of a group, because its offsets were set or deleted.
    pub fn forget(&self, group: &str) {
        self.0.lock().retain(|(name, _), _| **name != *group);
    }

    /// Forgets all pulls, because another member serves them now.
    pub fn clear(&self) {
        self.0.lock().clear();
    }
}
