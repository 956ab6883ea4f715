//! Deduplication: a topic with the attribute `dedup=true` stores a message once, however often it is sent.
//!
//! Every client gives a message a unique key (`UNIQ_KEY`) and keeps it for its own retries. So a second message with
//! the same key is a copy. The leader does not write a copy into the log. It answers with the places of the first
//! message, after that one is committed.
//!
//! Every member keeps the keys of the last messages in memory ([`window`]). It takes them from the entries that it
//! applies, and at a start from the records that the log still has ([`mod@recall`]). So the next leader knows them,
//! and no command, checkpoint or snapshot contains them.
//!
//! Invariant: the leader decides when it proposes, with all its entries in flight. A copy is answered only with places
//! of applied messages.

mod collect;
mod copies;
pub(crate) mod key;
mod recall;
mod shared;
mod window;

use std::collections::BTreeMap;

pub(super) use self::collect::KeyCollector;
pub use self::key::MessageKey;
pub(super) use self::recall::recall;
pub(super) use self::shared::Dedup;
pub(super) use self::window::KeyWindow;
pub use self::window::{DedupFigures, DedupLimits};

use raftmq_protocol::names;
use raftmq_protocol::topic::TopicConfig;

/// The attribute of a topic that stores each message once.
pub const DEDUP_ATTRIBUTE: &str = "dedup";

/// The topics in which messages wait for their own topic.
pub(crate) const WAITING_TOPICS: [&str; 3] =
    [names::SCHEDULE_TOPIC, names::TRANSACTION_HALF_TOPIC, names::TIMER_TOPIC];

/// Whether a topic stores each message once. Retried messages keep their unique key, so retry topics and dead letter
/// topics never do.
pub fn deduplicates(topic: &str, config: &TopicConfig) -> bool {
    is_wanted(&config.attributes) && may_deduplicate(topic)
}

/// Whether a topic may have the attribute.
pub fn may_deduplicate(topic: &str) -> bool {
    !names::is_retry_topic(topic) && !names::is_dead_letter_topic(topic)
}

fn is_wanted(attributes: &BTreeMap<String, String>) -> bool {
    attributes.get(DEDUP_ATTRIBUTE).is_some_and(|value| value == "true")
}
