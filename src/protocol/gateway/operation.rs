//! What operators change in the state of MQTT and AMQP: the body of `UPDATE_GATEWAY` and of its answer, as JSON.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::Gateway;

/// The longest body of the request.
pub const BODY_BYTES_MAX: usize = 256 << 10;

/// One change. Each may be repeated.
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
    /// Its virtual host.
    pub vhost: String,
    /// Its name.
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

/// What an operation has done.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Done {
    /// The messages or sessions that it has removed, or the definitions that hold now.
    pub count: u64,
    /// What it has not done, and why.
    pub problems: Vec<String>,
}

impl Done {
    /// Its JSON.
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("numbers and texts always encode").into()
    }
}

impl Operation {
    /// The gateway that carries it out.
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
