//! The answer to raftmq's own request `GET_REMAINS`: what would be lost with a broker group.

use serde::{Deserialize, Serialize};

use crate::fastjson::JsonBody;

/// The most entries of each list. The sums count all.
pub const LISTED_MAX: usize = 1_000;

/// See the module.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Remains {
    /// Whether the group is retired.
    pub retired: bool,
    /// For how long a retired group still takes sends of clients with an old route.
    pub takes_sends_for_ms: i64,
    /// Messages that consumer groups have not finished, in flight and in retry topics too.
    pub unconsumed: i64,
    /// The same by consumer group and topic.
    pub unconsumed_by: Vec<(String, String, i64)>,
    /// Messages in topics in which no consumer group has an offset, such as dead letters.
    pub unread: i64,
    /// The same by topic.
    pub unread_by: Vec<(String, i64)>,
    /// Messages that wait for a delay level or a delivery time.
    pub waiting: i64,
    /// Transactions without an outcome.
    pub open_transactions: i64,
    /// What stays although it is consumed: topics that outlive the log, logical queues, and the state of MQTT.
    pub kept: i64,
    /// The same, each with a description.
    pub kept_by: Vec<(String, i64)>,
}

impl JsonBody for Remains {
    const WHAT: &'static str = "list of what a group still holds";
}
