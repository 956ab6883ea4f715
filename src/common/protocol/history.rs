//! Header fields with which brokers and name servers exchange history ids (a Raft group's cluster id). Apache RocketMQ
//! ignores them.

/// In a registration: the sender's history id. In a rejection: the conflicting history that is already registered.
pub const HISTORY: &str = "raftHistory";
/// In a registration response: whether another member's registration proves that the sender's group is already
/// bootstrapped.
pub const GROUP_EXISTS: &str = "raftGroupExists";
/// In a registration: the names of the group's voters and standbys, separated by commas. In its response: those that
/// the name server knows, which may be none. The response lacks the field if the group has never registered there.
pub const MEMBERS: &str = "raftMembers";
/// In a registration: the version of [`MEMBERS`].
pub const MEMBERS_VERSION: &str = "raftMembersVersion";
/// In a registration response: how many more milliseconds a freshly started name server waits for running brokers to
/// re-register. Until then it may not know that a group exists.
pub const UNSURE_MS: &str = "raftUnsureMs";
/// In the response to a stale registration: the group's highest term known to the name server.
pub const HIGHEST_TERM: &str = "raftHighestTerm";
/// In a registration: echoes the name server's highest term, once a quorum has confirmed the sender as leader despite
/// that term. Shows that the group was rolled back.
pub const SET_BACK_FROM: &str = "raftSetBackFrom";
/// In the cluster info response: a JSON array with the name and address of each broker fenced for having a different
/// history id.
pub const FENCED_BROKERS: &str = "raftFencedBrokers";

/// Beside a name server's [`HISTORY`]: no member of that history is registered, so it is only remembered.
pub const IS_REMEMBERED: &str = "raftHistoryRemembered";

/// In a cluster info request: the broker name whose [`HISTORY`] and [`ANNOUNCED_HISTORY`] the response should have.
pub const HISTORIES_OF: &str = "raftHistoriesOf";

/// A successor that `raftmq recover` or `raftmq restore` has begun, and that has not registered yet.
pub const ANNOUNCED_HISTORY: &str = "raftAnnouncedHistory";
