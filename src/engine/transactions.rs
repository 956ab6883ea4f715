//! Writes changes to transactions into the log: a half message opens a transaction, which ends once.
//!
//! Invariant: one entry contains a change to a transaction and the message that belongs to it. The entry is written
//! only if the transaction is open, entries in flight included. So a second request to end it finds it ended.

use std::sync::Arc;

use raftmq_protocol::topic::TopicConfig;
use raftmq_replication::machine::{Refusal, Slot, Urgency};
use smallvec::smallvec;

use super::former_lives::Life;
use super::light_queues::Ahead;
use super::proposal::{
    CommandOutcome, MessagesProposal, NewMessage, Proposal, SendOutcome, Stored,
};
use super::sequencer::{Fit, GroupSequencer, Plan, Taken, encoded_bytes};
use super::timers;
use crate::state::Command;

/// Stands for an offset that is not known yet. No other offset takes more bytes when it is encoded.
const ANY_OFFSET: i64 = i64::MAX;

/// Called with the outcome of a change; must not block.
pub type TransactionReply = Box<dyn FnOnce(TransactionOutcome) + Send>;

/// A change to transactions.
pub struct TransactionProposal {
    /// The change.
    pub change: TransactionChange,
    /// The message that the same entry stores.
    pub message: Option<PlacedMessage>,
    /// Called with the outcome.
    pub reply: TransactionReply,
}

/// A message with its topic and queue.
#[derive(Debug, Clone)]
pub struct PlacedMessage {
    /// The topic.
    pub topic: Arc<str>,
    /// The queue.
    pub queue_id: i32,
    /// Topics that the same entry creates if they do not exist.
    pub create_topics: Vec<Arc<TopicConfig>>,
    /// The message.
    pub message: NewMessage,
}

/// A change to one or more transactions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionChange {
    /// Opens a transaction. The message is its half message.
    Open {
        /// The producer group whose members may end the transaction.
        producer_group: Arc<str>,
        /// The time from now until the producers are asked for the outcome.
        check_after_ms: i64,
        /// If a given-up transaction is opened again: the offset of its given-up message.
        resumes: Option<i64>,
    },
    /// Ends a transaction. The message is the committed one, if there is one.
    End {
        /// The transaction.
        transaction: i64,
    },
    /// Keeps a transaction open while its half message is removed. The message is a copy of the half message.
    Keep {
        /// The transaction.
        transaction: i64,
    },
    /// Notes that producers are asked about these transactions. Some of them may have ended meanwhile.
    Check {
        /// The transactions.
        transactions: Vec<i64>,
        /// The time from now until the transactions are due again.
        check_after_ms: i64,
    },
}

/// The outcome of a change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionOutcome {
    /// The change is applied, and its message is stored, if it has one.
    Done(Option<Stored>),
    /// The transaction has ended or is about to end, or a given-up transaction was already opened again. Nothing was
    /// written.
    NotOpen,
    /// The topic of the message does not exist and was not to be created, or it was deleted since the transaction
    /// began. Nothing was written.
    TopicNotFound,
    /// The change was refused.
    Refused(Refusal),
}

impl TransactionProposal {
    pub(super) fn weight(&self) -> usize {
        self.message.as_ref().map_or(0, |placed| placed.message.weight())
    }

    pub(super) fn urgency(&self) -> Urgency {
        match (&self.change, &self.message) {
            // Retention waits for this change.
            (TransactionChange::Keep { .. }, _) => Urgency::MakesRoom,
            (_, None) => Urgency::Small,
            (_, Some(_)) => Urgency::Ordinary,
        }
    }
}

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
            timers::postpone(topic, queue_id, messages, now_ms);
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

impl From<SendOutcome> for TransactionOutcome {
    fn from(outcome: SendOutcome) -> TransactionOutcome {
        match outcome {
            SendOutcome::Stored(stored) => TransactionOutcome::Done(Some(stored)),
            SendOutcome::TopicNotFound => TransactionOutcome::TopicNotFound,
            SendOutcome::Refused(refusal) => TransactionOutcome::Refused(refusal),
        }
    }
}

/// The outcome for the sender of a half message.
impl From<TransactionOutcome> for SendOutcome {
    fn from(outcome: TransactionOutcome) -> SendOutcome {
        match outcome {
            TransactionOutcome::Done(Some(stored)) => SendOutcome::Stored(stored),
            TransactionOutcome::TopicNotFound => SendOutcome::TopicNotFound,
            TransactionOutcome::Refused(refusal) => SendOutcome::Refused(refusal),
            // A new transaction is always open, and its message is stored with it, so these outcomes do not occur.
            TransactionOutcome::NotOpen | TransactionOutcome::Done(None) => {
                SendOutcome::Refused(Refusal::Unknown)
            }
        }
    }
}

impl From<CommandOutcome> for TransactionOutcome {
    fn from(outcome: CommandOutcome) -> TransactionOutcome {
        match outcome {
            CommandOutcome::Applied { .. } => TransactionOutcome::Done(None),
            CommandOutcome::Refused(refusal) => TransactionOutcome::Refused(refusal),
        }
    }
}
