//! Definitions shared by mirrors and brokers: the pseudo-group that stores mirroring progress, and the table of all
//! groups' offsets.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::fastjson::JsonBody;

/// Prefix of the pseudo-groups for mirroring progress. Group names cannot contain a colon, so no client can commit
/// offsets under it.
const PROGRESS_PREFIX: &str = "mirror:";
/// The property that identifies a mirrored message's source.
pub const MIRRORED_FROM: &str = "MIRRORED_FROM";
/// Maximum number of mirrored messages per request.
pub const COPIES_MAX: usize = 1024;

/// Returns the pseudo-group whose offsets record how far the queues of `origin` have been mirrored.
pub fn progress_name(origin: &str) -> String {
    format!("{PROGRESS_PREFIX}{origin}")
}

/// Returns whether a group name is a mirror's progress pseudo-group.
pub fn is_progress(name: &str) -> bool {
    name.starts_with(PROGRESS_PREFIX)
}

/// The committed offsets of all consumer groups of a broker.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AllOffsets {
    /// Committed offsets, by `topic@group` and queue id.
    pub offset_table: BTreeMap<String, BTreeMap<i32, i64>>,
    /// Offset of the first unacked popped message, by `topic@group` and queue id. RocketMQ does not report this.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub first_in_flight: BTreeMap<String, BTreeMap<i32, i64>>,
    /// The topics whose messages are marked as inputs of exactly-once outputs.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub marked_topics: BTreeSet<String>,
    /// The subscriptions that have no offset yet, as `topic@group`. RocketMQ does not report this.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub subscribed: BTreeSet<String>,
}

impl JsonBody for AllOffsets {
    const WHAT: &'static str = "table of consumer offsets";
}
