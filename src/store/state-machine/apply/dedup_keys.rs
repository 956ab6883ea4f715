//! Collects the deduplication keys of applied messages.
//!
//! Invariant: an entry's keys enter the deduplication window after the entry is applied and before its producers get a
//! response.

use std::sync::Arc;

use raft_log::Position;
use raftmq_base::hash::FastMap;
use raftmq_protocol::names;
use raftmq_protocol::properties::{self, TRAN_MSG};

use crate::shared::{RecordLocation, Shared, TransactionRole, WAITING_TOPICS, deduplicates};
use crate::store::extent::RecordFacts;
use crate::write::MessageKey;

/// Collects one entry's deduplication keys, and tracks which topics deduplicate.
#[derive(Default)]
pub(crate) struct KeyCollector {
    /// The topics that deduplicate, with the positions at which they were created.
    topics: FastMap<Arc<str>, Position>,
    found: Vec<CollectedKey>,
    /// A topic has deduplicated since this process started.
    was_used: bool,
}

struct CollectedKey {
    topic: Arc<str>,
    key: MessageKey,
    place: RecordLocation,
    is_rewritten: bool,
    is_timer: bool,
}

impl KeyCollector {
    /// Returns a collector for the present topics.
    pub fn new(shared: &Shared) -> KeyCollector {
        let mut collector = KeyCollector::default();
        let names: Vec<Arc<str>> = shared.topics.read().keys().cloned().collect();
        collector.topics_changed(&names, shared);
        collector
    }

    /// Returns whether deduplication has been in use, so that duplicates may be waiting for an entry.
    pub fn was_used(&self) -> bool {
        self.was_used
    }

    /// Returns whether all collected keys are in the window.
    pub fn is_flushed(&self) -> bool {
        self.found.is_empty()
    }

    /// Returns the topics that deduplicate.
    pub fn topics(&self) -> impl Iterator<Item = &Arc<str>> {
        self.topics.keys()
    }

    /// Looks changed topics up again.
    pub fn topics_changed(&mut self, changed: &[Arc<str>], shared: &Shared) {
        let known = shared.topics.read();
        for name in changed {
            match known.get(name).filter(|topic| deduplicates(name, &topic.config)) {
                Some(topic) => {
                    self.topics.insert(Arc::clone(name), topic.created_position);
                    self.was_used = true;
                }
                None => drop(self.topics.remove(name)),
            }
        }
    }

    /// Removes the keys of an entry that was not applied.
    pub fn clear(&mut self) {
        self.found.clear();
    }

    /// Records the key of a message, if its topic deduplicates.
    pub fn record(&mut self, record: &RecordFacts<'_>) {
        if self.topics.is_empty() {
            return;
        }
        let is_half = record.topic == names::TRANSACTION_HALF_TOPIC;
        let mut sent_to = (record.topic, record.queue_id);
        if WAITING_TOPICS.contains(&record.topic) {
            let Some(destination) = properties::destination(record.properties) else { return };
            sent_to = destination;
        }
        let Some((topic, _)) = self.topics.get_key_value(sent_to.0) else { return };
        let key_of = if is_half { MessageKey::of_half } else { MessageKey::of };
        let Some(key) = key_of(topic, record.properties) else { return };
        let part = match is_half {
            true => TransactionRole::Half,
            // Committed messages keep the `TRAN_MSG` property of their half message.
            false if properties::get(record.properties, TRAN_MSG) == Some("true") => {
                TransactionRole::Committed
            }
            false => TransactionRole::Whole,
        };
        let place = RecordLocation {
            position: record.position,
            queue_id: sent_to.1,
            queue_offset: record.queue_offset,
            store_timestamp_ms: record.store_timestamp_ms,
            part,
        };
        self.found.push(CollectedKey {
            topic: Arc::clone(topic),
            key,
            place,
            is_rewritten: record.is_carried(),
            is_timer: record.topic == names::TIMER_TOPIC,
        });
    }

    /// Inserts the collected keys into the deduplication window.
    pub fn flush_to_window(&mut self, shared: &Shared) {
        if self.found.is_empty() {
            return;
        }
        let is_open = |half: i64| shared.state.read().transactions().get(half).is_some();
        shared.dedup.update(|window| {
            for CollectedKey { topic, key, place, is_rewritten, is_timer } in self.found.drain(..) {
                // The entry itself may have deleted the topic.
                let Some(created) = self.topics.get(&topic) else { continue };
                if is_timer {
                    // A recall names the position of the timer's newest copy.
                    window.remove(&key);
                }
                match is_rewritten {
                    true => window.note_rewritten(key, place),
                    false => window.insert(key, place, *created, is_open),
                }
            }
        });
    }
}
