//! Header fields for a broker group's load balancer address, which forwards to any ready member.

/// In a leader's registration: the load balancer's address.
pub const ADDRESS: &str = "raftGroupAddress";
/// In a leader's registration: the broker id under which routes list the leader's direct address. Absent if routes list
/// only the load balancer.
pub const LEADER_ID: &str = "raftLeaderId";
/// In a route request without aliases: the sender is an application, which may be unable to reach the members directly.
pub const FOR_APPLICATION: &str = "raftForApplication";
