//! Duplicate detection, which the leader runs when it proposes.
//!
//! Invariant: only one message per key is written within the deduplication window, including entries in flight.

use std::sync::Arc;

use raft_log::{LogIndex, Position};
use raftmq_replication::machine::{Refusal, Slot};

use super::GroupSequencer;
use super::overlay::in_flight::Key;
use crate::shared::{PendingDuplicate, RecordLocation, TransactionRole};
use crate::write::{DedupKeys, Guard, MessageKey, TransactionChange, Write};

/// The result of the duplicate check for an incoming message.
enum DuplicateCheck {
    /// Not a duplicate.
    New,
    /// A duplicate whose original is stored.
    Stored(RecordLocation),
    /// A duplicate whose original is in an in-flight entry.
    InFlight(LogIndex),
}

impl Write {
    pub(crate) fn opens_transaction(&self) -> bool {
        matches!(self.guard, Guard::Transaction(TransactionChange::Open { .. }))
    }
}

impl GroupSequencer {
    /// Removes the duplicates from a write. True if nothing is left: then the write is answered, or will be when the
    /// entries of the originals are applied.
    pub(crate) fn answer_duplicates(&mut self, write: &mut Write, slot: &Slot<'_>) -> bool {
        write.dedup.take_if(|_| write.records.is_empty());
        let Some(keyed) = &write.dedup else { return false };
        let known = self.known(keyed, write.opens_transaction(), slot);
        let count = known.iter().filter(|known| !matches!(known, DuplicateCheck::New)).count();
        match write.guard {
            Guard::None | Guard::Transaction(TransactionChange::Open { resumes: None, .. }) => {}
            Guard::Transaction(TransactionChange::End { .. }) => {
                // If the topic has the message by now, the commit only ends its transaction.
                if count > 0 {
                    (write.records, write.create_topics, write.dedup) = Default::default();
                }
                return false;
            }
            // These writes are already idempotent through their guards.
            Guard::Transaction(_)
            | Guard::Advance { .. }
            | Guard::Rewind { .. }
            | Guard::Mirror { .. }
            | Guard::Outputs(_)
            | Guard::Rewrite(_)
            | Guard::Gateway(_) => return false,
        }
        inject_bug!(StoresCopies => let count = 0);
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
                DuplicateCheck::New => {}
                DuplicateCheck::Stored(place) => places.push(place),
                DuplicateCheck::InFlight(index) => last = last.max(Some(index)),
            }
        }
        let (bytes, reply) = (write.weight(), write.take_reply());
        match last {
            None => reply(self.shared.dedup.answer(&places, count)),
            Some(index) => {
                let copy = PendingDuplicate { keys, bytes, reply };
                self.shared.dedup.wait(index, copy, &self.shared.applied);
            }
        }
        true
    }

    /// Runs the duplicate check for each message.
    fn known(&mut self, keyed: &DedupKeys, is_half: bool, slot: &Slot<'_>) -> Vec<DuplicateCheck> {
        let now_ms = self.store_timestamp_ms(slot);
        let topic = self.known_topic(&keyed.topic);
        let deleted = Some(self.overlay.deleted_by(topic)).filter(|entry| *entry > self.applied());
        let created = match deleted {
            // No applied message belongs to the topic's next incarnation.
            Some(_) => None,
            None => self.shared.topics.read().get(&keyed.topic).map(|topic| topic.created_position),
        };
        // A half message may be rolled back, so only another half message is its duplicate.
        let lasts = |place: &RecordLocation| {
            created.is_some_and(|created: Position| place.position >= created)
                && (place.part != TransactionRole::Half
                    || (is_half
                        && self.overlay.is_open(place.queue_offset, &self.shared.state.read())))
        };
        let of_key = |window: &crate::shared::KeyWindow, (at, key): (usize, &MessageKey)| {
            let entry_of = |key| self.overlay.in_flight.entry_of(key);
            let in_flight = entry_of(Key::Message(*key))
                .max(is_half.then_some(Key::Half(*key)).and_then(entry_of));
            if let Some(index) = in_flight.filter(|index| *index >= self.overlay.deleted_by(topic))
            {
                return DuplicateCheck::InFlight(index);
            }
            if let Some(place) = window.get(key, now_ms).filter(&lasts) {
                return DuplicateCheck::Stored(place);
            }
            // A batch may have one message twice.
            match keyed.keys[..at].contains(key) {
                true => DuplicateCheck::InFlight(slot.index),
                false => DuplicateCheck::New,
            }
        };
        self.shared.dedup.read(|window| {
            keyed.keys.iter().enumerate().map(|known| of_key(window, known)).collect()
        })
    }
}

/// Removes the duplicates and their keys from a batch.
fn retain_new(write: &mut Write, known: &[DuplicateCheck]) {
    let mut each = known.iter();
    write.records[0].messages.retain(|_| matches!(each.next(), Some(DuplicateCheck::New)));
    if let Some(DedupKeys { keys, .. }) = &mut write.dedup {
        let mut each = known.iter();
        keys.retain(|_| matches!(each.next(), Some(DuplicateCheck::New)));
    }
}
