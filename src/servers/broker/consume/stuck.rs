//! Detects head-of-line blocking: ordered-consumption queues in which one message holds up all later ones.
//!
//! A queue counts only while a consumer has its lock or a message in flight. A queue that nobody consumes
//! has a lag, and is not stuck.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use raftmq_state_machine::state::{GroupQueue, State};
use tokio::time::{Duration, Instant};

use super::Consuming;

/// The consumer offset of each ordered queue with a backlog, and when this leader first saw that offset.
#[derive(Default)]
pub struct StalledQueues(Mutex<BTreeMap<GroupQueue, (i64, Instant)>>);

/// Samples the offsets, and returns each stuck queue with its offset and how long it has been stuck.
pub fn look(consuming: &Consuming) -> Vec<(GroupQueue, i64, Duration)> {
    let member = &consuming.member;
    let lease_time_ms = member.view.lease_time_ms();
    let waiting = match member.serving() {
        true => member.view.with_state(|state| waiting(state, lease_time_ms)),
        false => Vec::new(),
    };
    let (now, mut seen) = (Instant::now(), consuming.stalled_queues.0.lock());
    let since = |(queue, offset): (GroupQueue, i64)| {
        let known = seen.get(&queue).filter(|(known, _)| *known == offset);
        let standstill = known.copied().unwrap_or((offset, now));
        (queue, standstill)
    };
    *seen = waiting.into_iter().map(since).collect();
    let limit = Duration::from_millis(member.config.stuck_queue_after_ms);
    let stuck = seen.iter().filter(|(_, (_, since))| now - *since >= limit);
    stuck.map(|(queue, (offset, since))| (queue.clone(), *offset, now - *since)).collect()
}

/// Returns the ordered-consumption queues that have a message waiting at their group's offset.
fn waiting(state: &State, lease_time_ms: i64) -> Vec<(GroupQueue, i64)> {
    let locked = state.locks().iter().flat_map(|(group, locks)| {
        let held = locks.iter().filter(move |(_, lock)| lock.lasts(lease_time_ms));
        held.map(|((topic, queue_id), _)| GroupQueue {
            group: group.clone(),
            topic: topic.clone(),
            queue_id: *queue_id,
        })
    });
    let popped = state.popped().queues().map(|(queue, _)| queue);
    let popped =
        popped.filter(|it| state.popped().in_order(&it.group, &it.topic, it.queue_id).is_some());
    let before_a_message = |queue: GroupQueue| {
        let (topic, id) = (state.topics().get(&queue.topic)?, queue.queue_id);
        let committed = state.offsets().get(&queue.group, &queue.topic, id);
        let offset = committed.unwrap_or(0).max(topic.first_offset(id));
        (offset < topic.queues.next(id)).then_some((queue, offset))
    };
    locked.chain(popped).filter_map(before_a_message).collect()
}
