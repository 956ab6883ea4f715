//! Keeps messages that waited out of a topic that was deleted and created again meanwhile.
//!
//! Delayed messages, timers and half messages lie in system topics, which the deletion of their destination does not
//! touch. Their position tells to which life of the destination they were sent. The leader decides when it writes the
//! entry, because a topic may be deleted while a proposal waits for its turn.
//!
//! Invariant: a message that waited enters only the life of its topic to which it was sent. A timer of a former life
//! is not stored again, so the position of a copy tells the life too.

use std::net::SocketAddr;

use bytes::Bytes;
use raft_log::Position;
use raftmq_protocol::names::{SCHEDULE_TOPIC, TIMER_TOPIC};
use raftmq_protocol::properties;
use raftmq_protocol::record::RecordView;

use super::sequencer::GroupSequencer;
use super::write::{NewMessage, Records, Write, WriteError, Written};

/// The life of its topic to which a message was sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Life {
    /// The one that the topic has after all entries in flight.
    Present,
    /// One that ends before.
    Former,
    /// Known once the deletion in flight is applied.
    Unsettled,
}

/// The `prepared_transaction_offset` that tells where a message began to wait. A committed message names the position
/// of its half message. Any other has the negative of its first position, while it is carried or about to be delivered.
pub(super) fn wait_mark(record: &RecordView<'_>) -> i64 {
    match record.prepared_transaction_offset {
        0 => record.physical_offset.saturating_neg(),
        known => known,
    }
}

impl NewMessage {
    /// Like [`NewMessage::like`], for a delivery of a message that waited in `record`.
    pub fn that_waited(
        record: &RecordView<'_>,
        stored: &Bytes,
        store_host: SocketAddr,
    ) -> NewMessage {
        NewMessage {
            prepared_transaction_offset: wait_mark(record),
            ..NewMessage::like(record, stored, store_host)
        }
    }

    /// The position at which the message began to wait, if it did.
    fn waited_at(&self) -> Option<Position> {
        let position = self.prepared_transaction_offset.unsigned_abs();
        (position > 0).then_some(Position(position))
    }

    /// Removes what [`NewMessage::that_waited`] has noted.
    pub(super) fn forget_wait(&mut self) {
        self.prepared_transaction_offset = self.prepared_transaction_offset.max(0);
    }
}

impl GroupSequencer {
    /// The life of its destination to which a message belongs that is about to be stored in `topic`.
    pub(super) fn life_of(&mut self, topic: &str, message: &NewMessage) -> Life {
        mistake!(DeliversToNextLife => return Life::Present);
        let Some(waited_at) = message.waited_at() else { return Life::Present };
        let waits_on = [SCHEDULE_TOPIC, TIMER_TOPIC].contains(&topic);
        let destination = waits_on.then(|| properties::destination(&message.properties)).flatten();
        let destination = destination.map_or(topic, |(destination, _)| destination);
        let id = self.known_topic(destination);
        if !self.overlay.exists(id) {
            return Life::Former;
        }
        // Read before the state, which may only be newer.
        if self.overlay.deleted_by(id) > self.applied() {
            return Life::Unsettled;
        }
        match self.shared.state.read().topics().get(destination) {
            Some(known) if known.created_position <= waited_at => Life::Present,
            _ => Life::Former,
        }
    }

    /// Takes the messages for deleted topics out of a write, and has them counted as discarded.
    pub(super) fn drop_stale_incarnations(&mut self, write: &mut Write) -> Result<(), WriteError> {
        let (mut former, mut is_settled) = (0, true);
        for Records { topic, messages, .. } in &mut write.records {
            let exists = self.will_exist(topic)
                || write.create_topics.iter().any(|it| *it.topic_name == **topic);
            messages.retain(|message| {
                let life = if exists { self.life_of(topic, message) } else { Life::Former };
                is_settled &= life != Life::Unsettled;
                former += usize::from(life == Life::Former);
                life != Life::Former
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
