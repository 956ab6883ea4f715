//! Finds pending timers in the oldest part of the log, which retention is about to delete.

use std::collections::BTreeMap;

use raft_log::Position;

use crate::read::{GroupView, WaitingTimer};
use crate::store::StoreError;
use crate::write::TimersRead;

/// The pending timers stored before a log position.
pub struct TimersToRewrite {
    /// The applied timer state at the time of the scan.
    pub read: TimersRead,
    /// The oldest matching timers, in log order.
    pub timers: Vec<WaitingTimer>,
    /// Whether `timers` is complete.
    pub are_all: bool,
    /// Total size of all pending timers, anywhere in the log.
    pub waiting_bytes: u64,
}

impl GroupView {
    /// Returns up to `count_max` pending timers stored before `position`.
    ///
    /// # Errors
    /// When an index is corrupt and cannot be rebuilt.
    pub async fn timers_below(
        &self,
        position: Position,
        count_max: usize,
    ) -> Result<TimersToRewrite, StoreError> {
        let (read, ends) = self.timers_and_ends();
        let mut first: BTreeMap<Position, WaitingTimer> = BTreeMap::new();
        let (mut are_all, mut waiting_bytes) = (true, 0);
        for (queue_id, end) in (0..).zip(ends) {
            let take = &mut |offset, unit: crate::store::extent::Unit| {
                let place = read.place(queue_id, unit);
                if read.progress.has_left(place) {
                    return;
                }
                waiting_bytes += u64::from(unit.size);
                if place.position < position {
                    first.insert(place.position, WaitingTimer { place, queue_id, offset });
                    if first.len() > count_max {
                        first.pop_last();
                        are_all = false;
                    }
                }
            };
            self.scan_timers(queue_id, (0, end), take).await?;
        }
        Ok(TimersToRewrite { read, timers: first.into_values().collect(), are_all, waiting_bytes })
    }
}
