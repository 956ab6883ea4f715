//! Admin bodies for replication status and queue index entries: responses to requests 321, 907 and 1007, and the body
//! of request 401.
//!
//! The keys are those that RocketMQ's tools read.

use serde::{Deserialize, Serialize};

use crate::fastjson::JsonBody;
use crate::lenient;

/// One index entry of a consume queue.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ConsumeQueueData {
    /// Whether the message passes the group's filter.
    pub eval: bool,
    /// Position of the message in the log.
    pub physic_offset: i64,
    /// Length of the message in bytes.
    pub physic_size: i32,
    /// Hash of the message's tags.
    pub tags_code: i64,
}

/// Response to `QUERY_CONSUME_QUEUE` (321): a range of a consume queue.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct QueryConsumeQueueBody {
    /// Description of the group's filter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filter_data: Option<String>,
    /// Offset of the next message.
    pub max_queue_index: i64,
    /// Offset of the first message that is still stored.
    pub min_queue_index: i64,
    /// The index entries.
    pub queue_data: Vec<ConsumeQueueData>,
}

impl JsonBody for QueryConsumeQueueBody {
    const WHAT: &'static str = "consume queue range";
}

/// The progress of one follower.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HaConnectionInfo {
    /// The follower's address.
    pub addr: String,
    /// Bytes of the log that the follower lacks.
    pub diff: i64,
    /// Whether the follower is in sync.
    pub in_sync: bool,
    /// Position up to which the follower has the log.
    pub slave_ack_offset: i64,
    /// Position from which the leader sends the log.
    pub transfer_from_where: i64,
    /// Not measured; always zero.
    pub transferred_byte_in_second: i64,
}

/// The progress of the answering follower.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HaClientInfo {
    /// Whether the follower is connected to the leader.
    pub activated: bool,
    /// Not measured; always zero.
    pub last_read_timestamp: i64,
    /// Not measured; always zero.
    pub last_write_timestamp: i64,
    /// The leader's address.
    pub master_addr: String,
    /// Position up to which the follower knows the log to be committed.
    pub master_flush_offset: i64,
    /// Position up to which the follower has the log.
    pub max_offset: i64,
    /// Not measured; always zero.
    pub transferred_byte_in_second: i64,
}

/// Response to `GET_BROKER_HA_STATUS` (907): the replication status as seen by the responding leader or follower.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HaRuntimeInfo {
    /// A follower's view.
    pub ha_client_runtime_info: HaClientInfo,
    /// A leader's view.
    pub ha_connection_info: Vec<HaConnectionInfo>,
    /// Number of followers that are in sync.
    pub in_sync_slave_nums: i32,
    /// Whether the answering member leads.
    pub master: bool,
    /// Position of the end of the member's log.
    pub master_commit_log_max_offset: i64,
}

impl JsonBody for HaRuntimeInfo {
    const WHAT: &'static str = "state of replication";
}

/// The part of the log that was written in one term.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EpochEntry {
    /// Log position just past the term's last entry.
    pub end_offset: i64,
    /// The term.
    pub epoch: i64,
    /// Position of the term's first entry.
    pub start_offset: i64,
}

/// Response to `GET_BROKER_EPOCH_CACHE` (1007): the Raft terms in the log.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct EpochEntryCache {
    /// The member's broker id: 0 for the leader.
    pub broker_id: i64,
    /// The group.
    pub broker_name: String,
    pub cluster_name: String,
    /// The terms, oldest first.
    pub epoch_list: Vec<EpochEntry>,
    /// Position of the end of the log.
    pub max_offset: i64,
}

impl JsonBody for EpochEntryCache {
    const WHAT: &'static str = "list of terms";
}

/// Body of `SET_MESSAGE_REQUEST_MODE` (401).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MessageRequestModeBody {
    #[serde(deserialize_with = "lenient::null_default")]
    pub consumer_group: String,
    /// `PULL` or `POP`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub mode: String,
    #[serde(deserialize_with = "lenient::null_default")]
    pub topic: String,
}

impl JsonBody for MessageRequestModeBody {
    const WHAT: &'static str = "consume mode request";
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn ha_info_and_request_mode_bodies_use_the_admin_tools_json_keys() {
        let info = HaRuntimeInfo {
            ha_connection_info: vec![HaConnectionInfo::default()],
            ..HaRuntimeInfo::default()
        };
        let text = String::from_utf8(info.encode().to_vec()).unwrap();
        for key in [
            r#""master":false"#,
            r#""masterCommitLogMaxOffset":0"#,
            r#""inSyncSlaveNums":0"#,
            r#""slaveAckOffset":0"#,
            r#""transferredByteInSecond":0"#,
            r#""haClientRuntimeInfo":{"activated":false"#,
        ] {
            assert!(text.contains(key), "{key} in {text}");
        }
        let body = br#"{"consumerGroup":"g","mode":"POP","popShareQueueNum":0,"topic":null}"#;
        let read = MessageRequestModeBody::decode(body).unwrap();
        assert_eq!((read.mode.as_str(), read.topic.as_str()), ("POP", ""));
    }
}
