//! Response to the raftmq-specific request `RAFT_STATUS`: a member's view of its group.
//!
//! The answer describes the member that sends it. The request is never forwarded.

use serde::{Deserialize, Serialize};

use crate::fastjson::JsonBody;

/// A member's view of its Raft group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RaftStatus {
    /// Broker name of the group.
    pub broker_name: String,
    /// Raft id of the member that answers.
    pub member: u64,
    /// `leader`, `follower`, `candidate` or `recovering` (the member's disk was lost).
    pub role: String,
    /// The member's term.
    pub term: u64,
    /// Raft id of the leader, if the member knows one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<u64>,
    /// Whether the member leads and has applied the first entry of its term.
    pub serving: bool,
    /// Last index known to be committed.
    pub commit: u64,
    /// Last index applied.
    pub applied: u64,
    /// First index kept.
    pub first_index: u64,
    /// Last index in the log.
    pub last_index: u64,
    /// Position of the first byte kept.
    pub first_position: u64,
    /// Log position just past the last byte.
    pub last_position: u64,
    /// The member's clock at the time of the response; zero if its version does not report it.
    pub timestamp_ms: i64,
    /// How far the member's clock is ahead of the majority's; negative if behind. Zero if its version does not report
    /// it.
    pub clock_ahead_ms: i64,
    /// The group's feature level, as far as the member has applied the log.
    pub feature_level: u32,
    /// The highest feature level that the member's binary supports; zero if its version does not report it.
    pub known_feature_level: u32,
    /// The other members, as the answering one knows them. Only the leader knows their progress.
    pub peers: Vec<RaftPeer>,
}

/// Another member of the group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct RaftPeer {
    /// Raft id.
    pub member: u64,
    /// Last index known to be in the member's log.
    pub matched: u64,
    /// `Probe`, `Replicate` or `Snapshot`.
    pub state: String,
    /// Whether the responding member is connected to this peer.
    pub connected: bool,
    /// The address at which clients reach the member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_addr: Option<String>,
    /// The highest feature level that the peer's binary supports, from the last handshake.
    pub known_feature_level: u32,
}

impl JsonBody for RaftStatus {
    const WHAT: &'static str = "raft status";
}
