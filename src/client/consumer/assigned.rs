//! Queues that the application assigned to the consumer manually.
//!
//! If the application pauses or seeks a queue before its first pull, that takes effect with the first pull, however
//! long it takes to find the queue's broker.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use raftmq_protocol::queue::MessageQueue;

/// The manually assigned queues, with their pending pauses and seeks.
pub(super) struct ManualAssignment(Mutex<Content>);

struct Content {
    queues: BTreeSet<MessageQueue>,
    /// For queues that are not being pulled yet: which ones start paused, and their start offsets.
    paused: BTreeSet<MessageQueue>,
    offsets: BTreeMap<MessageQueue, i64>,
}

impl ManualAssignment {
    pub(super) fn new(queues: BTreeSet<MessageQueue>) -> ManualAssignment {
        let (paused, offsets) = (BTreeSet::new(), BTreeMap::new());
        ManualAssignment(Mutex::new(Content { queues, paused, offsets }))
    }

    pub(super) fn queues(&self) -> BTreeSet<MessageQueue> {
        self.0.lock().queues.clone()
    }

    /// Replaces the queues, and forgets pauses and offsets of queues that are no longer assigned.
    pub(super) fn replace(&self, queues: BTreeSet<MessageQueue>) {
        let mut content = self.0.lock();
        content.paused.retain(|queue| queues.contains(queue));
        content.offsets.retain(|queue, _| queues.contains(queue));
        content.queues = queues;
    }

    /// Sets a queue's start offset. Returns `false` if the queue is not assigned.
    pub(super) fn begin_at(&self, queue: &MessageQueue, offset: i64) -> bool {
        let mut content = self.0.lock();
        let is_assigned = content.queues.contains(queue);
        if is_assigned {
            content.offsets.insert(queue.clone(), offset);
        }
        is_assigned
    }

    /// Sets whether assigned queues begin paused.
    pub(super) fn begin_paused(&self, queues: BTreeSet<MessageQueue>, paused: bool) {
        let mut content = self.0.lock();
        for queue in queues {
            match paused && content.queues.contains(&queue) {
                true => content.paused.insert(queue),
                false => content.paused.remove(&queue),
            };
        }
    }

    /// The offset at which a queue is to begin, if the application set one.
    pub(super) fn offset(&self, queue: &MessageQueue) -> Option<i64> {
        self.0.lock().offsets.get(queue).copied()
    }

    /// Records that pulling has started for the queue. Returns whether the queue starts paused.
    pub(super) fn begins(&self, queue: &MessageQueue) -> bool {
        let mut content = self.0.lock();
        content.offsets.remove(queue);
        content.paused.remove(queue)
    }
}
