//! The table `GATEWAY_TABLE`: the clients and queues of MQTT and AMQP, as a group's leader knows them.

use serde::{Deserialize, Serialize};

/// The name under which the table is asked for.
pub const TABLE: &str = "GATEWAY_TABLE";
/// The most clients, and the most queues, that are listed for one protocol.
pub const LISTED_MAX: usize = 10_000;

/// One protocol. The table is a list of these.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Report {
    /// `mqtt` or `amqp`.
    pub protocol: String,
    /// Open connections.
    pub connections: usize,
    /// All clients, with the sessions of those that are away.
    pub client_count: usize,
    /// All queues.
    pub queue_count: usize,
    /// Messages that retention removed before their delivery, since this member began to lead.
    pub removed: u64,
    /// The first [`LISTED_MAX`] clients.
    pub clients: Vec<Client>,
    /// The first [`LISTED_MAX`] queues.
    pub queues: Vec<Queue>,
}

/// A session of MQTT, or a connection of AMQP.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Client {
    /// The client id, or the name of the connection.
    pub name: String,
    /// Empty where clients need no account.
    pub user: String,
    /// Empty while the client is away.
    pub address: String,
    /// Subscriptions or consumers.
    pub subscriptions: usize,
    /// Messages that wait for this client alone.
    pub waiting: u64,
    /// Messages that it has not acknowledged.
    pub in_flight: usize,
}

/// A queue of AMQP, or a shared subscription of MQTT.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Queue {
    /// Empty for MQTT.
    pub virtual_host: String,
    /// Its name.
    pub name: String,
    /// Its consumers.
    pub consumers: usize,
    /// Messages that wait for a consumer.
    pub waiting: u64,
    /// Messages that consumers have not acknowledged.
    pub in_flight: usize,
}
