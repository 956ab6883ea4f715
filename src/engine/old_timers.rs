//! The timers that wait in the oldest part of the log, which retention is about to remove.

use std::collections::BTreeMap;

use raft_log::Position;

use super::timeline::WaitingTimer;
use super::view::GroupView;
use super::write::TimersRead;
use crate::store::StoreError;

/// Timers below a position.
pub struct OldTimers {
    /// What was applied.
    pub read: TimersRead,
    /// The first of them, in the order of the log.
    pub timers: Vec<WaitingTimer>,
    /// Whether these are all.
    pub are_all: bool,
    /// Bytes of all timers that wait, wherever in the log.
    pub waiting_bytes: u64,
}

impl GroupView {
    /// Up to `count_max` timers that wait below a position.
    ///
    /// # Errors
    /// When an index is damaged and cannot be rebuilt.
    pub async fn timers_below(
        &self,
        position: Position,
        count_max: usize,
    ) -> Result<OldTimers, StoreError> {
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
        Ok(OldTimers { read, timers: first.into_values().collect(), are_all, waiting_bytes })
    }
}
