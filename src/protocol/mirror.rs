//! What mirrors and brokers both know: the name under which progress is kept, and the table of all groups' offsets.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::fastjson::JsonBody;

/// No consumer group has a colon in its name, so no client can commit under such a name.
const PROGRESS_PREFIX: &str = "mirror:";
/// The property by which a copy names its origin.
pub const MIRRORED_FROM: &str = "MIRRORED_FROM";
/// The most messages in one request that stores copies.
pub const COPIES_MAX: usize = 1024;

/// The name under which a broker keeps, among the offsets of groups, how far the queues of `origin` are copied.
pub fn progress_name(origin: &str) -> String {
    format!("{PROGRESS_PREFIX}{origin}")
}

/// Whether offsets under this name are those of a mirror.
pub fn is_progress(name: &str) -> bool {
    name.starts_with(PROGRESS_PREFIX)
}

/// The committed offsets of all consumer groups of a broker.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AllOffsets {
    /// By `topic@group` and queue id.
    pub offset_table: BTreeMap<String, BTreeMap<i32, i64>>,
    /// Likewise, the first popped message that is not acknowledged. RocketMQ does not tell it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub first_in_flight: BTreeMap<String, BTreeMap<i32, i64>>,
    /// The topics whose messages are marked as inputs of exactly-once outputs.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub marked_topics: BTreeSet<String>,
}

impl JsonBody for AllOffsets {
    const WHAT: &'static str = "table of consumer offsets";
}
