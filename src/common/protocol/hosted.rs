//! The name servers that the members of a group host. Each of them tells its brokers of the others.

use serde::{Deserialize, Serialize};

/// In the response to a registration or a heartbeat: [`HostedNameServers`] as JSON.
pub const HOSTED: &str = "raftHostedNameServers";

/// The name servers of a group whose members have changed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostedNameServers {
    /// The hosting group.
    pub broker_name: String,
    /// The version of its membership.
    pub members_version: u64,
    /// The name servers of its members.
    pub present: Vec<String>,
    /// The name servers of its removed members.
    pub former: Vec<String>,
}
