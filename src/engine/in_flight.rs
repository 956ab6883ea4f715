//! What the sequencer remembers of entries that are proposed and not yet applied, beside the overlay.
//!
//! Invariant: all of it belongs to one term.

use std::collections::VecDeque;
use std::hash::Hasher as _;
use std::sync::Arc;

use raft_log::LogIndex;
use raftmq_base::hash::{FastHasher, FastMap};

use super::dedup::key::MessageKey;
use super::state::{AckedBatch, Command, Kind};

/// The keys of messages whose entries are in flight.
#[derive(Default)]
pub(crate) struct KeysInFlight {
    pub(crate) entries: FastMap<MessageKey, LogIndex>,
    order: VecDeque<(LogIndex, MessageKey)>,
    /// The entries that delete topics.
    pub(crate) deleted: FastMap<Arc<str>, LogIndex>,
}

impl KeysInFlight {
    pub(crate) fn add(&mut self, keys: &[MessageKey], index: LogIndex) {
        for key in keys {
            self.entries.insert(*key, index);
            self.order.push_back((index, *key));
        }
    }

    pub(crate) fn forget_applied(&mut self, applied: LogIndex) {
        while let Some((index, key)) = self.order.front()
            && *index <= applied
        {
            if self.entries.get(key) == Some(index) {
                self.entries.remove(key);
            }
            self.order.pop_front();
        }
        if !self.deleted.is_empty() {
            self.deleted.retain(|_, index| *index > applied);
        }
    }
}

/// Batches that entries have changed are forgotten only when there are at least this many.
const CHANGED_MIN: usize = 1024;

/// The batches of popped messages that entries of this term change.
#[derive(Default)]
pub(super) struct PoppedInFlight {
    /// The last entry that changes each batch, by the batch's hash. Two batches with one hash count as one, which only
    /// delays a revival.
    changed: FastMap<u64, LogIndex>,
    /// The size of `changed` at which applied entries are removed.
    changed_max: usize,
    /// The last entry that may end any flight.
    ended_by: LogIndex,
}

impl PoppedInFlight {
    /// Notes what a command of an entry will change. `applied` is the last applied entry.
    pub(super) fn note(&mut self, command: &Command, entry: LogIndex, applied: LogIndex) {
        match &command.kind {
            Some(Kind::AckMessages(ack)) => {
                ack.batches.iter().for_each(|batch| self.change(batch, entry, applied));
            }
            Some(Kind::ChangeInvisibleTime(change)) => {
                change.message.iter().for_each(|batch| self.change(batch, entry, applied));
            }
            Some(Kind::ResetOffsets(_) | Kind::DeleteTopic(_) | Kind::DeleteGroup(_)) => {
                self.ended_by = entry;
            }
            _ => {}
        }
    }

    fn change(&mut self, batch: &AckedBatch, entry: LogIndex, applied: LogIndex) {
        if self.changed.len() >= self.changed_max {
            self.changed.retain(|_, changed_by| *changed_by > applied);
            self.changed_max = (2 * self.changed.len()).max(CHANGED_MIN);
        }
        self.changed.insert(hash(batch), entry);
    }

    /// Whether the applied state has every change to a batch.
    pub(crate) fn is_settled(&self, batch: &AckedBatch, applied: LogIndex) -> bool {
        let changed_by = self.changed.get(&hash(batch)).copied().unwrap_or_default();
        changed_by.max(self.ended_by) <= applied
    }
}

fn hash(batch: &AckedBatch) -> u64 {
    let mut hasher = FastHasher::default();
    hasher.write(batch.group.as_bytes());
    hasher.write(batch.topic.as_bytes());
    hasher.write_u32(batch.queue_id.cast_unsigned());
    hasher.write_u64(batch.pop_time_ms.cast_unsigned());
    hasher.write_u64(batch.start_offset.cast_unsigned());
    hasher.finish()
}

/// The entries in flight that hold copies, each with their topic and queue.
pub(super) type CopiesInFlight = Vec<(LogIndex, Arc<str>, i32)>;
