//! Popped messages that nobody acknowledged in time: the leader stores copies for the next attempt.
//!
//! Invariant: one entry holds the copies and ends the flight of the messages. The entry is written only if all of them
//! are in flight, and no entry in flight may change that. So a message that is acknowledged at this moment is either
//! acknowledged or delivered again, and no message is copied twice.

use std::sync::atomic::Ordering;

use raft_log::LogIndex;

use super::proposal::delivery::Advance;
use super::sequencer::GroupSequencer;
use crate::state::{AckedBatch, Command};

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
