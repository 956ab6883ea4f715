//! Checks for split brain: no second group acknowledges a send, and a force-recovered group has every message that its
//! surviving member had.
//!
//! Whichever machine acknowledged a message, the group's log must hold it at the acknowledged position.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raftmq_protocol::record::records;
use raftmq_state_machine::state::payload;
use raftmq_state_machine::store::log::LogEntry;

use super::Findings;
use crate::workload::{PINNED_TOPIC, message};

const ONE_GROUP: &str = "no second group acknowledges a send";
/// The name of the check that a member with another group's log does not take part.
pub const SPLICED: &str = "no two histories are spliced";

/// An acknowledged message.
#[derive(Debug, Clone, Copy)]
pub struct AckedSend {
    /// The message's number.
    pub number: u64,
    /// The machine that acknowledged the send.
    pub machine: usize,
    /// The acknowledged log position.
    pub position: i64,
}

#[derive(Default)]
struct Observed {
    sent: u64,
    told: Vec<AckedSend>,
    /// Machines whose acks are ignored, because they cannot know that the group exists.
    distrusted: BTreeSet<usize>,
}

/// The acks received by the pinned producer, a client that sends to every machine. Clones share them.
#[derive(Clone, Default)]
pub struct PinnedProducerAcks {
    known: Arc<Mutex<Observed>>,
}

impl PinnedProducerAcks {
    fn known(&self) -> MutexGuard<'_, Observed> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the number for a new message to a machine, and whether that machine's ack will be checked.
    pub fn sends(&self, machine: usize) -> (u64, bool) {
        let mut known = self.known();
        known.sent += 1;
        (known.sent, !known.distrusted.contains(&machine))
    }

    /// A send was acknowledged.
    pub fn is_told(&self, told: AckedSend) {
        self.known().told.push(told);
    }

    /// The number of acknowledged sends.
    pub fn count(&self) -> usize {
        self.known().told.len()
    }

    /// Ignores acks from these machines from now on.
    pub fn distrust(&self, machines: &BTreeSet<usize>) {
        self.known().distrusted.clone_from(machines);
    }

    /// Forgets the messages from a position on, because all machines that held them are lost.
    pub fn give_up_from(&self, position: i64) {
        self.known().told.retain(|told| told.position < position);
    }

    /// Compares the acknowledged sends with the group's committed entries.
    pub fn judge(&self, entries: &[LogEntry], body_bytes_max: u64, findings: &Findings) {
        let mut stored = BTreeMap::new();
        for parsed in entries.iter().filter_map(|entry| payload::parse(&entry.payload).ok()) {
            let all = records(&parsed.records).map_while(Result::ok);
            for record in all.filter(|record| record.topic == PINNED_TOPIC) {
                stored.insert(
                    record.physical_offset,
                    message::number_of(record.body, body_bytes_max),
                );
            }
        }
        let known = self.known();
        let lost =
            known.told.iter().find(|told| stored.get(&told.position) != Some(&Some(told.number)));
        if let Some(AckedSend { number, machine, position }) = lost {
            let what =
                format!("n{machine} has put message {number} at {position}, but the group has not");
            findings.report(ONE_GROUP, what);
        }
    }
}
