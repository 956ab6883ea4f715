//! Subscriptions to lite topics (200071).

use serde::{Deserialize, Serialize};

use crate::fastjson::JsonBody;
use crate::lenient::{self, wire_enum};

wire_enum! {
    /// How a client's subscriptions change.
    pub enum LiteSubscriptionAction {
        /// The named lite topics are added.
        PartialAdd = 0 "PARTIAL_ADD",
        /// The named lite topics are removed.
        PartialRemove = 1 "PARTIAL_REMOVE",
        /// Replaces the client's subscriptions with the named lite topics. Clients resend this regularly.
        CompleteAdd = 2 "COMPLETE_ADD",
        /// The client has shut down; all its subscriptions are removed.
        CompleteRemove = 3 "COMPLETE_REMOVE",
    }
    default PartialAdd
}

wire_enum! {
    /// The meaning of a [`LiteOffset`]'s value.
    pub enum LiteOffsetKind {
        /// One of the constants of [`LiteOffset`].
        Policy = 0 "POLICY",
        Offset = 1 "OFFSET",
        /// A number of messages to rewind from the group's current offset.
        TailN = 2 "TAIL_N",
        /// Milliseconds since the Unix epoch.
        Timestamp = 3 "TIMESTAMP",
    }
    default Policy
}

/// Where the group starts consuming the lite topics that a client adds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LiteOffset {
    /// What the value means.
    #[serde(rename = "type")]
    pub kind: LiteOffsetKind,
    #[serde(deserialize_with = "lenient::integer")]
    pub value: i64,
}

impl LiteOffset {
    /// Policy: keep the group's current offset.
    pub const LAST: i64 = 0;
    /// Policy: start at the first message.
    pub const MIN: i64 = 1;
    /// Policy: start after the last message.
    pub const MAX: i64 = 2;
}

/// A change of one client's subscriptions.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LiteSubscription {
    /// What changes.
    pub action: LiteSubscriptionAction,
    #[serde(deserialize_with = "lenient::null_default")]
    pub client_id: String,
    /// The consumer group.
    #[serde(deserialize_with = "lenient::null_default")]
    pub group: String,
    /// The parent topic.
    #[serde(deserialize_with = "lenient::null_default")]
    pub topic: String,
    /// The names of lite topics.
    #[serde(deserialize_with = "lenient::null_default")]
    pub lite_topic_set: Vec<String>,
    /// The group's start position in these lite topics, if the client specifies one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offset_option: Option<LiteOffset>,
}

/// The request's body.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LiteSubscriptionBody {
    /// The changes.
    #[serde(deserialize_with = "lenient::null_default")]
    pub subscription_set: Vec<LiteSubscription>,
}

impl JsonBody for LiteSubscriptionBody {
    const WHAT: &'static str = "change of subscriptions to lite topics";
}
