//! Popped messages that nobody acknowledged in time: the leader stores copies for the next attempt.
//!
//! Invariant: one entry holds the copies and ends the flight of the messages. The entry is written only if all of them
//! are in flight, and no entry in flight may change that. So a message that is acknowledged at this moment is either
//! acknowledged or delivered again, and no message is copied twice.

use std::hash::Hasher as _;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft_log::LogIndex;
use raftmq_base::hash::{FastHasher, FastMap};
use raftmq_protocol::topic::TopicConfig;

use super::delivery::Advance;
use super::sequencer::GroupSequencer;
use crate::state::{AckedBatch, Command, Kind};

/// Batches that entries have changed are forgotten only when there are at least this many.
const CHANGED_MIN: usize = 1024;

/// Popped messages that are visible again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Revival {
    /// The messages.
    pub batches: Vec<AckedBatch>,
    /// Topics that the same entry creates if they do not exist.
    pub create_topics: Vec<Arc<TopicConfig>>,
}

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
    fn is_settled(&self, batch: &AckedBatch, applied: LogIndex) -> bool {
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

impl GroupSequencer {
    /// Index of the last applied entry.
    pub(super) fn applied(&self) -> LogIndex {
        LogIndex(self.shared.applied.load(Ordering::Acquire))
    }

    /// Whether all of these messages will be in flight after all entries in flight are applied.
    pub(super) fn are_popped(&self, batches: &[AckedBatch]) -> bool {
        // Read before the state, which may only be newer.
        let applied = self.applied();
        let state = self.shared.state.read();
        batches.iter().all(|batch| {
            self.popped.is_settled(batch, applied) && state.popped().are_in_flight(batch)
        })
    }

    /// Commands that create the topics of an advance that do not exist.
    pub(super) fn creates_for(&mut self, advance: &Advance) -> Vec<Command> {
        let Advance::Revival(revival) = advance else { return Vec::new() };
        let mut creates = Vec::new();
        for config in &revival.create_topics {
            let topic = self.known_topic(&config.topic_name);
            if !self.overlay.exists(topic) {
                creates.push(Command::create_topic_if_absent(config));
            }
        }
        creates
    }
}
