//! Reads the queues of MQTT and AMQP: light queues that clients cannot address by name.

use raft_log::Position;

use super::fetch::{FetchLimits, FetchResult, Wanted};
use super::view::GroupView;
use crate::store::StoreError;

impl GroupView {
    /// Returns the messages of a gateway's queue from an offset on.
    ///
    /// # Errors
    /// Same as [`GroupView::fetch`].
    pub fn fetch_for_gateway(
        &self,
        queue: &str,
        offset: i64,
        limits: FetchLimits,
    ) -> Result<FetchResult, StoreError> {
        self.fetch_within(self.any_light_queue(queue)?, offset, limits, Wanted::All, &|_| true)
    }

    /// Returns the position of the first message that a gateway's queue keeps from an offset on.
    ///
    /// # Errors
    /// When an index is corrupt and cannot be rebuilt.
    pub fn position_for_gateway(
        &self,
        queue: &str,
        offset: i64,
    ) -> Result<Option<Position>, StoreError> {
        let (queue, bounds) = self.any_light_queue(queue)?;
        let offset = offset.max(bounds.min);
        let unit =
            if offset < bounds.max { self.shared.extents.unit(queue, offset)? } else { None };
        Ok(unit.map(|unit| unit.position))
    }
}
