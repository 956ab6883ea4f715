//! The version of a table of which another process keeps a copy.
//!
//! Invariant: two tables with equal versions are equal. The counter counts changes. The timestamp
//! distinguishes tables whose counters both started at zero.

use serde::{Deserialize, Serialize};

use super::fastjson::JsonBody;
use super::lenient;

/// Version of a topic or group table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DataVersion {
    /// Number of changes.
    #[serde(deserialize_with = "lenient::integer")]
    pub counter: i64,
    /// Version of the writer's role. The name server prefers the larger one.
    #[serde(deserialize_with = "lenient::integer")]
    pub state_version: i64,
    /// Time of the last change, in milliseconds.
    #[serde(deserialize_with = "lenient::integer")]
    pub timestamp: i64,
}

impl JsonBody for DataVersion {
    const WHAT: &'static str = "data version";
}
