//! Bodies of a controller's responses to admin requests 1002 (elect master) and 1006 (sync state).
//!
//! The keys are those that RocketMQ's tools read.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::fastjson::JsonBody;

/// One member of a broker group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReplicaIdentity {
    /// Whether the member is alive.
    pub alive: bool,
    /// Where clients reach the member.
    pub broker_address: String,
    /// The member's Raft id. Ids start at one.
    pub broker_id: i64,
    /// Name of the group.
    pub broker_name: String,
}

/// The leader of a group, and which members are in sync.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ReplicasInfo {
    /// Members that have every committed entry.
    pub in_sync_replicas: Vec<ReplicaIdentity>,
    /// The leader's address; `None` while no leader answers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub master_address: Option<String>,
    /// The leader's Raft id.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub master_broker_id: Option<i64>,
    /// The leader's term.
    pub master_epoch: i64,
    /// The other members.
    pub not_in_sync_replicas: Vec<ReplicaIdentity>,
    /// Also the leader's term: the in-sync set is computed per request and has no version of its own.
    pub sync_state_set_epoch: i64,
}

/// Response to `CONTROLLER_GET_SYNC_STATE_DATA` (1006): broker groups by name.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BrokerReplicasInfo {
    /// The groups.
    pub replicas_info_table: BTreeMap<String, ReplicasInfo>,
}

impl JsonBody for BrokerReplicasInfo {
    const WHAT: &'static str = "members of groups";
}

/// The member addresses of a broker group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BrokerMemberGroup {
    /// Addresses by broker id. The leader has id zero.
    pub broker_addrs: BTreeMap<i64, String>,
    pub broker_name: String,
    pub cluster: String,
}

/// Response to `CONTROLLER_ELECT_MASTER` (1002): the group after the election. The addresses appear twice: in the field
/// that controllers write, and in the field that mqadmin 5.3.3 reads.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ElectMasterBody {
    /// Addresses by broker id. The leader has id zero.
    pub broker_addrs: BTreeMap<i64, String>,
    /// The same addresses, with the names of group and cluster.
    pub broker_member_group: BrokerMemberGroup,
    /// Raft ids of the members that are in sync.
    pub sync_state_set: Vec<i64>,
}

impl JsonBody for ElectMasterBody {
    const WHAT: &'static str = "group after an election";
}
