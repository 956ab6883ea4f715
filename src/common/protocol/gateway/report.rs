//! The table `GATEWAY_TABLE`: the clients and queues of MQTT and AMQP, as a group's leader knows them.

use serde::{Deserialize, Serialize};

/// The most clients, and the most queues, that are listed for one protocol.
pub const LISTED_MAX: usize = 10_000;
/// A queue delivers no new message while this many are unacked or wait to be dead-lettered.
pub const UNACKED_MAX: usize = 1 << 16;

/// The status of one protocol. The table has one report per protocol.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Report {
    /// `mqtt` or `amqp`.
    pub protocol: String,
    /// Open connections.
    pub connections: usize,
    /// Total number of clients, including offline sessions.
    pub client_count: usize,
    /// Total number of queues.
    pub queue_count: usize,
    /// Messages that retention removed before their delivery, since this member began to lead.
    pub removed: u64,
    /// The first [`LISTED_MAX`] clients.
    pub clients: Vec<Client>,
    /// The first [`LISTED_MAX`] queues.
    pub queues: Vec<Queue>,
    /// The resources that all users share.
    pub pools: Vec<PoolUse>,
}

/// How much of a shared resource is used.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct PoolUse {
    pub name: String,
    pub used: usize,
    /// Beyond this, only the reserve for users with a small part is left.
    pub limit: usize,
    /// The users who hold most, in descending order.
    pub users: Vec<UserUse>,
}

/// One user's part of a shared resource.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UserUse {
    /// Empty without accounts, and for what has no recorded user.
    pub user: String,
    pub used: usize,
    /// How much the user may hold while the others keep what they have.
    pub share: usize,
}

/// A session of MQTT, or a connection of AMQP.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Client {
    /// The client id, or the name of the connection.
    pub name: String,
    /// The user name; empty if authentication is disabled.
    pub user: String,
    /// The client's address; empty while it is offline.
    pub address: String,
    /// Number of subscriptions (MQTT) or consumers (AMQP).
    pub subscriptions: usize,
    /// Number of messages queued for this client only.
    pub waiting: u64,
    /// Number of messages that the client has not acked.
    pub in_flight: usize,
}

/// A queue of AMQP, or a shared subscription of MQTT.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Queue {
    /// The AMQP virtual host; empty for MQTT.
    pub virtual_host: String,
    pub name: String,
    /// Number of consumers.
    pub consumers: usize,
    /// Messages that wait for a consumer.
    pub waiting: u64,
    /// Messages that consumers have not acknowledged.
    pub in_flight: usize,
}
