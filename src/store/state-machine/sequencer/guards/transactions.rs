//! Writes changes to transactions into the log: a half message opens a transaction, which ends once.
//!
//! Invariant: one entry contains a change to a transaction and the message that belongs to it. The entry is written
//! only if the transaction is open, entries in flight included. So a second request to end it finds it ended.

use super::timers::postpone;
use crate::sequencer::GroupSequencer;
use crate::sequencer::incarnations::Incarnation;
use crate::sequencer::overlay::in_flight::Key;
use crate::state::{Command, Kind};
use crate::write::{Records, TransactionChange, WriteError};

/// A placeholder for an offset that is not yet assigned. No real offset has a longer encoding.
const ANY_OFFSET: i64 = i64::MAX;

impl GroupSequencer {
    pub(in crate::sequencer) fn guard_transaction(
        &mut self,
        change: &TransactionChange,
        records: &mut [Records],
        now_ms: i64,
    ) -> Result<Vec<Command>, WriteError> {
        let command = self.command_for(change, now_ms)?;
        if let [records] = records {
            assert_eq!(records.messages.len(), 1, "a transaction has one message");
            postpone(records, now_ms);
            let ends = matches!(change, TransactionChange::End { .. });
            if ends
                && self.incarnation_of(&records.topic, &records.messages[0]) != Incarnation::Present
            {
                return Err(WriteError::TopicNotFound);
            }
        }
        Ok(vec![command])
    }

    /// Puts the offset that a half message is about to get into its command.
    pub(in crate::sequencer) fn name_half_offset(
        &mut self,
        commands: &mut [Command],
        records: &mut [Records],
    ) {
        let ([command], [half]) = (commands, records) else { return };
        match &mut command.kind {
            Some(Kind::OpenTransaction(open)) => open.transaction = self.assign(half, 0).1,
            Some(Kind::KeepTransaction(keep)) => keep.half_offset = self.assign(half, 0).1,
            _ => {}
        }
    }

    fn command_for(&self, change: &TransactionChange, now_ms: i64) -> Result<Command, WriteError> {
        let state = self.shared.state.read();
        let is_open = |transaction: i64| self.overlay.is_open(transaction, &state);
        let command = match change {
            TransactionChange::Open { producer_group, check_after_ms, resumes } => {
                if resumes.is_some_and(|given_up| self.overlay.is_resumed(given_up, &state)) {
                    return Err(WriteError::Stale);
                }
                let check_at_ms = now_ms.saturating_add(*check_after_ms);
                Command::open_transaction(ANY_OFFSET, producer_group, check_at_ms, *resumes)
            }
            TransactionChange::End { transaction } if is_open(*transaction) => {
                Command::end_transaction(*transaction)
            }
            TransactionChange::Keep { transaction } if is_open(*transaction) => {
                Command::keep_transaction(*transaction, ANY_OFFSET)
            }
            TransactionChange::Check { transactions, check_after_ms } => {
                // Each status check counts toward abandoning the transaction, so a check proposed twice must count
                // once.
                let is_repeated = |transaction| {
                    let known = state.transactions().get(transaction);
                    known.is_some_and(|it| it.checks > 0 && it.check_at_ms > now_ms)
                        || self.overlay.in_flight.has(Key::Checked(transaction))
                };
                let open: Vec<i64> = transactions
                    .iter()
                    .copied()
                    .filter(|asked| is_open(*asked) && !is_repeated(*asked))
                    .collect();
                if open.is_empty() {
                    return Err(WriteError::Stale);
                }
                Command::check_transactions(open, now_ms.saturating_add(*check_after_ms))
            }
            TransactionChange::End { .. } | TransactionChange::Keep { .. } => {
                return Err(WriteError::Stale);
            }
        };
        Ok(command)
    }
}
