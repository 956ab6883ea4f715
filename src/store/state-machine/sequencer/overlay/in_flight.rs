//! Tracks what proposed but unapplied entries will change, as far as write guards (preconditions) need it.
//!
//! Invariant: all tracked changes belong to one term.

use std::collections::{BTreeMap, VecDeque};
use std::hash::Hasher as _;

use raft_log::LogIndex;
use raftmq_base::hash::{FastHasher, FastMap};

use crate::state::{AckedBatch, Pipeline};
use crate::write::{Input, MessageKey};

/// Something that an entry changes.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Key {
    /// A message with this dedup key is stored.
    Message(MessageKey),
    /// A half message with this dedup key is stored.
    Half(MessageKey),
    /// A batch of popped messages, by its hash. A hash collision only delays a redelivery.
    Batch(u64),
    /// Any batch of popped messages may be removed.
    AnyBatch,
    /// A mirror's progress, by overlay topic id and queue id.
    Mirror(u32, i32),
    /// A pipeline input is marked as processed, by pipeline number and offset.
    Input(usize, i64),
    /// A transaction's producers are asked for its outcome.
    Checked(i64),
    /// A transaction ends.
    Ended(i64),
    /// An abandoned transaction is resumed, by the offset of its abandoned message.
    Resumed(i64),
}

impl Key {
    pub(crate) fn of_batch(batch: &AckedBatch) -> Key {
        let mut hasher = FastHasher::default();
        hasher.write(batch.group.as_bytes());
        hasher.write(batch.topic.as_bytes());
        hasher.write_u32(batch.queue_id.cast_unsigned());
        hasher.write_u64(batch.pop_time_ms.cast_unsigned());
        hasher.write_u64(batch.start_offset.cast_unsigned());
        Key::Batch(hasher.finish())
    }
}

/// The keys that in-flight entries change.
#[derive(Default)]
pub(crate) struct InFlight {
    last: FastMap<Key, LogIndex>,
    order: VecDeque<(LogIndex, Key)>,
    pipelines: BTreeMap<Pipeline, usize>,
}

impl InFlight {
    pub(crate) fn add(&mut self, key: Key, entry: LogIndex) {
        self.last.insert(key, entry);
        self.order.push_back((entry, key));
    }

    /// Returns the last in-flight entry that changes `key`.
    pub(crate) fn entry_of(&self, key: Key) -> Option<LogIndex> {
        self.last.get(&key).copied()
    }

    pub(crate) fn has(&self, key: Key) -> bool {
        self.last.contains_key(&key)
    }

    pub(crate) fn key_of(&mut self, Input { pipeline, offset, .. }: &Input) -> Key {
        let (known, next) = (self.pipelines.get(pipeline).copied(), self.pipelines.len());
        let number =
            known.unwrap_or_else(|| *self.pipelines.entry(pipeline.clone()).or_insert(next));
        Key::Input(number, *offset)
    }

    pub(crate) fn forget_applied(&mut self, applied: LogIndex) {
        while let Some((entry, key)) = self.order.pop_front_if(|(entry, _)| *entry <= applied) {
            if self.entry_of(key) == Some(entry) {
                self.last.remove(&key);
            }
        }
        if self.order.is_empty() {
            assert!(self.last.is_empty(), "no key outlives its entry");
            self.pipelines.clear();
        }
    }
}
