//! Aliases: two write-only broker names in a route, which lead to followers of a topic's only group.
//!
//! A stock producer repeats a send only at another broker name. With aliases it has one while the leader is dead.

use crate::topic::TopicConfig;

/// In a leader's registration: the client addresses of the followers that may get an alias, with commas between.
pub const ADDRESSES: &str = "raftAliases";
/// In a request for a route: the answer has no aliases. In a lookup: its sender has such a route.
pub const WITHOUT: &str = "raftWithoutAliases";

/// A group's aliases, one for each repetition of a stock producer. They belong to no member, because applications keep
/// the names in the results of their sends.
pub fn names(broker_name: &str) -> [String; 2] {
    [2, 3].map(|number| format!("{broker_name}@{number}"))
}

/// Whether a topic may have aliases. Clients repeat neither ordered sends nor commits, so with aliases these would also
/// fail when a follower dies.
pub fn suits(topic: &TopicConfig) -> bool {
    let kind = topic.attributes.get(crate::topic::MESSAGE_TYPE).map_or("", String::as_str);
    !topic.order && !["FIFO", "TRANSACTION"].iter().any(|it| kind.eq_ignore_ascii_case(it))
}
