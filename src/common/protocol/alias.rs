//! Aliases: two extra write-only broker names in a route, which point to followers of the topic's only broker group.
//!
//! A stock producer retries a send only on a different broker name. Aliases give it a retry target while the leader is
//! down.

use crate::topic::TopicConfig;
use crate::topic_policy::{TopicPolicy, TopicType};

/// Field of a leader's registration: comma-separated client addresses of the followers eligible for an alias.
pub const ADDRESSES: &str = "raftAliases";
/// Request field. In a route request: omit aliases. In a message query: the sender's route has no aliases.
pub const WITHOUT: &str = "raftWithoutAliases";

/// Returns a group's alias names, one per retry of a stock producer. The names are not tied to a member, because
/// applications keep them in their send results.
pub fn names(broker_name: &str) -> [String; 2] {
    [2, 3].map(|number| format!("{broker_name}@{number}"))
}

/// Returns whether a topic may have aliases. Clients retry neither ordered sends nor transaction commits, so aliases
/// would make those fail when a follower dies, too.
pub fn suits(topic: &TopicConfig) -> bool {
    !topic.order
        && !matches!(TopicPolicy::of(topic).message_type, TopicType::Fifo | TopicType::Transaction)
}
