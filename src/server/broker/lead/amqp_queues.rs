//! Carries the unsettled messages of AMQP's queues to the end of the log, so that a forgotten queue does not pin it.
//!
//! Invariant: a message keeps its offset in its queue, so its order, its delivery tag and its time to live stay.

use std::future::ready;

use raft_log::Position;
use raftmq_engine::Keeps;
use raftmq_engine::state::{LIGHT_QUEUE_ID, State, level};
use raftmq_gateway::Deliveries;
use raftmq_protocol::gateway;

use super::kept_topics::{check_makes_room, store};
use crate::broker::answer::Failure;
use crate::broker::core::Core;
use crate::broker::repair_wait;

/// A message in several queues is stored once, but carried for each. The copies out of one segment may take this part
/// of the log, or a segment if that is more. A disk that forces retention has room for so much.
const LOG_PER_COPIES: u64 = 16;

/// A queue with unsettled messages. It may be outdated: a settled message is never unsettled again.
struct Queue {
    name: String,
    first_offset: i64,
    deliveries: Deliveries,
}

impl Queue {
    fn all(state: &State) -> Vec<Queue> {
        let queue = |(name, first_offset): (String, i64)| {
            let row = gateway::queue_of(&name)
                .and_then(|(of, id)| state.rows(of).get(&gateway::queue_key(id)));
            // Without a readable row, every message counts as unsettled.
            let deliveries = row.and_then(|row| Deliveries::decode(row).ok());
            Queue {
                name,
                first_offset,
                deliveries: deliveries.unwrap_or_else(|| Deliveries::new(first_offset)),
            }
        };
        state.held_queues().into_iter().map(queue).collect()
    }

    fn is_unsettled(&self, offset: i64) -> bool {
        self.deliveries.has_unsettled(offset..=offset)
    }

    /// The bytes of its carried messages that are still needed.
    fn carried_bytes(&self, state: &State) -> u64 {
        let kept = state.kept_queues().get(&self.name, LIGHT_QUEUE_ID).into_iter();
        let stretches = kept.flat_map(|kept| kept.stretches_from(self.first_offset));
        let needed =
            stretches.filter(|it| self.deliveries.has_unsettled(it.first_offset..=it.last_offset));
        needed.map(|stretch| u64::from(stretch.bytes)).sum()
    }
}

/// Returns up to where the log may be removed. That is less than `position` when a segment's worth was carried.
pub async fn carry_below(core: &Core, position: Position) -> Option<Position> {
    mistake!(RemovesQueued => return Some(position));
    let queues = core.view.with_state(Queue::all);
    if queues.is_empty() || core.view.level() < level::CARRIED_QUEUES {
        // Below that level the queues have pinned their segments.
        return Some(position);
    }
    let (first, segment_bytes) =
        (core.view.min_position(), core.config.mapped_file_size_commit_log);
    let (mut reached, mut bytes) = (first, 0);
    while reached < position && bytes < segment_bytes {
        let below = position.min(Position((reached.0 + 1).next_multiple_of(segment_bytes)));
        match carry_segment(core, &queues, below).await {
            Ok(more) => (reached, bytes) = (below, bytes + more),
            Err(failure) => {
                tracing::debug!(%below, failure.remark, "the queues of AMQP are not carried");
                break;
            }
        }
    }
    (reached > first).then_some(reached)
}

/// Returns the bytes that were stored again.
async fn carry_segment(core: &Core, queues: &[Queue], below: Position) -> Result<u64, Failure> {
    check_room(core, queues, below)?;
    let mut bytes = 0;
    for queue in queues {
        let read = |offset| {
            let keeps = Keeps::Offsets(&|at| queue.is_unsettled(at));
            Ok(core.view.next_carried((&queue.name, LIGHT_QUEUE_ID), offset, below, keeps)?)
        };
        let mut offset = queue.first_offset;
        while let Some(carried) = repair_wait::carry_out(|| ready(read(offset))).await? {
            (offset, bytes) = (carried.until, bytes + carried.bytes as u64);
            store(core, carried).await?;
        }
    }
    Ok(bytes)
}

fn check_room(core: &Core, queues: &[Queue], below: Position) -> Result<(), Failure> {
    let view = &core.view;
    check_makes_room(
        core,
        view.with_state(|state| queues.iter().map(|queue| queue.carried_bytes(state)).sum()),
    )?;
    let mut bytes = 0;
    for queue in queues {
        bytes += view
            .bytes_to_carry(&queue.name, queue.first_offset, below, &|at| queue.is_unsettled(at))?;
    }
    let log_bytes = view.max_position().0.saturating_sub(view.local_position().0);
    // Copies that take more than the segment they release must not go on filling a full disk.
    let spare_bytes = core.check_disk_space().map_or(0, |()| log_bytes / LOG_PER_COPIES);
    if bytes > spare_bytes.max(core.config.mapped_file_size_commit_log) {
        return Err(Failure::unavailable(format!("their copies would take {bytes} bytes")));
    }
    Ok(())
}
