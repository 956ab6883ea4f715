//! The proposal outcomes of the released API. Each is a view of a [`WriteOutcome`].

use raft_log::LogIndex;
use raftmq_replication::machine::Refusal;

use crate::write::{Stored, WriteError, WriteOutcome, Written};

pub type CommandReply = Box<dyn FnOnce(CommandOutcome) + Send>;
pub type DeliveryReply = Box<dyn FnOnce(DeliveryOutcome) + Send>;
pub type SendReply = Box<dyn FnOnce(SendOutcome) + Send>;
pub type TransactionReply = Box<dyn FnOnce(TransactionOutcome) + Send>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandOutcome {
    Applied { index: LogIndex },
    Refused(Refusal),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeliveryOutcome {
    Delivered { discarded: usize },
    Void,
    Refused(Refusal),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SendOutcome {
    Stored(Stored),
    TopicNotFound,
    Refused(Refusal),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TransactionOutcome {
    Done(Option<Stored>),
    NotOpen,
    TopicNotFound,
    Refused(Refusal),
}

pub(super) fn of_command(outcome: WriteOutcome) -> CommandOutcome {
    match outcome {
        Ok(Written::Applied { index, .. }) => CommandOutcome::Applied { index },
        Err(WriteError::Refused(refusal)) => CommandOutcome::Refused(refusal),
        _ => unreachable!("a command has neither a guard nor records"),
    }
}

pub(super) fn of_delivery(outcome: WriteOutcome) -> DeliveryOutcome {
    match outcome {
        Ok(Written::Applied { discarded, .. }) => DeliveryOutcome::Delivered { discarded },
        Ok(Written::Stored(_)) => DeliveryOutcome::Delivered { discarded: 0 },
        Err(WriteError::Stale | WriteError::TopicNotFound) => DeliveryOutcome::Void,
        Err(WriteError::Refused(refusal)) => DeliveryOutcome::Refused(refusal),
    }
}

pub(super) fn of_send(outcome: WriteOutcome) -> SendOutcome {
    match outcome {
        Err(WriteError::Stale) => SendOutcome::Refused(Refusal::NotLeader { leader: None }),
        other => of_transaction(other).into(),
    }
}

pub(super) fn of_transaction(outcome: WriteOutcome) -> TransactionOutcome {
    match outcome {
        Ok(Written::Stored(stored)) => TransactionOutcome::Done(Some(stored)),
        Ok(Written::Applied { .. }) => TransactionOutcome::Done(None),
        Err(WriteError::Stale) => TransactionOutcome::NotOpen,
        Err(WriteError::TopicNotFound) => TransactionOutcome::TopicNotFound,
        Err(WriteError::Refused(refusal)) => TransactionOutcome::Refused(refusal),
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
