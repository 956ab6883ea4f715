//! Response to the raftmq-specific request `GET_REMAINS`: the data that would be lost if a broker group were removed.

use serde::{Deserialize, Serialize};

use crate::fastjson::JsonBody;

/// Maximum number of entries per list. The totals include the unlisted entries.
pub const LISTED_MAX: usize = 1_000;

/// The backlog and long-lived data that a broker group still holds.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Remains {
    /// Whether the group is retired.
    pub retired: bool,
    /// How much longer a retired group accepts sends from clients with a stale route.
    pub takes_sends_for_ms: i64,
    /// Number of unconsumed messages, including unacked ones and those in retry topics.
    pub unconsumed: i64,
    /// Unconsumed messages by consumer group and topic.
    pub unconsumed_by: Vec<(String, String, i64)>,
    /// Messages in topics in which no consumer group has an offset, such as dead letters.
    pub unread: i64,
    /// Unread messages by topic.
    pub unread_by: Vec<(String, i64)>,
    /// Messages that wait for a delay level or a delivery time.
    pub waiting: i64,
    /// Transactions without an outcome.
    pub open_transactions: i64,
    /// Data that is retained even after consumption: topics that outlive the log, logical queues, and MQTT state.
    pub kept: i64,
    /// Breakdown of the retained data: description and count.
    pub kept_by: Vec<(String, i64)>,
}

impl JsonBody for Remains {
    const WHAT: &'static str = "list of what a group still holds";
}
