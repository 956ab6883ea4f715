//! The fields for a group's one address, at which a load balancer leads to any member that is ready.

/// In a leader's registration: the address.
pub const ADDRESS: &str = "raftGroupAddress";
/// Beside it: the broker id under which routes list the leader itself. Absent if they list no member.
pub const LEADER_ID: &str = "raftLeaderId";
/// In a request for a route without aliases: its sender is an application, which may be unable to reach the members.
pub const FOR_APPLICATION: &str = "raftForApplication";
