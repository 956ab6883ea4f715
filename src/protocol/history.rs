//! The fields by which brokers and name servers tell each other of histories. RocketMQ's programs ignore them.

/// In a registration, the sender's history. In a refusal, the history that is listed in its place.
pub(crate) const HISTORY: &str = "raftHistory";
/// In the answer to a registration: whether another member shows that the sender's group has been founded.
pub(crate) const GROUP_EXISTS: &str = "raftGroupExists";
/// In the answer to a stale registration: the highest term that the name server knows of the group.
pub(crate) const HIGHEST_TERM: &str = "raftHighestTerm";
/// In a registration: that highest term, once a majority has confirmed the sender as leader in spite of it.
pub(crate) const SET_BACK_FROM: &str = "raftSetBackFrom";
/// In the list of brokers: a JSON array with the name and address of each broker that runs with another history.
pub(crate) const FENCED_BROKERS: &str = "raftFencedBrokers";
