//! Data shared by a group's sequencer, state machine and views.
//!
//! Invariant: only the state machine modifies this data. It adds each entry's records to the extent indexes before the
//! state, so every offset below a queue's next offset is indexed.

mod dedup;
mod digest_history;
mod filter_cache;
mod lease_clock;
mod lookup_cache;
mod recent_timers;
mod retained;
mod unsaved;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};

use parking_lot::Mutex;
use raft_log::Position;
use raftmq_base::hash::FastMap;
use raftmq_base::read_lock::RwLock;
use raftmq_encryption::{Keys, Seal};
use raftmq_protocol::topic::TopicConfig;

use self::lookup_cache::LookupCache;
use crate::state::{State, TopicRules};
use crate::store::extent::Extents;
use crate::store::tiered::TieredLog;
use crate::store::void::VoidingLog;
use crate::traffic::Traffic;

pub use self::dedup::window::{DedupLimits, DedupStatistics};
pub(crate) use self::dedup::window::{KeyWindow, RecordLocation, TransactionRole};
pub use self::dedup::{DEDUP_ATTRIBUTE, deduplicates, may_deduplicate};
pub(crate) use self::dedup::{Dedup, PendingDuplicate, WAITING_TOPICS};
pub(crate) use self::digest_history::{DigestHistory, is_marked};
pub use self::digest_history::{Mark, Verdict};
pub(crate) use self::filter_cache::{FilterCache, Selected, Selection};
pub(crate) use self::lease_clock::LeaseClock;
pub(crate) use self::recent_timers::RecentTimers;
pub(crate) use self::unsaved::Unsaved;

/// A topic as request processors see it; cheap to clone.
#[derive(Debug, Clone, PartialEq)]
pub struct TopicRef {
    pub name: Arc<str>,
    pub config: Arc<TopicConfig>,
    /// The position at which the topic's current incarnation was created.
    pub created_position: Position,
}

pub(crate) struct Shared {
    pub(crate) state: RwLock<State>,
    /// Locked after `state`, if both are.
    pub(crate) unsaved: Mutex<Unsaved>,
    /// A copy of the state's topics. Every send and pull looks topics up here, so that lookups never wait for an
    /// entry that is being applied.
    pub(crate) topics: RwLock<FastMap<Arc<str>, Arc<TopicRef>>>,
    /// A copy of the per-topic rules, for the same reason as `topics`.
    pub(crate) rules: RwLock<BTreeMap<Arc<str>, Arc<TopicRules>>>,
    /// Number of duplicate pipeline outputs that this member dropped as leader.
    pub(crate) output_copies: AtomicU64,
    pub(crate) extents: Extents,
    pub(crate) log: Arc<VoidingLog>,
    /// The layer of `log` that reads from the archive.
    pub(crate) tiered: Arc<TieredLog>,
    pub(crate) lookups: Mutex<LookupCache>,
    /// False while the group is being opened: startup never waits for the archive.
    pub(crate) reads_archive: AtomicBool,
    pub(crate) keys: Arc<Keys>,
    /// This member's configured key and cipher at startup.
    pub(crate) configured_seal: Option<Seal>,
    /// A pending change of key or cipher, effective from this leader's next entry.
    pub(crate) next_seal: Mutex<Option<Seal>>,
    /// Counters of the messages that pass through this member.
    pub(crate) traffic: Arc<Traffic>,
    /// The keys of messages in topics that deduplicate.
    pub(crate) dedup: Dedup,
    /// Cached results of SQL92 filters.
    pub(crate) filter_cache: FilterCache,
    /// Due times of the timers that this leader stored. `None` until the first timer of its term.
    pub(crate) recent_timers: Mutex<Option<RecentTimers>>,
    pub(crate) lease_clock: LeaseClock,
    /// Digests of the state that are compared with those of other members.
    pub(crate) marks: DigestHistory,
    /// The state was found to differ from the group's, so none of it may be saved.
    pub(crate) distrusted: AtomicBool,
    /// This member's configuration enables light queues.
    pub(crate) has_light_queues: AtomicBool,
    /// Index of the last applied entry.
    pub(crate) applied: AtomicU64,
    /// Position after the last applied entry.
    pub(crate) applied_end: AtomicU64,
}

impl Shared {
    /// Copies changed topics from the state.
    pub(crate) fn publish_topics(&self, names: &[Arc<str>]) {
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
    pub(crate) fn publish_all_topics(&self) {
        self.topics.write().clear();
        self.rules.write().clear();
        let names: Vec<Arc<str>> =
            self.state.read().topics().iter().map(|(name, _)| Arc::clone(name)).collect();
        self.publish_topics(&names);
    }
}
