//! Data shared by a group's sequencer, state machine and views.
//!
//! Invariant: only the state machine modifies this data. It adds each entry's records to the extent indexes before the
//! state, so every offset below a queue's next offset is indexed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use parking_lot::Mutex;
use raft_log::Position;
use raftmq_base::hash::FastMap;
use raftmq_base::read_lock::RwLock;
use raftmq_encryption::{Keys, Seal};
use raftmq_protocol::topic::TopicConfig;

use super::dedup::Dedup;
use super::filter_cache::FilterCache;
use super::lease_clock::LeaseClock;
use super::marks::DigestHistory;
use super::new_timers::NewTimers;
use crate::lookup_cache::LookupCache;
use crate::state::{State, TopicRules};
use crate::store::extent::Extents;
use crate::store::tiered::TieredLog;
use crate::store::void::VoidingLog;
use crate::traffic::Traffic;

/// A topic as request processors see it; cheap to clone.
#[derive(Debug, Clone, PartialEq)]
pub struct TopicRef {
    pub name: Arc<str>,
    pub config: Arc<TopicConfig>,
    /// The position at which the topic's current incarnation was created.
    pub created_position: Position,
}

pub(super) struct Shared {
    pub(super) state: RwLock<State>,
    /// A copy of the state's topics. Every send and pull looks topics up here, so that lookups never wait for an
    /// entry that is being applied.
    pub(super) topics: RwLock<FastMap<Arc<str>, Arc<TopicRef>>>,
    /// A copy of the per-topic rules, for the same reason as `topics`.
    pub(super) rules: RwLock<BTreeMap<Arc<str>, Arc<TopicRules>>>,
    /// Number of duplicate pipeline outputs that this member dropped as leader.
    pub(super) output_copies: AtomicU64,
    pub(super) extents: Extents,
    pub(super) log: Arc<VoidingLog>,
    /// The layer of `log` that reads from the archive.
    pub(super) tiered: Arc<TieredLog>,
    pub(super) lookups: Mutex<LookupCache>,
    /// False while the group is being opened: startup never waits for the archive.
    pub(super) reads_archive: AtomicBool,
    pub(super) keys: Arc<Keys>,
    /// This member's configured key and cipher at startup.
    pub(super) configured_seal: Option<Seal>,
    /// A pending change of key or cipher, effective from this leader's next entry.
    pub(super) next_seal: Mutex<Option<Seal>>,
    /// Counters of the messages that pass through this member.
    pub(super) traffic: Arc<Traffic>,
    /// The keys of messages in topics that deduplicate.
    pub(super) dedup: Dedup,
    /// Cached results of SQL92 filters.
    pub(super) filter_cache: FilterCache,
    /// Due times of the timers that this leader stored. `None` until the first timer of its term.
    pub(super) new_timers: Mutex<Option<NewTimers>>,
    pub(super) lease_clock: LeaseClock,
    /// Digests of the state that are compared with those of other members.
    pub(super) marks: DigestHistory,
    /// The state was found to differ from the group's, so none of it may be saved.
    pub(super) distrusted: AtomicBool,
    /// This member's configuration enables light queues.
    pub(super) has_light_queues: AtomicBool,
    /// Index of the last applied entry.
    pub(super) applied: AtomicU64,
    /// Position after the last applied entry.
    pub(super) applied_end: AtomicU64,
}

impl Shared {
    /// Copies changed topics from the state.
    pub(super) fn publish_topics(&self, names: &[Arc<str>]) {
        let state = self.state.read();
        // The rules come first, so that no send finds a new topic without them.
        for name in names {
            match state.topics().get(name).and_then(|topic| topic.rules()) {
                Some(rules) => drop(self.rules.write().insert(Arc::clone(name), Arc::new(rules))),
                None => drop(self.rules.write().remove(name)),
            }
        }
        let mut topics = self.topics.write();
        for name in names {
            match state.topics().get(name) {
                Some(topic) => {
                    let topic = TopicRef {
                        name: Arc::clone(name),
                        config: Arc::clone(&topic.config),
                        created_position: topic.created_position,
                    };
                    topics.insert(Arc::clone(name), Arc::new(topic));
                }
                None => drop(topics.remove(name)),
            }
        }
    }

    /// Copies all topics from the state.
    pub(super) fn publish_all_topics(&self) {
        self.topics.write().clear();
        self.rules.write().clear();
        let names: Vec<Arc<str>> =
            self.state.read().topics().iter().map(|(name, _)| Arc::clone(name)).collect();
        self.publish_topics(&names);
    }
}
