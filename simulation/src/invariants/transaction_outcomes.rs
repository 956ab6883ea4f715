//! A transaction has the outcome that its producer gave it, and only once. A committed message is in its topic
//! once, a rolled back one never, and no transaction stays open.
//!
//! Checked at the end against all committed entries, including those that retention has removed.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use raftmq_client::TransactionState;

use super::Findings;
use super::equal_logs::Stored;

pub const ONCE: &str = "what a transaction committed is stored once, and what it rolled back never";
pub const LOST: &str = "what a transaction committed is stored";

#[derive(Default)]
struct Inner {
    next: u64,
    /// By message id: the message's number, and the outcome of its transaction.
    ended: BTreeMap<String, (u64, TransactionState)>,
}

/// The outcomes of a run's local transactions. Clones share them.
#[derive(Clone, Default)]
pub struct TransactionOutcomes {
    inner: Arc<Mutex<Inner>>,
}

impl TransactionOutcomes {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number for a new message.
    pub fn next(&self) -> u64 {
        let mut inner = self.inner();
        inner.next += 1;
        inner.next - 1
    }

    /// The transaction of a message has ended.
    pub fn ends(&self, id: String, number: u64, state: TransactionState) {
        self.inner().ended.insert(id, (number, state));
    }

    /// Returns the outcome of a message's local transaction. An unknown transaction never ran, and counts as rolled
    /// back.
    pub fn ended(&self, id: &str) -> TransactionState {
        self.inner().ended.get(id).map_or(TransactionState::Rollback, |(_, state)| *state)
    }

    /// Compares the committed messages with those in the topic. `numbers` are the numbers of the topic's
    /// messages in all groups, with `None` for a message that no producer sent.
    pub fn judge(&self, numbers: &[Option<u64>], findings: &Findings) {
        let mut stored: BTreeMap<Option<u64>, usize> = BTreeMap::new();
        for number in numbers {
            *stored.entry(*number).or_default() += 1;
        }
        let inner = self.inner();
        let committed = inner.ended.values().filter(|(_, how)| *how == TransactionState::Commit);
        for (number, _) in committed {
            match stored.remove(&Some(*number)) {
                Some(1) => {}
                Some(times) => findings.report(ONCE, format!("payment {number}: {times} times")),
                None => findings.report(LOST, format!("payment {number} is missing")),
            }
        }
        for (number, times) in stored {
            let what = format!("payment {number:?} was not committed, and is there {times} times");
            findings.report(ONCE, what);
        }
    }
}

/// The messages of a topic.
pub fn in_topic<'a>(stored: &'a [Stored], topic: &'a str) -> impl Iterator<Item = &'a [u8]> {
    stored.iter().filter(move |record| record.topic == topic).map(|record| &*record.body)
}
