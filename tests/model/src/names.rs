//! The names under which a sequence's topics, groups and messages exist in the cluster.
//!
//! Invariant: sequences with different prefixes share no name.

use crate::call::{Group, Message, Topic};

#[derive(Debug, Clone)]
pub struct Names {
    pub prefix: String,
}

impl Names {
    pub fn topic(&self, topic: Topic) -> String {
        match topic {
            Topic::T => format!("{}t", self.prefix),
            Topic::XT => format!("x_{}t", self.prefix),
        }
    }

    pub fn group(&self, group: Group) -> String {
        format!("{}{group}", self.prefix)
    }

    /// Returns the name of a group's retry topic or, with `is_dead`, its dead letter topic.
    pub fn side_topic(&self, group: Group, is_dead: bool) -> String {
        format!("%{}%{}", if is_dead { "DLQ" } else { "RETRY" }, self.group(group))
    }

    /// Returns whether `name` is the POP retry topic of this group and topic.
    pub fn is_pop_retry_topic(&self, name: &str, group: Group, topic: Topic) -> bool {
        let rest = name.strip_prefix(&self.side_topic(group, false));
        rest.and_then(|rest| rest.strip_prefix(['_', '+'])) == Some(&self.topic(topic))
    }

    /// A message's body, which is also its key.
    pub fn body(&self, message: Message) -> String {
        format!("{}{message}", self.prefix)
    }

    pub fn message_of(&self, body: &str) -> Option<Message> {
        body.strip_prefix(&self.prefix)?.strip_prefix('m')?.parse().ok().map(Message)
    }

    pub fn unique_key(&self, message: Message) -> String {
        format!("{:016X}{:016X}", self.hash(), message.0)
    }

    /// FNV-1a of the prefix.
    pub fn hash(&self) -> u64 {
        let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        self.prefix.bytes().fold(0xcbf2_9ce4_8422_2325, step)
    }
}
