//! Open transactions: half messages that no producer has committed or rolled back yet.
//!
//! A half message is stored in queue 0 of the half topic, and its offset there is the transaction id. The entry that
//! ends a transaction also holds the committed message, if any.
//!
//! Invariant: a transaction ends once. An entry that ends, checks or keeps a transaction that is not open is void as a
//! whole. So a message is committed at most once, despite leader changes and retries.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_log::Position;

use super::State;
use super::command::{
    CheckTransactions, Command, EndTransaction, KeepTransaction, Kind, OpenTransaction,
};
use super::cow_map::CowMap;
use super::fit::Misfit;
use super::invariants::{Violation, holds};
use super::snapshot::Key;

/// Number of consecutive transaction ids per snapshot item.
const ITEM_TRANSACTIONS: i64 = 256;

/// An open transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// The producer group that may end the transaction and receives its status checks.
    pub producer_group: Arc<str>,
    /// Position of the entry that holds its half message.
    pub position: Position,
    /// Offset of the half message. Differs from the transaction id once the message was rewritten to survive retention.
    pub half_offset: i64,
    /// Number of status checks so far.
    pub checks: u32,
    /// Time of the next status check.
    pub check_at_ms: i64,
}

/// All open transactions, by id.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Transactions {
    open: CowMap<i64, Transaction>,
    /// The open transactions, ordered by the time of their next status check.
    due: CowMap<(i64, i64), ()>,
    /// Number of open transactions per producer group. The keys also intern the group names.
    groups: BTreeMap<Arc<str>, usize>,
    /// Abandoned transactions that were resumed: maps the abandoned message's offset to the position of the resuming
    /// entry. Kept while the log may still hold that message.
    pub(super) resumed: BTreeMap<i64, Position>,
}

impl Transactions {
    /// Returns a transaction, if it is open.
    pub fn get(&self, transaction: i64) -> Option<&Transaction> {
        self.open.get(&transaction)
    }

    /// Iterates over the open transactions.
    pub fn iter(&self) -> impl Iterator<Item = (i64, &Transaction)> {
        self.open.iter().map(|(offset, transaction)| (*offset, transaction))
    }

    /// Returns the number of open transactions.
    pub fn count(&self) -> usize {
        self.open.len()
    }

    /// Returns the number of open transactions per producer group.
    pub fn groups(&self) -> impl Iterator<Item = (&Arc<str>, usize)> {
        self.groups.iter().map(|(group, count)| (group, *count))
    }

    /// Returns the transactions due for a status check, earliest first, and the time at which the next becomes due.
    pub fn due(&self, now_ms: i64, count_max: usize) -> (Vec<i64>, Option<i64>) {
        let due = self.due.range(..=(now_ms, i64::MAX)).take(count_max);
        let due = due.map(|((_, transaction), ())| *transaction).collect();
        let next = self.due.range((now_ms.saturating_add(1), i64::MIN)..).next();
        (due, next.map(|((check_at_ms, _), ())| *check_at_ms))
    }

    /// Returns the open transactions whose half messages are stored before `position`.
    pub fn below(&self, position: Position) -> impl Iterator<Item = i64> + '_ {
        let below = self.open.iter().filter(move |(_, open)| open.position < position);
        below.map(|(transaction, _)| *transaction)
    }

    /// Returns whether an abandoned transaction has been resumed.
    pub fn is_resumed(&self, given_up_offset: i64) -> bool {
        self.resumed.contains_key(&given_up_offset)
    }

    /// Validates an entry's transaction commands, in order.
    pub(super) fn check(&self, commands: &[Command]) -> Result<(), Misfit> {
        // Whether each transaction is open after the entry's commands so far.
        let mut is_open: BTreeMap<i64, bool> = BTreeMap::new();
        let mut expect = |transaction: i64, expected: bool, after: bool| {
            let open = is_open.entry(transaction).or_insert(self.open.contains_key(&transaction));
            if std::mem::replace(open, after) == expected {
                return Ok(());
            }
            let expected = if expected { "open" } else { "new" };
            Err(Misfit::Transaction { transaction, expected })
        };
        for command in commands {
            match &command.kind {
                Some(Kind::OpenTransaction(opened)) => {
                    expect(opened.transaction, false, true)?;
                    if opened.resumes.is_some_and(|offset| self.is_resumed(offset)) {
                        return Err(Misfit::Resumed { transaction: opened.transaction });
                    }
                }
                Some(Kind::EndTransaction(ended)) => expect(ended.transaction, true, false)?,
                Some(Kind::KeepTransaction(kept)) => expect(kept.transaction, true, true)?,
                Some(Kind::CheckTransactions(checked)) => {
                    for transaction in &checked.transactions {
                        expect(*transaction, true, true)?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    pub(super) fn insert(&mut self, offset: i64, mut transaction: Transaction) {
        let group = Arc::clone(&transaction.producer_group);
        if let Some((known, _)) = self.groups.get_key_value(&group) {
            transaction.producer_group = Arc::clone(known);
        }
        *self.groups.entry(group).or_default() += 1;
        self.due.insert((transaction.check_at_ms, offset), ());
        self.open.insert(offset, transaction);
    }

    fn remove(&mut self, offset: i64) {
        // An earlier retention command in the same entry may have ended the transaction.
        let Some(removed) = self.open.remove(&offset) else { return };
        self.due.remove(&(removed.check_at_ms, offset));
        if let Some(count) = self.groups.get_mut(&removed.producer_group) {
            *count -= 1;
            if *count == 0 {
                self.groups.remove(&removed.producer_group);
            }
        }
    }

    /// Iterates over the transactions in one snapshot item.
    pub(super) fn of_item(&self, item: i64) -> impl Iterator<Item = (i64, &Transaction)> {
        let first = item * ITEM_TRANSACTIONS;
        let open = self.open.range(first..first.saturating_add(ITEM_TRANSACTIONS));
        open.map(|(offset, transaction)| (*offset, transaction))
    }

    /// Checks that a snapshot item's transactions are indexed by check time and by producer group.
    pub(super) fn check_item(&self, item: i64) -> Result<(), Violation> {
        holds(self.due.len() == self.open.len(), "only open transactions are checked")?;
        self.of_item(item).try_for_each(|(offset, open)| {
            holds(
                self.due.contains_key(&(open.check_at_ms, offset)),
                "an open transaction is checked",
            )?;
            holds(self.groups.contains_key(&open.producer_group), "its producer group is known")
        })
    }

    /// Iterates over the numbers of the non-empty snapshot items.
    pub(super) fn items(&self) -> impl Iterator<Item = i64> + '_ {
        let mut last = None;
        let items = self.open.keys().map(|offset| item_of(*offset));
        items.filter(move |item| last.replace(*item) != Some(*item))
    }
}

fn item_of(offset: i64) -> i64 {
    offset.div_euclid(ITEM_TRANSACTIONS)
}

impl State {
    /// Returns the open transactions.
    pub fn transactions(&self) -> &Transactions {
        &self.transactions
    }

    pub(super) fn open_transaction(&mut self, at: Position, command: &OpenTransaction) {
        let transaction = Transaction {
            producer_group: Arc::from(&*command.producer_group),
            position: at,
            half_offset: command.transaction,
            checks: 0,
            check_at_ms: command.check_at_ms,
        };
        self.transactions.insert(command.transaction, transaction);
        self.transaction_changed(command.transaction);
        if let Some(offset) = command.resumes {
            self.transactions.resumed.insert(offset, at);
            self.changed.insert(Key::ResumedTransactions);
        }
    }

    pub(super) fn check_transactions(&mut self, command: &CheckTransactions) {
        for offset in &command.transactions {
            let transactions = &mut self.transactions;
            let Some(transaction) = transactions.open.get_mut(offset) else { continue };
            transactions.due.remove(&(transaction.check_at_ms, *offset));
            transaction.checks += 1;
            transaction.check_at_ms = command.check_at_ms;
            transactions.due.insert((transaction.check_at_ms, *offset), ());
            self.transaction_changed(*offset);
        }
    }

    pub(super) fn move_check_times(&mut self, moved: impl Fn(i64) -> i64) {
        for &(check_at_ms, offset) in std::mem::take(&mut self.transactions.due).keys() {
            let Some(transaction) = self.transactions.open.get_mut(&offset) else { continue };
            transaction.check_at_ms = moved(check_at_ms);
            self.transactions.due.insert((transaction.check_at_ms, offset), ());
            self.transaction_changed(offset);
        }
    }

    pub(super) fn end_transaction(&mut self, command: &EndTransaction) {
        self.transactions.remove(command.transaction);
        self.transaction_changed(command.transaction);
    }

    pub(super) fn keep_transaction(&mut self, at: Position, command: &KeepTransaction) {
        if let Some(transaction) = self.transactions.open.get_mut(&command.transaction) {
            transaction.position = at;
            transaction.half_offset = command.half_offset;
            self.transaction_changed(command.transaction);
        }
    }

    /// Ends, without an outcome, the transactions whose half messages retention deletes.
    pub(super) fn retain_transactions(&mut self, position: Position) {
        let lost: Vec<i64> = self.transactions.below(position).collect();
        for offset in &lost {
            self.transactions.remove(*offset);
            self.transaction_changed(*offset);
        }
        if !lost.is_empty() {
            tracing::error!(
                count = lost.len(), first = lost[0], %position,
                "open transactions end without an outcome: the disk was too full to keep their messages"
            );
        }
        let before = self.transactions.resumed.len();
        self.transactions.resumed.retain(|_, resumed_at| *resumed_at >= position);
        if self.transactions.resumed.len() < before {
            self.changed.insert(Key::ResumedTransactions);
        }
    }

    fn transaction_changed(&mut self, offset: i64) {
        self.changed.insert(Key::Transactions(item_of(offset)));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;
    use crate::state::CommandBatch;

    fn batch(commands: Vec<Command>) -> CommandBatch {
        CommandBatch { commands, store_timestamp_ms: 1 }
    }

    fn apply(state: &mut State, at: u64, commands: Vec<Command>) {
        let batch = batch(commands);
        assert_eq!(state.check_entry(Position(at), &batch, &[]), Ok(()));
        state.apply_entry(Position(at), &batch, &[]);
        *state = State::restore(&state.snapshot()).unwrap();
    }

    fn misfit(state: &State, commands: Vec<Command>) -> Misfit {
        state.check_entry(Position(1_000), &batch(commands), &[]).unwrap_err()
    }

    fn open(transaction: i64, check_at_ms: i64) -> Command {
        Command::open_transaction(transaction, "p", check_at_ms, None)
    }

    /// Transactions 0 to 2, one in each entry.
    fn with_three() -> State {
        let mut state = State::default();
        for (at, transaction, check_at_ms) in [(100, 0, 30), (200, 1, 10), (300, 2, 20)] {
            apply(&mut state, at, vec![open(transaction, check_at_ms)]);
        }
        state
    }

    #[test]
    fn a_transaction_cannot_be_opened_or_ended_twice() {
        let mut state = with_three();
        let end = || vec![Command::end_transaction(1)];
        apply(&mut state, 400, end());
        assert_eq!((state.transactions().get(1), state.transactions().count()), (None, 2));
        let not_open = Misfit::Transaction { transaction: 1, expected: "open" };
        assert_eq!(misfit(&state, end()), not_open);
        assert_eq!(misfit(&state, vec![Command::check_transactions(vec![0, 1], 9)]), not_open);
        assert_eq!(misfit(&state, vec![Command::keep_transaction(1, 7)]), not_open);
        let twice = vec![Command::end_transaction(0), Command::end_transaction(0)];
        assert_eq!(misfit(&state, twice), Misfit::Transaction { transaction: 0, expected: "open" });
        let known = Misfit::Transaction { transaction: 2, expected: "new" };
        assert_eq!(misfit(&state, vec![open(2, 5)]), known);
    }

    #[test]
    fn transaction_checks_come_due_in_time_order_and_are_counted() {
        let mut state = with_three();
        assert_eq!(state.transactions().due(5, 9), (vec![], Some(10)));
        assert_eq!(state.transactions().due(20, 9), (vec![1, 2], Some(30)));
        assert_eq!(state.transactions().due(99, 2), (vec![1, 2], None));
        apply(&mut state, 400, vec![Command::check_transactions(vec![1, 2], 40)]);
        assert_eq!(state.transactions().due(40, 9), (vec![0, 1, 2], None));
        assert_eq!(state.transactions().groups().collect::<Vec<_>>(), [(&Arc::from("p"), 3)]);
        let checks = state.transactions().iter().map(|(_, open)| open.checks);
        assert_eq!(checks.collect::<Vec<_>>(), [0, 1, 1]);
    }

    #[test]
    fn retention_drops_an_open_transaction_unless_its_half_message_was_reappended() {
        let mut state = with_three();
        assert_eq!(state.transactions().below(Position(300)).collect::<Vec<_>>(), [0, 1]);
        apply(&mut state, 400, vec![Command::keep_transaction(0, 3)]);
        apply(&mut state, 500, vec![Command::retain(Position(300))]);
        let open: Vec<_> = state.transactions().iter().map(|(o, t)| (o, t.half_offset)).collect();
        assert_eq!(open, [(0, 3), (2, 2)]);
        assert_eq!(state.transactions().due(99, 9), (vec![2, 0], None));
    }

    #[test]
    fn ending_a_transaction_is_valid_when_retention_drops_it_in_the_same_log_entry() {
        let mut state = with_three();
        apply(&mut state, 400, vec![Command::retain(Position(300)), Command::end_transaction(0)]);
        assert_eq!(state.transactions().count(), 1);
    }

    #[test]
    fn an_abandoned_transaction_can_be_resumed_only_once() {
        let mut state = State::default();
        let resume = |transaction| vec![Command::open_transaction(transaction, "p", 5, Some(7))];
        apply(&mut state, 100, resume(4));
        assert_eq!(misfit(&state, resume(5)), Misfit::Resumed { transaction: 5 });
        apply(&mut state, 200, vec![Command::retain(Position(100))]);
        assert!(state.transactions().is_resumed(7));
        apply(&mut state, 300, vec![Command::retain(Position(101))]);
        assert!(!state.transactions().is_resumed(7), "its message is gone");
    }

    #[test]
    fn a_truncated_checkpoint_record_of_transactions_is_rejected() {
        let mut state = State::default();
        apply(&mut state, 100, vec![open(600, 5), open(601, 5)]);
        let transactions = state.transactions();
        assert_eq!(transactions.items().collect::<Vec<_>>(), [2]);
        let item = transactions.encode_item(2).unwrap();
        let mut read = Transactions::default();
        read.read_item(&item).unwrap();
        assert_eq!(&read, transactions);
        // Truncate the last field, which holds the groups of both transactions.
        let short = &item[..item.len() - 4];
        assert!(Transactions::default().read_item(short).is_err());
    }
}
