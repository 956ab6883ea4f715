//! The leader recognises copies when it proposes.
//!
//! Invariant: of all messages with one key, one is written within the window, entries in flight included.

use std::sync::Arc;

use raft_log::{LogIndex, Position};
use raftmq_protocol::exactly_once::DEDUP_KEY;
use raftmq_protocol::properties;
use raftmq_replication::machine::{Refusal, Slot};

use super::key::MessageKey;
use super::shared::WaitingCopy;
use super::window::{Part, Place};
use crate::in_flight::Key;
use crate::sequencer::GroupSequencer;
use crate::write::{DedupKeys, Guard, TransactionChange, Write};

/// What is known of a message that is to be stored.
enum Known {
    /// Nothing: it is no copy.
    New,
    /// The first message is stored.
    Stored(Place),
    /// The entry of the first message is in flight.
    InFlight(LogIndex),
}

impl GroupSequencer {
    /// Removes the duplicates from a write. True if nothing is left: then the write is answered, or will be when the
    /// entries of the originals are applied.
    pub(crate) fn answer_duplicates(&mut self, write: &mut Write, slot: &Slot<'_>) -> bool {
        write.dedup.take_if(|_| write.records.is_empty());
        let Some(keyed) = &write.dedup else { return false };
        let known = self.known(keyed, matches!(write.guard, Guard::Transaction(_)), slot);
        let count = known.iter().filter(|known| !matches!(known, Known::New)).count();
        match write.guard {
            Guard::None | Guard::Transaction(TransactionChange::Open { resumes: None, .. }) => {}
            Guard::Transaction(_) => {
                // A commit ends its transaction without a message, if one with the application's key came before it.
                let message = &write.records[0].messages[0];
                if count > 0 && properties::get(&message.properties, DEDUP_KEY).is_some() {
                    (write.records, write.create_topics, write.dedup) = Default::default();
                }
                return false;
            }
            // Their guards make these idempotent.
            Guard::Advance { .. }
            | Guard::Mirror { .. }
            | Guard::Outputs(_)
            | Guard::Carry(_)
            | Guard::Gateway(_) => return false,
        }
        mistake!(StoresCopies => let count = 0);
        if count == 0 {
            return false;
        }
        let keys = keyed.keys.clone();
        if count < known.len() {
            retain_new(write, &known);
            let shared = Arc::clone(&self.shared);
            // Earlier entries are applied before this one. If one of them was void, a message is missing.
            write.and_then(move |_| {
                shared.dedup.answer(&shared.dedup.places(&keys).ok_or(Refusal::Unknown)?, count)
            });
            return false;
        }
        let (mut places, mut last) = (Vec::with_capacity(count), None);
        for known in known {
            match known {
                Known::New => {}
                Known::Stored(place) => places.push(place),
                Known::InFlight(index) => last = last.max(Some(index)),
            }
        }
        let (bytes, reply) = (write.weight(), write.take_reply());
        match last {
            None => reply(self.shared.dedup.answer(&places, count)),
            Some(index) => {
                let copy = WaitingCopy { keys, bytes, reply };
                self.shared.dedup.wait(index, copy, &self.shared.applied);
            }
        }
        true
    }

    /// What is known of each message.
    fn known(&mut self, keyed: &DedupKeys, is_transaction: bool, slot: &Slot<'_>) -> Vec<Known> {
        let now_ms = self.store_timestamp_ms(slot);
        let topic = self.known_topic(&keyed.topic);
        let deleted = Some(self.overlay.deleted_by(topic)).filter(|entry| *entry > self.applied());
        let created = match deleted {
            // No applied message belongs to the topic's next life.
            Some(_) => None,
            None => self.shared.topics.read().get(&keyed.topic).map(|topic| topic.created_position),
        };
        // A half message may be rolled back, so it stands for no ordinary send.
        let lasts = |place: &Place| {
            created.is_some_and(|created: Position| place.position >= created)
                && (place.part != Part::Half
                    || (is_transaction
                        && self.overlay.is_open(place.queue_offset, &self.shared.state.read())))
        };
        let of_key = |window: &super::window::KeyWindow, (at, key): (usize, &MessageKey)| {
            let in_flight = self.overlay.in_flight.entry_of(Key::Message(*key));
            if let Some(index) = in_flight.filter(|index| *index >= self.overlay.deleted_by(topic))
            {
                return Known::InFlight(index);
            }
            if let Some(place) = window.get(key, now_ms).filter(&lasts) {
                return Known::Stored(place);
            }
            // A batch may have one message twice.
            match keyed.keys[..at].contains(key) {
                true => Known::InFlight(slot.index),
                false => Known::New,
            }
        };
        self.shared.dedup.read(|window| {
            keyed.keys.iter().enumerate().map(|known| of_key(window, known)).collect()
        })
    }
}

/// Leaves only the new messages of a batch, and their keys.
fn retain_new(write: &mut Write, known: &[Known]) {
    let mut each = known.iter();
    write.records[0].messages.retain(|_| matches!(each.next(), Some(Known::New)));
    if let Some(DedupKeys { keys, .. }) = &mut write.dedup {
        let mut each = known.iter();
        keys.retain(|_| matches!(each.next(), Some(Known::New)));
    }
}
