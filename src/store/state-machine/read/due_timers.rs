//! The timers that are due next, in memory.
//!
//! However many timers are pending, the leader holds only a bounded number of those due in the next seconds. It finds
//! them in the index, which stores due times, without reading any message.
//!
//! Invariant: up to `until`, the timeline has every timer that was pending when [`DueTimers::read`] returned.

use std::collections::BTreeMap;
use std::ops::Bound;

use raft_log::Position;
use raftmq_protocol::timer;

use super::view::GroupView;
use crate::state::{TimerPlace, TimerProgress};
use crate::store::StoreError;
use crate::store::extent::Unit;
use crate::write::TimersRead;

/// Maximum number of timers in the timeline. They take about 10 MB.
const TIMERS_MAX: usize = 1 << 17;
/// Minimum lookahead of the timeline, unless it is full.
const AHEAD_MIN_MS: i64 = 5_000;
/// Lookahead of the timeline after an extension.
const AHEAD_MS: i64 = 30_000;

/// The leader's in-memory window of the timers that are due next.
pub struct DueTimers {
    waiting: BTreeMap<TimerPlace, Source>,
    until: TimerPlace,
    rolled_to: Position,
    /// By queue id.
    queues: Vec<Queue>,
    timers_max: usize,
}

/// The queue id and offset of a pending timer.
type Source = (i32, i64);

/// How far a queue of the timer topic was scanned.
#[derive(Debug, Clone, Copy, Default)]
struct Queue {
    /// No timer below this offset is pending.
    first: i64,
    /// Timers below this offset have been scanned, and loaded if they are within the lookahead.
    scanned: i64,
}

/// A pending timer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WaitingTimer {
    /// The timer's sort key in delivery order.
    pub place: TimerPlace,
    /// The queue of the timer topic.
    pub queue_id: i32,
    /// The offset in this queue.
    pub offset: i64,
}

impl Default for DueTimers {
    fn default() -> DueTimers {
        DueTimers::with_limit(TIMERS_MAX)
    }
}

impl DueTimers {
    pub(crate) fn with_limit(timers_max: usize) -> DueTimers {
        DueTimers {
            waiting: BTreeMap::new(),
            until: TimerPlace::default(),
            rolled_to: Position::default(),
            queues: vec![Queue::default(); timer::QUEUES as usize],
            timers_max,
        }
    }

    /// Returns the waiting timers in the order of delivery.
    pub fn timers(&self) -> impl Iterator<Item = WaitingTimer> + '_ {
        self.timers_behind(TimerPlace::default())
    }

    /// Iterates over the pending timers after `place`, in delivery order.
    pub fn timers_behind(&self, place: TimerPlace) -> impl Iterator<Item = WaitingTimer> + '_ {
        let behind = self.waiting.range((Bound::Excluded(place), Bound::Unbounded));
        behind.map(|(place, (queue_id, offset))| WaitingTimer {
            place: *place,
            queue_id: *queue_id,
            offset: *offset,
        })
    }

    /// Refreshes the timeline and extends it beyond `now_ms`. Returns the applied timer state that it read.
    ///
    /// # Errors
    /// When an index is corrupt and cannot be rebuilt. The timeline is empty then.
    pub async fn read(&mut self, view: &GroupView, now_ms: i64) -> Result<TimersRead, StoreError> {
        let (read, ends) = view.timers_and_ends();
        let outcome = self.read_until(view, &read, &ends, now_ms).await;
        if outcome.is_err() {
            *self = DueTimers::with_limit(self.timers_max);
        }
        debug_assert!(self.waiting.len() <= self.timers_max, "the timeline is bounded");
        debug_assert!(
            self.waiting.last_key_value().is_none_or(|(last, _)| *last <= self.until),
            "the timeline has no timer behind its end"
        );
        outcome.map(|()| read)
    }

    async fn read_until(
        &mut self,
        view: &GroupView,
        read: &TimersRead,
        ends: &[i64],
        now_ms: i64,
    ) -> Result<(), StoreError> {
        let progress = read.progress;
        self.drop_finished(&progress);
        self.until = self.until.max(progress.delivered);
        for queue_id in timer::queues_of(progress.delivered.due_ms, self.until.due_ms) {
            let from = self.queues[queue_id as usize].scanned;
            self.scan(view, read, queue_id, (from, end_of(ends, queue_id)), None).await?;
        }
        let reaches = self.until.due_ms >= now_ms.saturating_add(AHEAD_MIN_MS);
        if reaches || self.waiting.len() > self.timers_max / 2 {
            return Ok(());
        }
        let before = self.until;
        let due_ms = now_ms.saturating_add(AHEAD_MS);
        self.until = TimerPlace { due_ms, position: Position(u64::MAX) };
        for queue_id in timer::queues_of(before.due_ms, due_ms) {
            let from = self.queues[queue_id as usize].first;
            self.scan(view, read, queue_id, (from, end_of(ends, queue_id)), Some(before)).await?;
        }
        Ok(())
    }

    /// Loads the pending timers in an offset range of a queue, up to the timeline's end. Timers up to `above` are
    /// already loaded.
    async fn scan(
        &mut self,
        view: &GroupView,
        read: &TimersRead,
        queue_id: i32,
        (from, end): (i64, i64),
        above: Option<TimerPlace>,
    ) -> Result<(), StoreError> {
        let mut first = self.queues[queue_id as usize].first;
        let mut is_beginning = from <= first;
        let take = &mut |offset: i64, unit: Unit| {
            let place = read.place(queue_id, unit);
            let has_left = read.progress.has_left(place);
            is_beginning &= has_left;
            if is_beginning {
                first = offset + 1;
            }
            if !has_left && above.is_none_or(|above| place > above) {
                self.take(place, (queue_id, offset));
            }
        };
        view.scan_timers(queue_id, (from, end), take).await?;
        self.queues[queue_id as usize] = Queue { first, scanned: end };
        Ok(())
    }

    fn take(&mut self, place: TimerPlace, source: Source) {
        if place > self.until {
            return;
        }
        self.waiting.insert(place, source);
        if self.waiting.len() > self.timers_max {
            self.waiting.pop_last();
            self.until = self.waiting.last_key_value().map_or(self.until, |(last, _)| *last);
        }
    }

    fn drop_finished(&mut self, progress: &TimerProgress) {
        if self.rolled_to != progress.rolled_to {
            self.rolled_to = progress.rolled_to;
            self.waiting.retain(|timer, _| !progress.has_left(*timer));
        }
        while self.waiting.first_key_value().is_some_and(|(timer, _)| progress.has_left(*timer)) {
            self.waiting.pop_first();
        }
    }
}

/// Returns the offset after the last message of a queue.
fn end_of(ends: &[i64], queue_id: i32) -> i64 {
    ends.get(queue_id as usize).copied().unwrap_or(0)
}
