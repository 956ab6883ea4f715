//! Keeps a timer from being due before the entry that stores it.

use raftmq_protocol::names::TIMER_TOPIC;
use raftmq_protocol::properties::{self, TIMER_OUT_MS};
use raftmq_protocol::timer;

use super::write::Records;

/// Makes timers due later than `stored_at_ms`, the store timestamp of their entry. A timer may be due while its
/// proposal still waits for its turn. It then leaves as soon as it is stored.
pub(super) fn postpone(Records { topic, queue_id, messages }: &mut Records, stored_at_ms: i64) {
    if **topic != *TIMER_TOPIC {
        return;
    }
    for message in messages {
        if timer::due_of(&message.properties) <= stored_at_ms {
            let due_ms = stored_at_ms.saturating_add(1);
            let due = due_ms.to_string();
            message.properties = properties::with(&message.properties, TIMER_OUT_MS, &due).freeze();
            *queue_id = timer::queue_of(due_ms);
        }
    }
}
