//! What MQTT's objects are charged to their users. `tests/gateway-costs` holds the estimates against the allocator.

use prost::Message as _;
use raftmq_gateway::{Charge, Pool};
use raftmq_protocol::gateway::{QUEUE_ROWS, ROUTE_ROWS, Routes, row_bytes};

use crate::rows::{self, InFlight};
use crate::session::{Session, Share};

// Each size includes the object's entries in indexes, whose B-tree nodes may be half empty.
const SESSION_BYTES: usize = 1_000;
/// The first nodes of a session's collections of subscriptions.
const FIRST_SUBSCRIPTION_BYTES: usize = 1_100;
const SUBSCRIPTION_BYTES: usize = 250;
const PACKET_ID_BYTES: usize = 12;
const FEED_BYTES: usize = 220;
const SHARE_BYTES: usize = 1_400;
const RETAINED_BYTES: usize = 250;

impl Session {
    pub fn update_charge(&mut self) {
        let (encoded_bytes, subscriptions) = (self.row.encoded_len(), self.subscriptions.len());
        let stored_bytes = usize::from(self.is_stored) * row_bytes(rows::SESSIONS, encoded_bytes)
            + usize::from(self.is_persistent()) * subscriptions * row_bytes(rows::SUBSCRIPTIONS, 0);
        let will_texts = self.row.will.as_ref().map_or(0, |will| will.properties.users.capacity());
        let decoded_bytes = SESSION_BYTES
            + encoded_bytes
            + 2 * self.row.client_id.len()
            + will_texts * size_of::<String>()
            + subscriptions.min(1) * FIRST_SUBSCRIPTION_BYTES
            + subscriptions * SUBSCRIPTION_BYTES
            + self.flights.capacity() * size_of::<InFlight>()
            + self.received.len() * PACKET_ID_BYTES;
        self.charge.set(Pool::State, stored_bytes);
        self.charge.set(Pool::Memory, decoded_bytes);
    }
}

impl Share {
    pub fn update_charge(&mut self) {
        self.charge.set(Pool::State, row_bytes(rows::SHARES, self.group.len()));
        self.charge
            .set(Pool::Memory, SHARE_BYTES + 2 * self.group.len() + self.deliveries.memory_bytes());
    }
}

/// A filter is in the routes of both the gateway and the state machine.
pub fn of_feed(user: Charge, filter: &str) -> Charge {
    user.with(Pool::State, row_bytes(QUEUE_ROWS, 0) + row_bytes(ROUTE_ROWS, filter.len()))
        .with(Pool::Memory, FEED_BYTES + filter.len() + 2 * Routes::memory_bytes(filter))
}

pub fn of_retained(user: Charge, topic: &str, row: &[u8]) -> Charge {
    user.with(Pool::State, row_bytes(rows::RETAINED, topic.len() + row.len()))
        .with(Pool::Memory, RETAINED_BYTES + 2 * topic.len() + row.len())
}
