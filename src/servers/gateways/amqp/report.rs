//! Lists the connections and queues for operators.

use raftmq_gateway::{Host, fan_out_use};
use raftmq_protocol::gateway::Gateway;
use raftmq_protocol::gateway::report::{self, Client, LISTED_MAX, Report};

use crate::Amqp;
use crate::connection::Connection;
use crate::queue::Queue;

pub fn of(amqp: &Amqp, host: &dyn Host) -> Report {
    let client = |connection: &Connection| Client {
        name: connection.name.clone(),
        user: connection.user.name.clone(),
        address: connection.user.address.to_string(),
        subscriptions: connection.channels.values().map(|channel| channel.consumers.len()).sum(),
        waiting: 0,
        in_flight: connection.channels.values().map(|channel| channel.unacked.len()).sum(),
    };
    let queue = |queue: &Queue| report::Queue {
        virtual_host: queue.row.virtual_host.clone(),
        name: queue.row.name.clone(),
        consumers: queue.consumers.len(),
        waiting: queue.waiting(host),
        in_flight: queue.in_flight(),
    };
    let is_open = |connection: &&Connection| !connection.virtual_host.is_empty();
    Report {
        protocol: Gateway::Amqp.name().to_owned(),
        client_count: amqp.connections.values().filter(is_open).count(),
        queue_count: amqp.queues.len(),
        clients: amqp.connections.values().filter(is_open).take(LISTED_MAX).map(client).collect(),
        queues: amqp.queues.values().take(LISTED_MAX).map(queue).collect(),
        pools: vec![fan_out_use(&amqp.crossing)],
        ..Report::default()
    }
}
