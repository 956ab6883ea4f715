//! The leader recognises copies when it proposes.
//!
//! Invariant: of all messages with one key, one is written within the window, entries in flight included.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft_log::{LogIndex, Position};
use raftmq_protocol::exactly_once::DEDUP_KEY;
use raftmq_protocol::properties;
use raftmq_replication::machine::{Refusal, Slot};

use super::super::proposal::Proposal;
use super::super::sequencer::{GroupSequencer, Plan, Taken};
use super::deduplicates;
use super::key::MessageKey;
use super::shared::WaitingCopy;
use super::window::{Part, Place};
use crate::proposal::KeyedProposal;
use crate::proposal::messages::SendOutcome;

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
    /// Notes that an entry deletes a topic. What was sent to the topic before counts no more.
    pub(crate) fn note_deleted(&mut self, topic: &str, index: LogIndex) {
        let known = self.shared.topics.read().get(topic).cloned();
        if let Some(known) = known.filter(|known| deduplicates(topic, &known.config)) {
            self.keys_in_flight.deleted.insert(Arc::clone(&known.name), index);
        }
    }

    pub(crate) fn take_keyed(
        &mut self,
        plan: &mut Plan,
        keyed: KeyedProposal,
        slot: &Slot<'_>,
    ) -> Taken {
        let applied = LogIndex(self.shared.applied.load(Ordering::Acquire));
        self.keys_in_flight.forget_applied(applied);
        let keyed = match keyed.is_sent() {
            true => self.without_copies(keyed, slot),
            false => Some(self.commit_once(keyed, slot)),
        };
        let Some(KeyedProposal { topic, keys, proposal }) = keyed else { return Taken::Yes };
        let before = plan.send_count();
        match self.take(plan, *proposal, slot) {
            Taken::NextEntry(proposal) => {
                let proposal = Box::new(proposal);
                Taken::NextEntry(Proposal::Keyed(KeyedProposal { topic, keys, proposal }))
            }
            Taken::Yes => {
                if plan.send_count() > before {
                    self.keys_in_flight.add(&keys, slot.index);
                }
                Taken::Yes
            }
        }
    }

    /// Lets a commit end its transaction without a message, if one with the application's key is stored before it.
    fn commit_once(&self, mut keyed: KeyedProposal, slot: &Slot<'_>) -> KeyedProposal {
        let is_known = !matches!(self.known(&keyed, slot)[..], [Known::New]);
        if let Proposal::Transaction(commit) = &mut *keyed.proposal {
            commit.message.take_if(|it| {
                is_known && properties::get(&it.message.properties, DEDUP_KEY).is_some()
            });
        }
        keyed
    }

    /// Removes the copies from a send. Returns `None` if nothing is left to store: then the send is answered, or will
    /// be when the entries of the first messages are applied.
    fn without_copies(&mut self, keyed: KeyedProposal, slot: &Slot<'_>) -> Option<KeyedProposal> {
        let known = self.known(&keyed, slot);
        let count = known.iter().filter(|known| !matches!(known, Known::New)).count();
        mistake!(StoresCopies => let count = 0);
        if count == 0 {
            return Some(keyed);
        }
        if count < known.len() {
            return Some(self.rest_of(keyed, &known, count));
        }
        let (mut places, mut last) = (Vec::with_capacity(count), None);
        for known in known {
            match known {
                Known::New => {}
                Known::Stored(place) => places.push(place),
                Known::InFlight(index) => last = last.max(Some(index)),
            }
        }
        let (keys, bytes) = (keyed.keys.clone(), keyed.proposal.weight());
        let reply = keyed.into_reply();
        match last {
            None => reply(self.shared.dedup.answer(&places, count)),
            Some(index) => {
                let copy = WaitingCopy { keys, bytes, reply };
                self.shared.dedup.wait(index, copy, &self.shared.applied);
            }
        }
        None
    }

    /// What is known of each message.
    fn known(&self, keyed: &KeyedProposal, slot: &Slot<'_>) -> Vec<Known> {
        let now_ms = self.store_timestamp_ms(slot);
        let deleted = self.keys_in_flight.deleted.get(&keyed.topic).copied();
        let created = match deleted {
            // No applied message belongs to the topic's next life.
            Some(_) => None,
            None => self.shared.topics.read().get(&keyed.topic).map(|topic| topic.created_position),
        };
        // A half message may be rolled back, so it stands for no ordinary send.
        let is_transaction = matches!(*keyed.proposal, Proposal::Transaction(_));
        let lasts = |place: &Place| {
            created.is_some_and(|created: Position| place.position >= created)
                && (place.part != Part::Half
                    || (is_transaction
                        && self.overlay.is_open(place.queue_offset, &self.shared.state.read())))
        };
        let of_key = |window: &super::window::KeyWindow, (at, key): (usize, &MessageKey)| {
            let in_flight = self.keys_in_flight.entries.get(key).copied();
            if let Some(index) = in_flight.filter(|index| deleted.is_none_or(|at| *index >= at)) {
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

    /// The new messages of a batch. The answer names the places of all its messages.
    fn rest_of(&self, keyed: KeyedProposal, known: &[Known], copies: usize) -> KeyedProposal {
        let KeyedProposal { topic, keys, mut proposal } = keyed;
        let is_new = |at: usize| matches!(known[at], Known::New);
        let new_keys = (0..keys.len()).filter(|at| is_new(*at)).map(|at| keys[at]).collect();
        if let Proposal::Messages(messages) = &mut *proposal {
            let all = std::mem::take(&mut messages.messages).into_iter().enumerate();
            messages.messages =
                all.filter(|(at, _)| is_new(*at)).map(|(_, message)| message).collect();
            let reply = std::mem::replace(&mut messages.reply, Box::new(drop));
            let shared = Arc::clone(&self.shared);
            messages.reply = Box::new(move |outcome| {
                reply(match outcome {
                    // Earlier entries are applied before this one. If one of them was void, a message is missing.
                    SendOutcome::Stored(_) => match shared.dedup.places(&keys) {
                        Some(places) => shared.dedup.answer(&places, copies),
                        None => SendOutcome::Refused(Refusal::Unknown),
                    },
                    refused => refused,
                });
            });
        }
        KeyedProposal { topic, keys: new_keys, proposal }
    }
}
