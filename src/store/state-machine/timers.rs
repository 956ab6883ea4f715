//! Timers in the log: the leader delivers, rewrites or recalls (cancels) them.
//!
//! The leader first reads the pending timers, then proposes to deliver some. More may have been stored in between. An
//! entry that advanced the delivery cursor past one of those would lose it.
//!
//! Invariant: no entry skips a timer that its leader has not read. A timer is due after the timestamp of the entry that
//! stores it, and timestamps never decrease. So unread timers are due after the last entry that was read. A delivery
//! goes beyond that time only if the timers stored since are also due later ([`NewTimers`]).

use raftmq_protocol::names::TIMER_TOPIC;
use raftmq_protocol::timer;

use super::new_timers::NewTimers;
use super::sequencer::GroupSequencer;
use super::view::GroupView;
use super::write::{Records, TimersAdvance, TimersRead};
use crate::state::TimerPlace;
use crate::store::StoreError;
use crate::store::extent::Unit;

/// Maximum index entries per scan step, because a scan blocks applying log entries.
const UNITS_AT_ONCE: i64 = 4_096;

impl GroupView {
    /// Returns the applied timer state, and the end offset of each queue of the timer topic.
    pub(super) fn timers_and_ends(&self) -> (TimersRead, Vec<i64>) {
        let state = self.shared.state.read();
        let queues = state.topics().get(TIMER_TOPIC).map(|topic| topic.queues.as_slice());
        let ends = queues.unwrap_or_default().to_vec();
        let read = TimersRead {
            progress: state.timers().progress(),
            stored: ends.iter().map(|end| end.cast_unsigned()).sum(),
            store_timestamp_ms: state.last_store_timestamp_ms(),
        };
        (read, ends)
    }

    /// Calls `visit` with the offsets and index entries of a range of a queue of the timer topic.
    pub(super) async fn scan_timers(
        &self,
        queue_id: i32,
        (from, end): (i64, i64),
        visit: &mut (dyn FnMut(i64, Unit) + Send),
    ) -> Result<(), StoreError> {
        let mut next = from;
        while next < end {
            let Some((queue, bounds)) = self.queue(TIMER_TOPIC, queue_id)? else { break };
            next = next.max(bounds.min);
            let some = end.min(next.saturating_add(UNITS_AT_ONCE));
            let after = self.shared.extents.scan(queue, next, some, &mut |offset, unit| {
                visit(offset, unit);
                true
            })?;
            // Retention may have removed the remaining timers concurrently.
            if after < some && self.min_offset(TIMER_TOPIC, queue_id)? <= after {
                return Err(self.damage_at(queue, after)?);
            }
            next = after;
            if next < end {
                // Yield, so that a long scan does not starve other tasks.
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    /// Returns the latest due time that can be delivered without skipping a timer stored since `read`.
    pub fn may_deliver_until(&self, read: &TimersRead) -> i64 {
        match &*self.shared.new_timers.lock() {
            Some(new) => new.earliest_due_after(read.stored).unwrap_or(read.store_timestamp_ms),
            None => i64::MAX,
        }
    }

    /// Returns the number of pending timers.
    pub fn timers_waiting(&self) -> u64 {
        let stored = self.timers_and_ends().0.stored;
        self.shared.state.read().timers().waiting(stored)
    }
}

impl GroupSequencer {
    /// Returns whether an advance starts at the timer cursor, including in-flight entries, and skips no unread timer.
    pub(super) fn can_advance_timers(&mut self, advance: &TimersAdvance) -> bool {
        let TimersAdvance { read, until, recalled, .. } = advance;
        let state = self.shared.state.read();
        let delivers = until.delivered != read.progress.delivered;
        let stored = self.overlay.stored(TIMER_TOPIC, &state);
        let due_ms = until.delivered.due_ms;
        let new = self.shared.new_timers.lock();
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
    pub(super) fn note_timers(&mut self, records: &Records) {
        if *records.topic != *TIMER_TOPIC {
            return;
        }
        let stored = || self.overlay.stored(TIMER_TOPIC, &self.shared.state.read());
        let mut new = self.shared.new_timers.lock();
        let new = new.get_or_insert_with(|| NewTimers::behind(stored()));
        records.messages.iter().for_each(|message| new.add(timer::due_of(&message.properties)));
    }

    /// Returns whether all these timers are still pending after the in-flight entries.
    pub(super) fn all_pending(&mut self, timers: &[TimerPlace]) -> bool {
        let state = self.shared.state.read();
        let progress = self.overlay.timers(&state).progress();
        timers.iter().all(|timer| !progress.has_left(*timer))
    }
}
