//! The fields by which members, name servers and clients tell each other whom they hear.

use std::time::Duration;

/// In a registration: the number of name servers that the member has. Such a member sends heartbeats.
pub const NAME_SERVERS: &str = "raftNameServers";
/// In the answer to a registration: this name server takes heartbeats. RocketMQ 4 would not answer them.
pub const TAKES_HEARTBEATS: &str = "raftTakesHeartbeats";
/// In the answer to a heartbeat: the name server does not know the member, which has to register again.
pub const IS_UNKNOWN: &str = "raftUnknown";
/// In the answer to `RAFT_STATUS`: the number of name servers that the member reaches.
pub const NAME_SERVERS_REACHED: &str = "nameServersReached";
/// In the answer with a route: the name server is cut off, so another one may know better.
pub const IS_CUT_OFF: &str = "raftCutOff";

/// The pause between a member's heartbeats to a name server.
pub const HEARTBEAT_PERIOD: Duration = Duration::from_secs(1);
