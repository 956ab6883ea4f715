//! Writes changes to transactions into the log: a half message opens a transaction, which ends once.
//!
//! Invariant: one entry contains a change to a transaction and the message that belongs to it. The entry is written
//! only if the transaction is open, entries in flight included. So a second request to end it finds it ended.

use raftmq_replication::machine::Slot;
use smallvec::smallvec;

use super::former_lives::Life;
use super::light_overlay::Ahead;
use super::postpone::postpone;
use super::proposal::Proposal;
use super::proposal::messages::MessagesProposal;
use super::proposal::transaction::{
    PlacedMessage, TransactionChange, TransactionOutcome, TransactionProposal,
};
use super::sequencer::{Fit, GroupSequencer, Plan, Taken, encoded_bytes};
use crate::state::Command;

/// Stands for an offset that is not known yet. No other offset takes more bytes when it is encoded.
const ANY_OFFSET: i64 = i64::MAX;

impl GroupSequencer {
    pub(super) fn take_transaction(
        &mut self,
        plan: &mut Plan,
        mut proposal: TransactionProposal,
        slot: &Slot<'_>,
    ) -> Taken {
        let now_ms = self.store_timestamp_ms(slot);
        let mut light_bytes = 0;
        if let Some(PlacedMessage { topic, queue_id, message, .. }) = &mut proposal.message {
            let messages = std::slice::from_mut(message);
            postpone(topic, queue_id, messages, now_ms);
            light_bytes = self.address(topic, messages, &mut Ahead::default());
        }
        let command = match self.command_for(&proposal.change, now_ms, ANY_OFFSET) {
            Ok(command) => command,
            Err(outcome) => {
                (proposal.reply)(outcome);
                return Taken::Yes;
            }
        };
        if let (TransactionChange::End { .. }, Some(placed)) = (&proposal.change, &proposal.message)
            && self.life_of(&placed.topic, &placed.message) != Life::Present
        {
            (proposal.reply)(TransactionOutcome::TopicNotFound);
            return Taken::Yes;
        }
        let bytes = encoded_bytes(&command) + light_bytes;
        let fit = match &proposal.message {
            Some(PlacedMessage { topic, create_topics, message, .. }) => {
                let messages = std::slice::from_ref(message);
                self.fit(plan, (topic, create_topics, messages), bytes, slot).map(Some)
            }
            None if plan.exceeds(bytes, slot.payload_bytes_target, false) => Fit::NextEntry,
            None => Fit::Yes(None),
        };
        let place = match fit {
            Fit::Yes(place) => place,
            Fit::NextEntry => return Taken::NextEntry(Proposal::Transaction(proposal)),
            Fit::No(outcome) => {
                (proposal.reply)(outcome.into());
                return Taken::Yes;
            }
        };
        let TransactionProposal { change, message, reply } = proposal;
        let mut offset = ANY_OFFSET;
        if let (Some(place), Some(placed)) = (place, message) {
            let messages = MessagesProposal {
                topic: placed.topic,
                create_topics: placed.create_topics,
                messages: smallvec![placed.message],
                queue_id: placed.queue_id,
                reply: Box::new(move |outcome| reply(outcome.into())),
            };
            offset = self.place_fitting(plan, place, messages);
        } else {
            plan.pending.commands.push(Box::new(move |outcome| reply(outcome.into())));
        }
        // The change was possible before, and nothing has changed since.
        if let Ok(command) = self.command_for(&change, now_ms, offset) {
            self.overlay.command(&command, &self.shared.state.read());
            plan.command(command);
        }
        Taken::Yes
    }

    /// The command for a change. `offset` is the queue offset of its message.
    fn command_for(
        &self,
        change: &TransactionChange,
        now_ms: i64,
        offset: i64,
    ) -> Result<Command, TransactionOutcome> {
        let state = self.shared.state.read();
        let is_open = |transaction: i64| self.overlay.is_open(transaction, &state);
        let command = match change {
            TransactionChange::Open { producer_group, check_after_ms, resumes } => {
                if resumes.is_some_and(|given_up| self.overlay.is_resumed(given_up, &state)) {
                    return Err(TransactionOutcome::NotOpen);
                }
                let check_at_ms = now_ms.saturating_add(*check_after_ms);
                Command::open_transaction(offset, producer_group, check_at_ms, *resumes)
            }
            TransactionChange::End { transaction } if is_open(*transaction) => {
                Command::end_transaction(*transaction)
            }
            TransactionChange::Keep { transaction } if is_open(*transaction) => {
                Command::keep_transaction(*transaction, offset)
            }
            TransactionChange::Check { transactions, check_after_ms } => {
                let open: Vec<i64> =
                    transactions.iter().copied().filter(|asked| is_open(*asked)).collect();
                if open.is_empty() {
                    return Err(TransactionOutcome::NotOpen);
                }
                Command::check_transactions(open, now_ms.saturating_add(*check_after_ms))
            }
            TransactionChange::End { .. } | TransactionChange::Keep { .. } => {
                return Err(TransactionOutcome::NotOpen);
            }
        };
        Ok(command)
    }
}
