//! The broker groups that a name server remembers, and of which no member is registered. Apache RocketMQ ignores the
//! field.

use serde::{Deserialize, Serialize};

/// In a cluster info request: also report the absent groups. In the response: those groups as a JSON array. The
/// response of a name server that remembers no groups lacks the field.
pub const ABSENT_GROUPS: &str = "raftAbsentGroups";

/// A known broker group without a registered member.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct AbsentGroup {
    pub broker_name: String,
    pub cluster: String,
    /// Whether it was retired, or had lost its write permission, when it was last in the routes.
    pub is_closed: bool,
    /// Whether its last member unregistered, as it does at SIGTERM.
    pub has_stopped: bool,
}

impl AbsentGroup {
    /// Returns whether an operator has taken the group out of its cluster, so that nothing waits for it.
    pub fn is_decommissioned(&self) -> bool {
        self.is_closed && self.has_stopped
    }
}
