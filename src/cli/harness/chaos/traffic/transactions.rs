//! The application's transactions, and the faults that drop their outcomes.
//!
//! After a dropped outcome the broker's check-back decides. Its answer must agree with the outcome that was dropped.

use std::collections::HashMap;
use std::time::Duration;

use raftmq_scenario::Action;

use super::{TRACKED_MAX, Traffic};
use crate::chaos::journal::{Entry, Event, Message, Protocol};

/// What is known of the application's transactions.
#[derive(Default)]
pub(in crate::chaos) struct Transactions {
    /// The half messages by id. They stay after their outcome, which a fault of the cluster may lose.
    halves: HashMap<String, Message>,
    /// By id, the dropped outcomes that await a check-back: whether it was a commit, and its event.
    pub dropped: HashMap<String, (bool, Entry)>,
    /// The dropped outcomes that a check-back has contradicted.
    pub contradicted: Vec<(bool, Entry)>,
}

impl Transactions {
    pub(super) fn open(&mut self, half: &Message) {
        if self.halves.len() > TRACKED_MAX {
            self.halves.clear();
        }
        self.halves.insert(half.id.clone(), half.clone());
    }
}

impl Traffic {
    /// Records the outcome of a transaction, and returns whether the broker gets it.
    pub(in crate::chaos) fn end_transaction(
        &mut self,
        protocol: Protocol,
        id: &str,
        commits: bool,
        answers_check: bool,
    ) -> bool {
        let Some(half) = self.transactions.halves.get(id).cloned() else { return true };
        let (fault, event) = match commits {
            true => (Action::DropTransactionCommit, Event::TransactionCommitted),
            false => (Action::DropTransactionRollback, Event::TransactionRolledBack),
        };
        self.active_at = self.now();
        if !answers_check && self.trigger_fault(fault, protocol, Duration::MAX).is_some() {
            let entry = self.record(Event::TransactionEndDropped, protocol, "", &half);
            self.transactions.dropped.insert(id.to_owned(), (commits, entry));
            return false;
        }
        self.record(event, protocol, "", &half);
        let dropped = self.transactions.dropped.remove(id);
        self.transactions.contradicted.extend(dropped.filter(|it| it.0 != commits));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chaos::traffic::Armed;

    #[test]
    fn only_a_check_back_that_differs_from_the_dropped_outcome_contradicts_it() {
        for (commits, answer) in [(true, true), (true, false), (false, true), (false, false)] {
            let mut traffic = Traffic::default();
            let (at, lasts) = Default::default();
            let faults = [Action::DropTransactionCommit, Action::DropTransactionRollback];
            traffic.armed.extend(faults.map(|action| Armed { action, protocol: None, at, lasts }));
            traffic.transactions.open(&Message::new("Orders", "id", Vec::new(), b""));
            assert!(!traffic.end_transaction(Protocol::Grpc, "id", commits, false));
            assert!(traffic.end_transaction(Protocol::Grpc, "id", answer, true));
            assert_eq!(traffic.transactions.contradicted.len(), usize::from(commits != answer));
            assert!(traffic.transactions.dropped.is_empty());
        }
    }
}
