//! Proposals that open, check or end transactions, and their outcomes.

use std::sync::Arc;

use raftmq_protocol::topic::TopicConfig;
use raftmq_replication::machine::{Refusal, Urgency};

use super::CommandOutcome;
use super::messages::{NewMessage, SendOutcome, Stored};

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
    pub(crate) fn weight(&self) -> usize {
        self.message.as_ref().map_or(0, |placed| placed.message.weight())
    }

    pub(crate) fn urgency(&self) -> Urgency {
        match (&self.change, &self.message) {
            // Retention waits for this change.
            (TransactionChange::Keep { .. }, _) => Urgency::MakesRoom,
            (_, None) => Urgency::Small,
            (_, Some(_)) => Urgency::Ordinary,
        }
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
