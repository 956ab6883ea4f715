//! Header fields for a broker group's address, which its leader or a load balancer holds.

/// In a leader's registration and in the response to `RAFT_STATUS`: the group's address.
pub const ADDRESS: &str = "raftGroupAddress";
/// In a leader's registration: the broker id under which routes list the leader's direct address. Absent if routes list
/// only the load balancer.
pub const LEADER_ID: &str = "raftLeaderId";
/// In a route request without aliases: the sender is an application, which may be unable to reach the members directly.
pub const FOR_APPLICATION: &str = "raftForApplication";
