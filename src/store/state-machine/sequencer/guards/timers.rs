//! The guards under which the leader stores, delivers, rewrites or recalls (cancels) timers.
//!
//! The leader first reads the pending timers, then proposes to deliver some. More may have been stored in between. An
//! entry that advanced the delivery cursor past one of those would lose it.
//!
//! Invariant: no entry skips a timer that its leader has not read. A timer is due after the timestamp of the entry that
//! stores it, and timestamps never decrease. So unread timers are due after the last entry that was read. A delivery
//! goes beyond that time only if the timers stored since are also due later ([`RecentTimers`]).

use raftmq_protocol::names::TIMER_TOPIC;
use raftmq_protocol::properties::{self, TIMER_OUT_MS};
use raftmq_protocol::timer;

use crate::sequencer::GroupSequencer;
use crate::shared::RecentTimers;
use crate::state::TimerPlace;
use crate::write::{Records, TimersAdvance};

impl GroupSequencer {
    /// Returns whether an advance starts at the timer cursor, including in-flight entries, and skips no unread timer.
    pub(in crate::sequencer) fn can_advance_timers(&mut self, advance: &TimersAdvance) -> bool {
        let TimersAdvance { read, until, recalled, .. } = advance;
        let state = self.shared.state.read();
        let delivers = until.delivered != read.progress.delivered;
        let stored = self.overlay.stored(TIMER_TOPIC, &state);
        let due_ms = until.delivered.due_ms;
        let new = self.shared.recent_timers.lock();
        let new = new.as_ref();
        let is_rewound = self.last_store_timestamp_ms < read.store_timestamp_ms;
        let passes_over = delivers
            && (due_ms > read.store_timestamp_ms || is_rewound)
            && stored != read.stored
            && !new.is_some_and(|new| new.are_due_from(due_ms, read.stored, stored));
        let timers = self.overlay.timers(&state);
        !passes_over
            && timers.progress() == read.progress
            && timers.recalled_until(until) == *recalled
    }

    /// Records the due times of messages about to be stored in the timer topic.
    pub(in crate::sequencer) fn note_timers(&mut self, records: &Records) {
        if *records.topic != *TIMER_TOPIC {
            return;
        }
        let stored = || self.overlay.stored(TIMER_TOPIC, &self.shared.state.read());
        let mut new = self.shared.recent_timers.lock();
        let new = new.get_or_insert_with(|| RecentTimers::behind(stored()));
        records.messages.iter().for_each(|message| new.add(timer::due_of(&message.properties)));
    }

    /// Returns whether all these timers are still pending after the in-flight entries.
    pub(in crate::sequencer) fn all_pending(&mut self, timers: &[TimerPlace]) -> bool {
        let state = self.shared.state.read();
        let progress = self.overlay.timers(&state).progress();
        timers.iter().all(|timer| !progress.has_left(*timer))
    }
}

/// Moves overdue timers to just after `stored_at_ms`, their entry's store timestamp. A timer may become due while its
/// proposal is queued; it then fires as soon as it is stored.
pub(in crate::sequencer) fn postpone(
    Records { topic, queue_id, messages }: &mut Records,
    stored_at_ms: i64,
) {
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
