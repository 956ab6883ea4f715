//! Bodies for broker-side queue assignment (request 400) and for choosing pull or POP mode (request 401).

use serde::{Deserialize, Serialize};

use crate::fastjson::JsonBody;
use crate::lenient;
use crate::queue::MessageQueue;

/// A consumer's request for its queue assignment in a topic.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct QueryAssignmentBody {
    /// The consumer.
    #[serde(deserialize_with = "lenient::null_default")]
    pub client_id: String,
    #[serde(deserialize_with = "lenient::null_default")]
    pub consumer_group: String,
    /// `CLUSTERING` or `BROADCASTING`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub message_model: String,
    /// The name of the consumer's strategy, such as `AVG`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub strategy_name: String,
    #[serde(deserialize_with = "lenient::null_default")]
    pub topic: String,
}

impl JsonBody for QueryAssignmentBody {
    const WHAT: &'static str = "queue assignment request";
}

/// One of the consumer's queues.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AssignedQueue {
    /// The queue. Queue id -1 means all queues of that broker.
    pub message_queue: MessageQueue,
    /// `PULL` or `POP`.
    pub mode: String,
}

/// Response to a queue assignment request.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AssignmentBody {
    /// The assigned queues. With `None`, the consumer keeps its current assignment.
    pub message_queue_assignments: Option<Vec<AssignedQueue>>,
}

impl JsonBody for AssignmentBody {
    const WHAT: &'static str = "list of a consumer's queues";
}

/// Admin request that sets a group's consume mode (pull or POP) for a topic.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RequestModeBody {
    #[serde(deserialize_with = "lenient::null_default")]
    pub consumer_group: String,
    /// `PULL` or `POP`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub mode: String,
    /// In POP mode, the number of other consumers with which a consumer shares its queues. Zero or less means all.
    #[serde(deserialize_with = "lenient::null_default")]
    pub pop_share_queue_num: i32,
    #[serde(deserialize_with = "lenient::null_default")]
    pub topic: String,
}

impl JsonBody for RequestModeBody {
    const WHAT: &'static str = "consume mode request";
}
