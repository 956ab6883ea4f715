//! Timers in the log: a leader delivers them, stores them again, or recalls them.
//!
//! A leader first reads which timers wait, and then proposes to deliver some. Meanwhile, more may have been stored. An
//! entry that moved the progress on over one of them would lose it.
//!
//! Invariant: no entry passes over a timer that its leader has not read. A timer is due later than the entry that
//! stores it, and store timestamps never go back. So timers behind the entries that were read are due later than the
//! last of these. A delivery goes farther only if the timers that were stored since are due later too ([`NewTimers`]).

use raftmq_protocol::names::TIMER_TOPIC;
use raftmq_protocol::timer;

use super::new_timers::NewTimers;
use super::sequencer::GroupSequencer;
use super::view::GroupView;
use super::write::{Records, TimersAdvance, TimersRead};
use crate::state::TimerPlace;
use crate::store::StoreError;
use crate::store::extent::Unit;

/// Index units that are scanned at once. Entries are not applied meanwhile.
const UNITS_AT_ONCE: i64 = 4_096;

impl GroupView {
    /// What is applied now of timers, and where each queue of the timer topic ends.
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

    /// Calls `visit` with the offsets and index units of a stretch of a queue of the timer topic.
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
            // Retention may have removed the others meanwhile.
            if after < some && self.min_offset(TIMER_TOPIC, queue_id)? <= after {
                return Err(self.damage_at(queue, after)?);
            }
            next = after;
            if next < end {
                // A long scan would keep others from running.
                tokio::task::yield_now().await;
            }
        }
        Ok(())
    }

    /// The latest time up to which a delivery passes over no timer that was stored since `read`.
    pub fn may_deliver_until(&self, read: &TimersRead) -> i64 {
        match &*self.shared.new_timers.lock() {
            Some(new) => new.first_behind(read.stored).unwrap_or(read.store_timestamp_ms),
            None => i64::MAX,
        }
    }

    /// How many timers wait.
    pub fn timers_waiting(&self) -> u64 {
        let stored = self.timers_and_ends().0.stored;
        self.shared.state.read().timers().waiting(stored)
    }
}

impl GroupSequencer {
    /// Whether an advance begins where the timers will stand, and passes over none that was not read.
    pub(super) fn timers_stand(&mut self, advance: &TimersAdvance) -> bool {
        let TimersAdvance { read, until, recalled, .. } = advance;
        let state = self.shared.state.read();
        let delivers = until.delivered != read.progress.delivered;
        let stored = self.overlay.stored(TIMER_TOPIC, &state);
        let due_ms = until.delivered.due_ms;
        let new = self.shared.new_timers.lock();
        let new = new.as_ref();
        let passes_over = delivers
            && due_ms > read.store_timestamp_ms
            && stored != read.stored
            && !new.is_some_and(|new| new.are_due_from(due_ms, read.stored, stored));
        let timers = self.overlay.timers(&state);
        !passes_over
            && timers.progress() == read.progress
            && timers.recalled_until(until) == *recalled
    }

    /// Notes when messages are due that are about to be placed in the timer topic.
    pub(super) fn note_timers(&mut self, records: &Records) {
        if *records.topic != *TIMER_TOPIC {
            return;
        }
        let stored = || self.overlay.stored(TIMER_TOPIC, &self.shared.state.read());
        let mut new = self.shared.new_timers.lock();
        let new = new.get_or_insert_with(|| NewTimers::behind(stored()));
        records.messages.iter().for_each(|message| new.add(timer::due_of(&message.properties)));
    }

    /// Whether none of these timers will have left.
    pub(super) fn all_wait(&mut self, timers: &[TimerPlace]) -> bool {
        let state = self.shared.state.read();
        let progress = self.overlay.timers(&state).progress();
        timers.iter().all(|timer| !progress.has_left(*timer))
    }
}
