//! Deduplication: a topic with the attribute `dedup=true` stores a message once, however often it is sent.
//!
//! Every client gives a message a unique key (`UNIQ_KEY`) and reuses it on retries, so a second message with the same
//! key is a duplicate. The leader does not append a duplicate. It responds with the original's offset and position once
//! the original is committed.
//!
//! Every member keeps the keys of recent messages in memory ([`window`]). It collects them from applied entries, and at
//! startup from the records still in the log. The next leader therefore has the keys, although no command, checkpoint
//! or snapshot contains them. A duplicate whose original is still in flight waits here until that entry is applied.
//!
//! Invariant: the leader detects duplicates at proposal time, including against its in-flight entries. The response to
//! a duplicate refers only to applied messages. Each waiting duplicate's reply is called exactly once, with no lock
//! held.

pub(super) mod window;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use raft_log::LogIndex;
use raftmq_protocol::names;
use raftmq_protocol::topic::TopicConfig;
use raftmq_protocol::topic_policy::TopicPolicy;
use raftmq_replication::machine::Refusal;

use self::window::{DedupLimits, DedupStatistics, KeyWindow, RecordLocation};
use crate::write::{MessageKey, Reply, Stored, WriteError, WriteOutcome, Written};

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

/// Maximum number and total size of duplicates that wait for in-flight entries.
const WAITING_MAX: usize = 65_536;
const WAITING_BYTES_MAX: usize = 64 << 20;

pub(crate) struct Dedup {
    known: Mutex<DedupState>,
    copies: AtomicU64,
}

struct DedupState {
    window: KeyWindow,
    /// Waiting duplicates, keyed by the index of the entry that they wait for.
    waiting: BTreeMap<LogIndex, Vec<PendingDuplicate>>,
    waiting_count: usize,
    waiting_bytes: usize,
}

/// A duplicate send that waits for its originals to be applied.
pub(crate) struct PendingDuplicate {
    pub keys: Vec<MessageKey>,
    /// About how many bytes the send takes in memory.
    pub bytes: usize,
    pub reply: Reply,
}

impl Dedup {
    pub fn new(limits: DedupLimits) -> Dedup {
        let known = DedupState {
            window: KeyWindow::new(limits),
            waiting: BTreeMap::new(),
            waiting_count: 0,
            waiting_bytes: 0,
        };
        Dedup { known: Mutex::new(known), copies: AtomicU64::new(0) }
    }

    /// Changes the known keys.
    pub fn update(&self, change: impl FnOnce(&mut KeyWindow)) {
        change(&mut self.known.lock().window);
    }

    /// Looks something up among the known keys.
    pub fn read<T>(&self, query: impl FnOnce(&KeyWindow) -> T) -> T {
        query(&self.known.lock().window)
    }

    pub fn statistics(&self) -> DedupStatistics {
        let (keys, window_ms) = self.read(KeyWindow::extent);
        DedupStatistics { keys, window_ms, copies: self.copies.load(Ordering::Relaxed) }
    }

    /// Builds the response to a send whose messages are all stored. `copies` is the number of duplicates among them.
    pub(crate) fn answer(&self, places: &[RecordLocation], copies: usize) -> WriteOutcome {
        let (first, more) = places.split_first().ok_or(Refusal::Unknown)?;
        self.copies.fetch_add(copies as u64, Ordering::Relaxed);
        Ok(Written::Stored(Stored {
            queue_id: first.queue_id,
            first_queue_offset: first.queue_offset,
            first_position: first.position,
            more_positions: more.iter().map(|place| place.position).collect(),
            store_timestamp_ms: first.store_timestamp_ms,
            is_copy: true,
        }))
    }

    /// Returns the locations of the messages with these keys, or `None` if any key is unknown.
    pub(crate) fn places(&self, keys: &[MessageKey]) -> Option<Vec<RecordLocation>> {
        self.read(|window| keys.iter().map(|key| window.get(key, i64::MIN)).collect())
    }

    /// Parks a duplicate until its original's entry is applied. `applied` is the index of the last applied entry.
    pub(crate) fn wait(&self, index: LogIndex, copy: PendingDuplicate, applied: &AtomicU64) {
        let mut known = self.known.lock();
        let bytes = known.waiting_bytes + copy.bytes;
        if known.waiting_count >= WAITING_MAX || bytes > WAITING_BYTES_MAX {
            drop(known);
            return (copy.reply)(Err(Refusal::Overloaded.into()));
        }
        known.waiting_count += 1;
        known.waiting_bytes = bytes;
        known.waiting.entry(index).or_default().push(copy);
        drop(known);
        // The entry may have been applied before the duplicate was parked. The state machine would then miss the
        // duplicate.
        let applied = LogIndex(applied.load(Ordering::Acquire));
        if applied >= index {
            self.settle(applied);
        }
    }

    /// Replies to the duplicates that wait for entries up to `applied`.
    pub fn settle(&self, applied: LogIndex) {
        for copy in self.take_waiting(Some(applied)) {
            let outcome = match self.places(&copy.keys) {
                Some(places) => self.answer(&places, places.len()),
                // The original's entry was void, so nothing is stored. The send is retried.
                None => Err(WriteError::Stale),
            };
            (copy.reply)(outcome);
        }
    }

    /// Rejects all waiting duplicates, because this member is no longer the leader. Nothing was written for them.
    pub fn reject_waiting(&self) {
        for copy in self.take_waiting(None) {
            (copy.reply)(Err(Refusal::NotLeader { leader: None }.into()));
        }
    }

    /// Removes and returns the duplicates that wait for entries up to `until`, or all of them.
    fn take_waiting(&self, until: Option<LogIndex>) -> Vec<PendingDuplicate> {
        let mut known = self.known.lock();
        if known.waiting.is_empty() {
            return Vec::new();
        }
        let later = match until {
            Some(until) => known.waiting.split_off(&LogIndex(until.0 + 1)),
            None => BTreeMap::new(),
        };
        let taken = std::mem::replace(&mut known.waiting, later);
        let taken: Vec<PendingDuplicate> = taken.into_values().flatten().collect();
        known.waiting_count -= taken.len();
        known.waiting_bytes -= taken.iter().map(|copy| copy.bytes).sum::<usize>();
        debug_assert!(
            !known.waiting.is_empty() || (known.waiting_count, known.waiting_bytes) == (0, 0),
            "each waiting duplicate is taken once"
        );
        taken
    }
}
