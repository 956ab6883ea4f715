//! What operators have changed (9006, raftmq's own).

use serde::{Deserialize, Serialize};

use crate::fastjson::JsonBody;

/// A part of the record.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AuditLog {
    /// The number that the next change gets.
    pub next: u64,
    /// The changes, oldest first.
    pub records: Vec<ChangeRecord>,
}

impl JsonBody for AuditLog {
    const WHAT: &'static str = "record of changes";
}

/// One change.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ChangeRecord {
    /// Its number in the group.
    pub number: u64,
    /// When it was made, in milliseconds since 1970.
    pub timestamp: i64,
    /// The user; empty where nobody has to sign.
    pub user: String,
    /// The address from which the request came.
    pub address: String,
    /// The request, by its name in RocketMQ.
    pub request: String,
    /// What was changed.
    pub resource: String,
    /// What it was; empty if it did not exist.
    pub before: String,
    /// What it became; empty if it was removed.
    pub after: String,
}
