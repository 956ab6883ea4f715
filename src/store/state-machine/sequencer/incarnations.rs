//! Prevents deferred messages from being delivered to a topic that was deleted and recreated in the meantime.
//!
//! Delayed messages, timers and half messages are held in system topics, so they survive the deletion of their
//! destination. Their log position identifies the incarnation of the destination to which they were sent. The leader
//! checks this when it writes the entry, because a topic may be deleted while a proposal is queued.
//!
//! Invariant: a deferred message is delivered only to the topic incarnation to which it was sent. A timer for a stale
//! incarnation is never rewritten, so a rewritten timer's position also identifies the incarnation.

use raftmq_protocol::names::{SCHEDULE_TOPIC, TIMER_TOPIC};
use raftmq_protocol::properties;

use super::GroupSequencer;
use crate::write::{NewMessage, Records, Write, WriteError, Written};

/// The incarnation of its topic to which a message was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Incarnation {
    /// The incarnation that is current once all in-flight entries are applied.
    Present,
    /// An incarnation that is deleted, or will be by an in-flight entry.
    Former,
    /// Unknown until an in-flight deletion is applied.
    Unsettled,
}

impl GroupSequencer {
    /// Returns the destination incarnation of a message that is about to be stored in `topic`.
    pub(super) fn incarnation_of(&mut self, topic: &str, message: &NewMessage) -> Incarnation {
        inject_bug!(DeliversToNextLife => return Incarnation::Present);
        let Some(waited_at) = message.waited_at() else { return Incarnation::Present };
        let waits_on = [SCHEDULE_TOPIC, TIMER_TOPIC].contains(&topic);
        let destination = waits_on.then(|| properties::destination(&message.properties)).flatten();
        let destination = destination.map_or(topic, |(destination, _)| destination);
        let id = self.known_topic(destination);
        if !self.overlay.exists(id) {
            return Incarnation::Former;
        }
        // Read the applied index first: the state read afterwards can only be newer.
        if self.overlay.deleted_by(id) > self.applied() {
            return Incarnation::Unsettled;
        }
        match self.shared.state.read().topics().get(destination) {
            Some(known) if known.created_position <= waited_at => Incarnation::Present,
            _ => Incarnation::Former,
        }
    }

    /// Removes the messages for deleted topics from a write, and counts them as discarded.
    pub(super) fn drop_stale_incarnations(&mut self, write: &mut Write) -> Result<(), WriteError> {
        let (mut former, mut is_settled) = (0, true);
        for Records { topic, messages, .. } in &mut write.records {
            let exists = self.will_exist(topic)
                || write.create_topics.iter().any(|it| *it.topic_name == **topic);
            messages.retain(|message| {
                let incarnation =
                    if exists { self.incarnation_of(topic, message) } else { Incarnation::Former };
                is_settled &= incarnation != Incarnation::Unsettled;
                former += usize::from(incarnation == Incarnation::Former);
                incarnation != Incarnation::Former
            });
        }
        write.records.retain(|records| !records.messages.is_empty());
        if former > 0 {
            write.and_then(move |mut written| {
                if let Written::Applied { discarded, .. } = &mut written {
                    *discarded += former;
                }
                Ok(written)
            });
        }
        if is_settled { Ok(()) } else { Err(WriteError::Stale) }
    }
}
