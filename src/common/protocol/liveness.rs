//! Header fields with which members, name servers and clients exchange heartbeat and reachability information.

use std::time::Duration;

/// In a registration: the number of name servers that the member uses. Its presence means that the member sends
/// heartbeats.
pub const NAME_SERVERS: &str = "raftNameServers";
/// In a registration response: this name server supports heartbeats. RocketMQ 4 would not respond to them.
pub const TAKES_HEARTBEATS: &str = "raftTakesHeartbeats";
/// In a heartbeat response: the name server does not know the member, which must register again.
pub const IS_UNKNOWN: &str = "raftUnknown";
/// In the response to `RAFT_STATUS`: the number of name servers that the member can reach.
pub const NAME_SERVERS_REACHED: &str = "nameServersReached";
/// In a route response: the name server is partitioned from the leaders, so another name server may have a fresher
/// route.
pub const IS_CUT_OFF: &str = "raftCutOff";

/// The interval between a member's heartbeats to a name server.
pub const HEARTBEAT_PERIOD: Duration = Duration::from_secs(1);
