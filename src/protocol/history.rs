//! The fields by which brokers and name servers tell each other of histories. RocketMQ's programs ignore them.

/// In a registration, the sender's history. In a refusal, the history that is listed in its place.
pub const HISTORY: &str = "raftHistory";
/// In the answer to a registration: whether another member shows that the sender's group has been founded.
pub const GROUP_EXISTS: &str = "raftGroupExists";
/// In the answer to a registration: for how many milliseconds a name server that has just started still expects
/// running brokers to register again. Until then it may not know that a group exists.
pub const UNSURE_MS: &str = "raftUnsureMs";
/// In the answer to a stale registration: the highest term that the name server knows of the group.
pub const HIGHEST_TERM: &str = "raftHighestTerm";
/// In a registration: that highest term, once a majority has confirmed the sender as leader in spite of it.
pub const SET_BACK_FROM: &str = "raftSetBackFrom";
/// In the list of brokers: a JSON array with the name and address of each broker that runs with another history.
pub const FENCED_BROKERS: &str = "raftFencedBrokers";
