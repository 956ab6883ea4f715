//! The queues that a broker assigns to a consumer (400), and whether it pulls or pops them (401).

use serde::{Deserialize, Serialize};

use crate::fastjson::JsonBody;
use crate::lenient;
use crate::queue::MessageQueue;

/// A consumer's question for its queues of a topic.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct QueryAssignmentBody {
    /// The consumer.
    #[serde(deserialize_with = "lenient::null_default")]
    pub client_id: String,
    /// Its group.
    #[serde(deserialize_with = "lenient::null_default")]
    pub consumer_group: String,
    /// `CLUSTERING` or `BROADCASTING`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub message_model: String,
    /// The name of the consumer's strategy, such as `AVG`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub strategy_name: String,
    /// The topic.
    #[serde(deserialize_with = "lenient::null_default")]
    pub topic: String,
}

impl JsonBody for QueryAssignmentBody {
    const WHAT: &'static str = "question for a consumer's queues";
}

/// One of the consumer's queues.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AssignedQueue {
    /// The queue; the number -1 stands for all of that broker.
    pub message_queue: MessageQueue,
    /// `PULL` or `POP`.
    pub mode: String,
}

/// The answer.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AssignmentBody {
    /// The queues. Without a list the consumer keeps those that it has.
    pub message_queue_assignments: Option<Vec<AssignedQueue>>,
}

impl JsonBody for AssignmentBody {
    const WHAT: &'static str = "list of a consumer's queues";
}

/// An operator's wish how a group gets the messages of a topic.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RequestModeBody {
    /// The group.
    #[serde(deserialize_with = "lenient::null_default")]
    pub consumer_group: String,
    /// `PULL` or `POP`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub mode: String,
    /// With how many other consumers one shares its queues when it pops; zero or less means with all.
    #[serde(deserialize_with = "lenient::null_default")]
    pub pop_share_queue_num: i32,
    /// The topic.
    #[serde(deserialize_with = "lenient::null_default")]
    pub topic: String,
}

impl JsonBody for RequestModeBody {
    const WHAT: &'static str = "way of getting messages";
}
