//! What AMQP's objects are charged to their users. `tests/gateway-costs` holds the estimates against the allocator.

use amq_protocol::types::{AMQPValue, FieldTable};
use prost::Message as _;
use raftmq_gateway::{Charge, Pool};
use raftmq_protocol::gateway::{QUEUE_ROWS, ROUTE_ROWS, Routes, row_bytes};

use crate::connection::Connection;
use crate::lane::Lane;
use crate::queue::Queue;
use crate::rows::{self, BindingRow, ExchangeRow};

// Each size includes the object's entries in indexes, whose B-tree nodes may be half empty.
const EXCHANGE_BYTES: usize = 850;
const QUEUE_BYTES: usize = 1_500;
const BINDING_BYTES: usize = 650;
/// With room for the name of the last queue.
const CHANNEL_BYTES: usize = 900;
const CONSUMER_BYTES: usize = 600;
/// The first node of a decoded field table.
const TABLE_BYTES: usize = 500;
const FIELD_BYTES: usize = 130;

impl Queue {
    pub fn update_charge(&mut self) {
        let encoded_bytes = self.row.encoded_len();
        self.charge.set(
            Pool::State,
            row_bytes(rows::QUEUES, encoded_bytes) + self.lanes.len() * row_bytes(QUEUE_ROWS, 0),
        );
        let lane_bytes: usize = self.lanes.iter().map(Lane::memory_bytes).sum();
        self.charge.set(Pool::Memory, QUEUE_BYTES + 2 * encoded_bytes + lane_bytes);
    }
}

impl Connection {
    pub fn update_charge(&mut self) {
        self.charge.set(Pool::Memory, self.channels.len() * CHANNEL_BYTES);
    }
}

pub fn of_consumer(user: Charge, tag: &str) -> Charge {
    user.with(Pool::Memory, CONSUMER_BYTES + 2 * tag.len())
}

pub fn of_exchange(user: Charge, row: &ExchangeRow) -> Charge {
    user.with(Pool::State, row_bytes(rows::EXCHANGES, row.encoded_len()))
        .with(Pool::Memory, EXCHANGE_BYTES + 2 * row.encoded_len())
}

/// A shared binding is also in the routes of the gateway and of the state machine.
pub fn of_binding(user: Charge, row: &BindingRow, table: Option<&FieldTable>) -> Charge {
    let shared = usize::from(row.is_shared());
    let index_bytes = table.map_or((1 + 2 * shared) * Routes::memory_bytes(&row.key), table_bytes);
    user.with(Pool::Bindings, 1)
        .with(
            Pool::State,
            row_bytes(rows::BINDINGS, row.encoded_len())
                + shared * row_bytes(ROUTE_ROWS, row.key.len()),
        )
        .with(Pool::Memory, BINDING_BYTES + 2 * row.encoded_len() + index_bytes)
}

/// The memory of a decoded table, without its texts.
fn table_bytes(table: &FieldTable) -> usize {
    TABLE_BYTES + table.inner().values().map(|it| FIELD_BYTES + nested_bytes(it)).sum::<usize>()
}

fn nested_bytes(value: &AMQPValue) -> usize {
    match value {
        AMQPValue::FieldTable(table) => table_bytes(table),
        AMQPValue::FieldArray(array) => {
            array.as_slice().iter().map(|it| FIELD_BYTES + nested_bytes(it)).sum()
        }
        _ => 0,
    }
}
