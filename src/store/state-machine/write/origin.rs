//! The position at which a deferred message was first stored.
//!
//! It travels with the message until delivery, and tells the sequencer to which incarnation of its topic it was sent.

use std::net::SocketAddr;

use bytes::Bytes;
use raft_log::Position;
use raftmq_protocol::record::RecordView;

use super::messages::NewMessage;

/// Returns the `prepared_transaction_offset` that records where a deferred message was first stored. For a committed
/// message, this is the position of its half message. For any other, it is the negated original position, set while the
/// message is rewritten or about to be delivered.
pub(crate) fn origin_marker(record: &RecordView<'_>) -> i64 {
    match record.prepared_transaction_offset {
        0 => record.physical_offset.saturating_neg(),
        known => known,
    }
}

impl NewMessage {
    /// Like [`NewMessage::like`], for delivering the deferred message in `record`.
    pub fn that_waited(
        record: &RecordView<'_>,
        stored: &Bytes,
        store_host: SocketAddr,
    ) -> NewMessage {
        NewMessage {
            prepared_transaction_offset: origin_marker(record),
            ..NewMessage::like(record, stored, store_host)
        }
    }

    /// Returns the position at which the message was first stored, if it was deferred.
    pub(crate) fn waited_at(&self) -> Option<Position> {
        let position = self.prepared_transaction_offset.unsigned_abs();
        (position > 0).then_some(Position(position))
    }

    /// Clears the position recorded by [`NewMessage::that_waited`].
    pub(crate) fn clear_origin_marker(&mut self) {
        self.prepared_transaction_offset = self.prepared_transaction_offset.max(0);
    }
}
