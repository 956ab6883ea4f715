//! Released names of methods of [`GroupView`] that were renamed.

use raft_log::Position;

use crate::read::GroupView;
use crate::store::StoreError;

impl GroupView {
    /// The released name of [`GroupView::bytes_to_carry`].
    ///
    /// # Errors
    /// When an index is corrupt and cannot be rebuilt.
    pub fn bytes_to_rewrite(
        &self,
        queue: (&str, i32),
        offset: i64,
        below: Position,
        accepts: &dyn Fn(i64) -> bool,
    ) -> Result<u64, StoreError> {
        self.bytes_to_carry(queue, offset, below, accepts)
    }
}
