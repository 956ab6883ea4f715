//! Admin operations on the MQTT and AMQP state: the JSON request and response bodies of `UPDATE_GATEWAY`.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Gateway;

/// The longest body of the request.
pub const BODY_BYTES_MAX: usize = 256 << 10;

/// An admin operation. All operations are safe to retry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Operation {
    /// Drops the waiting messages and dead letters of a queue.
    PurgeQueue(QueueName),
    /// Deletes a queue, as a client would.
    DeleteQueue(QueueName),
    /// Ends the session and the connection of a client id.
    DeleteSession(String),
    /// Deletes the retained messages that match a filter.
    DeleteRetained(String),
    /// Declares exchanges, queues and bindings, in this order.
    Declare(Vec<Definition>),
}

/// A queue of AMQP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueName {
    /// The queue's virtual host.
    pub vhost: String,
    pub name: String,
}

/// An entry of RabbitMQ's `definitions.json`, under the name of its list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields are RabbitMQ's")]
pub enum Definition {
    #[serde(rename = "exchanges")]
    Exchange {
        vhost: String,
        name: String,
        #[serde(rename = "type")]
        kind: String,
        durable: bool,
        #[serde(default)]
        auto_delete: bool,
        #[serde(default)]
        internal: bool,
        #[serde(default)]
        arguments: Arguments,
    },
    #[serde(rename = "queues")]
    Queue {
        vhost: String,
        name: String,
        durable: bool,
        #[serde(default)]
        auto_delete: bool,
        #[serde(default)]
        arguments: Arguments,
    },
    #[serde(rename = "bindings")]
    Binding {
        vhost: String,
        source: String,
        destination: String,
        destination_type: String,
        #[serde(default)]
        routing_key: String,
        #[serde(default)]
        arguments: Arguments,
    },
}

/// Arguments by name.
pub type Arguments = BTreeMap<String, Argument>;

/// The value of an argument.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "an argument must be true, false, an integer or a text")]
#[allow(missing_docs, reason = "the types of JSON")]
pub enum Argument {
    Flag(bool),
    Integer(i64),
    Text(String),
}

/// The result of an admin operation.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Done {
    /// Number of messages or sessions removed, or of definitions now in effect.
    pub count: u64,
    /// The parts of the operation that failed, with reasons.
    pub problems: Vec<String>,
}

impl Done {
    /// Encodes the result as JSON.
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("numbers and texts always encode").into()
    }
}

impl Operation {
    /// Returns the gateway that executes the operation.
    pub fn gateway(&self) -> Gateway {
        match self {
            Operation::DeleteSession(_) | Operation::DeleteRetained(_) => Gateway::Mqtt,
            Operation::PurgeQueue(_) | Operation::DeleteQueue(_) | Operation::Declare(_) => {
                Gateway::Amqp
            }
        }
    }
}

impl fmt::Display for Definition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Definition::Exchange { vhost, name, .. } => write!(f, "exchange {name:?} in {vhost:?}"),
            Definition::Queue { vhost, name, .. } => write!(f, "queue {name:?} in {vhost:?}"),
            Definition::Binding { vhost, source, destination, .. } => {
                write!(f, "binding from {source:?} to {destination:?} in {vhost:?}")
            }
        }
    }
}
