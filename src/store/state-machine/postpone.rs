//! Ensures that a timer is due after the timestamp of the entry that stores it.

use raftmq_protocol::names::TIMER_TOPIC;
use raftmq_protocol::properties::{self, TIMER_OUT_MS};
use raftmq_protocol::timer;

use super::write::Records;

/// Moves overdue timers to just after `stored_at_ms`, their entry's store timestamp. A timer may become due while its
/// proposal is queued; it then fires as soon as it is stored.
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
