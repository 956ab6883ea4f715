//! Deduplication: a topic with the attribute `dedup=true` stores a message once, however often it is sent.
//!
//! Every client gives a message a unique key (`UNIQ_KEY`) and reuses it on retries, so a second message with the same
//! key is a duplicate. The leader does not append a duplicate. It responds with the original's offset and position once
//! the original is committed.
//!
//! Every member keeps the keys of recent messages in memory ([`window`]). It collects them from applied entries, and at
//! startup from the records still in the log ([`mod@recall`]). The next leader therefore has the keys, although no
//! command, checkpoint or snapshot contains them.
//!
//! Invariant: the leader detects duplicates at proposal time, including against its in-flight entries. The response to
//! a duplicate refers only to applied messages.

mod collect;
mod copies;
pub(crate) mod key;
mod recall;
mod shared;
mod window;

pub(super) use self::collect::KeyCollector;
pub use self::key::MessageKey;
pub(super) use self::recall::recall;
pub(super) use self::shared::Dedup;
pub(super) use self::window::KeyWindow;
pub use self::window::{DedupFigures, DedupLimits};

use raftmq_protocol::names;
use raftmq_protocol::topic::TopicConfig;
use raftmq_protocol::topic_policy::TopicPolicy;

pub use raftmq_protocol::attributes::DEDUP_ATTRIBUTE;

/// The internal topics that hold delayed and half messages until they are delivered to their real topic.
pub(crate) const WAITING_TOPICS: [&str; 3] =
    [names::SCHEDULE_TOPIC, names::TRANSACTION_HALF_TOPIC, names::TIMER_TOPIC];

/// Returns whether a topic stores each message once. Retried messages keep their unique key, so retry topics and dead
/// letter topics never do.
pub fn deduplicates(topic: &str, config: &TopicConfig) -> bool {
    TopicPolicy::of(config).deduplicates && may_deduplicate(topic)
}

/// Returns whether deduplication may be enabled on a topic.
pub fn may_deduplicate(topic: &str) -> bool {
    !names::is_retry_topic(topic) && !names::is_dead_letter_topic(topic)
}
