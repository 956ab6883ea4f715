//! State shared by the tasks that mirror one broker group to another.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use raftmq_protocol::record::RecordView;
use raftmq_protocol::{light_queue, names};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::arguments::MirrorArgs;
use super::copier::QueueState;
use super::site::{Queue, Site};
use super::{mark, parking};

/// Maximum number of queues that catch up concurrently. Bounds memory and the load on both clusters.
const CATCHING_UP_MAX: usize = 8;

pub(super) struct Link {
    pub source: Arc<Site>,
    pub target: Arc<Site>,
    /// The patterns of `--topics`.
    topics: Vec<String>,
    /// The patterns of `--accept`.
    accepted: Vec<String>,
    pub is_both_ways: bool,
    pub catching_up: Semaphore,
    pub queues: Mutex<BTreeMap<Queue, Arc<Mutex<QueueState>>>>,
    pub state: Mutex<LinkState>,
}

#[derive(Default)]
pub(super) struct LinkState {
    /// The consumer groups of the source; none until its topics and groups were first created at the target.
    pub groups: Option<Arc<BTreeSet<String>>>,
    pub catalog_problem: Option<String>,
    /// State that the target lacks even when the copiers are caught up, each item with its topic.
    pub omissions: BTreeSet<String>,
    /// When the last fully translated set of offsets was read.
    pub offsets_read_at: Option<Instant>,
    pub offsets_problem: Option<String>,
    /// The groups that have offsets in the copied queues.
    pub consuming: BTreeSet<String>,
    /// A consumer group with unacked popped messages, if any.
    pub popping: Option<String>,
}

impl Link {
    pub fn new(source: &Arc<Site>, target: &Arc<Site>, arguments: &MirrorArgs) -> Arc<Link> {
        Arc::new(Link {
            source: Arc::clone(source),
            target: Arc::clone(target),
            topics: arguments.topics.clone(),
            accepted: arguments.accept.clone(),
            is_both_ways: arguments.both_ways,
            catching_up: Semaphore::new(CATCHING_UP_MAX),
            queues: Mutex::default(),
            state: Mutex::default(),
        })
    }

    /// Whether a topic is copied. Those that brokers create for themselves are not.
    pub fn takes_topic(&self, topic: &str) -> bool {
        let is_of = |site: &Site| {
            topic == site.cluster
                || topic == site.broker_name
                || names::is_reply_topic(topic, &site.cluster)
        };
        let is_internal = names::is_system_topic(topic)
            || topic.starts_with("RMQ_SYS_")
            || topic == parking::TOPIC
            || light_queue::is_light(topic)
            || names::group_of_retry_topic(topic).is_some_and(names::is_system_group)
            || is_of(&self.source)
            || is_of(&self.target);
        !is_internal && (self.topics.is_empty() || matches(&self.topics, topic))
    }

    /// Whether the operator has accepted what the target lacks of a topic.
    pub fn accepts(&self, topic: &str) -> bool {
        matches(&self.accepted, topic)
    }

    /// Returns whether a source message should be copied. A message previously copied from the source has looped, which
    /// happens if two mirrors use different names for a site.
    pub fn takes(&self, queue: &Queue, record: &RecordView<'_>) -> bool {
        ![&self.target, &self.source]
            .iter()
            .any(|site| mark::was_copied_from(queue, record, &site.name))
    }
}

fn matches(patterns: &[String], topic: &str) -> bool {
    patterns.iter().any(|pattern| match pattern.strip_suffix('*') {
        Some(beginning) => topic.starts_with(beginning),
        None => topic == pattern,
    })
}
