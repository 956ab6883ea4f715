//! Proposals of request processors to the group, and their outcomes.
//!
//! Invariant: the `reply` of each proposal is called exactly once. It gets the outcome after this member applied
//! the entry, or a refusal. Only [`Refusal::Unknown`] leaves open whether the proposal took effect.

pub(crate) mod carry;
pub(crate) mod delivery;
pub(crate) mod gateway;
pub(crate) mod messages;
pub(crate) mod outputs;
pub(crate) mod transaction;

use std::sync::Arc;

use prost::Message as _;
use raft_log::LogIndex;
use raftmq_replication::machine::Refusal;

use self::carry::CarryProposal;
use self::delivery::{Copies, DeliveryOutcome, DeliveryProposal};
use self::gateway::GatewayProposal;
use self::messages::{
    MessagesProposal, NewMessage, OVERHEAD_BYTES, SendOutcome, SendReply, Stored,
};
use self::outputs::OutputsProposal;
use self::transaction::{TransactionChange, TransactionOutcome, TransactionProposal};
use super::dedup::key::MessageKey;
use crate::state::Command;
use crate::state::audit::AuditRecord;

/// Called with the outcome of a command; must not block either.
pub type CommandReply = Box<dyn FnOnce(CommandOutcome) + Send>;

/// A change that a processor proposes to the group.
pub enum Proposal {
    /// Stores messages.
    Messages(MessagesProposal),
    /// Delivers delayed messages.
    Delivery(DeliveryProposal),
    /// Opens, checks or ends transactions.
    Transaction(TransactionProposal),
    /// Stores messages, unless they are stored already.
    Keyed(KeyedProposal),
    /// Stores the copies that a mirror brings.
    Copies(Box<Copies>),
    /// Stores messages, unless their inputs have their outputs already.
    Outputs(Box<OutputsProposal>),
    /// Stores messages again before retention removes them.
    Carry(Box<CarryProposal>),
    /// Changes a gateway's rows, and stores its messages.
    Gateway(Box<GatewayProposal>),
    /// Changes the state for an operator.
    Noted(Box<NotedProposal>),
    /// Changes the state.
    Command {
        /// The change.
        command: Command,
        /// Called with the outcome.
        reply: CommandReply,
    },
}

/// A change by an operator, with its record in the same entry.
pub struct NotedProposal {
    /// The change.
    pub command: Command,
    /// What is recorded.
    pub note: AuditRecord,
    /// Called with the outcome.
    pub reply: CommandReply,
}

/// The outcome of a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CommandOutcome {
    /// The command is part of the state.
    Applied {
        /// The entry that holds the command.
        index: LogIndex,
    },
    /// The command was refused.
    Refused(Refusal),
}

/// The callers that wait for one entry.
#[derive(Default)]
pub struct GroupPending {
    pub(crate) sends: Vec<(SendReply, Stored)>,
    pub(crate) commands: Vec<CommandReply>,
}

impl GroupPending {
    /// Answers all callers: the entry is applied.
    pub(crate) fn applied(self, index: LogIndex) {
        for (reply, stored) in self.sends {
            reply(SendOutcome::Stored(stored));
        }
        for reply in self.commands {
            reply(CommandOutcome::Applied { index });
        }
    }

    /// Answers all callers with a refusal.
    pub(crate) fn refused(self, refusal: &Refusal) {
        for (reply, _) in self.sends {
            reply(SendOutcome::Refused(refusal.clone()));
        }
        for reply in self.commands {
            reply(CommandOutcome::Refused(refusal.clone()));
        }
    }
}

impl Proposal {
    /// About how many bytes the proposal takes in memory. Never zero: the queue wakes nobody for a proposal without
    /// weight.
    pub(crate) fn weight(&self) -> usize {
        match self {
            Proposal::Messages(messages) => messages.messages.iter().map(NewMessage::weight).sum(),
            Proposal::Delivery(delivery) => delivery.weight() + OVERHEAD_BYTES,
            Proposal::Transaction(transaction) => transaction.weight() + OVERHEAD_BYTES,
            Proposal::Keyed(keyed) => keyed.proposal.weight(),
            Proposal::Copies(copies) => {
                copies.due.messages.iter().map(NewMessage::weight).sum::<usize>() + OVERHEAD_BYTES
            }
            Proposal::Outputs(outputs) => {
                outputs.messages.messages.iter().map(|it| it.weight() + OVERHEAD_BYTES).sum()
            }
            Proposal::Carry(carry) => carry.part.records.len() + OVERHEAD_BYTES,
            Proposal::Gateway(step) => step.weight() + OVERHEAD_BYTES,
            Proposal::Noted(noted) => {
                noted.command.encoded_len() + noted.note.encoded_len() + OVERHEAD_BYTES
            }
            Proposal::Command { command, .. } => command.encoded_len() + OVERHEAD_BYTES,
        }
    }

    /// Whether the proposal stores messages.
    pub fn has_records(&self) -> bool {
        match self {
            Proposal::Messages(_)
            | Proposal::Copies(_)
            | Proposal::Outputs(_)
            | Proposal::Carry(_) => true,
            Proposal::Delivery(delivery) => !delivery.messages.is_empty(),
            Proposal::Transaction(transaction) => transaction.message.is_some(),
            Proposal::Keyed(keyed) => keyed.proposal.has_records(),
            Proposal::Gateway(step) => !step.messages.is_empty(),
            Proposal::Noted(_) | Proposal::Command { .. } => false,
        }
    }

    /// Answers the caller with a refusal.
    pub fn refused(self, refusal: Refusal) {
        match self {
            Proposal::Messages(messages) => (messages.reply)(SendOutcome::Refused(refusal)),
            Proposal::Delivery(delivery) => (delivery.reply)(DeliveryOutcome::Refused(refusal)),
            Proposal::Transaction(transaction) => {
                (transaction.reply)(TransactionOutcome::Refused(refusal));
            }
            Proposal::Keyed(keyed) => keyed.proposal.refused(refusal),
            Proposal::Copies(copies) => (copies.reply)(DeliveryOutcome::Refused(refusal)),
            Proposal::Outputs(outputs) => (outputs.messages.reply)(SendOutcome::Refused(refusal)),
            Proposal::Carry(carry) => (carry.reply)(CommandOutcome::Refused(refusal)),
            Proposal::Gateway(step) => (step.reply)(CommandOutcome::Refused(refusal)),
            Proposal::Noted(noted) => (noted.reply)(CommandOutcome::Refused(refusal)),
            Proposal::Command { reply, .. } => reply(CommandOutcome::Refused(refusal)),
        }
    }
}

/// Messages for a topic that deduplicates.
pub struct KeyedProposal {
    /// The topic to which the messages were sent, even if they wait elsewhere.
    pub topic: Arc<str>,
    /// The key of each message.
    pub keys: Vec<MessageKey>,
    /// The proposal that stores the messages.
    pub proposal: Box<Proposal>,
}

impl KeyedProposal {
    /// A proposal that stores messages in `topic`. `keys` is empty if the topic does not deduplicate.
    pub fn wrap(topic: &Arc<str>, keys: Vec<MessageKey>, proposal: Proposal) -> Proposal {
        if keys.is_empty() {
            return proposal;
        }
        let (topic, proposal) = (Arc::clone(topic), Box::new(proposal));
        Proposal::Keyed(KeyedProposal { topic, keys, proposal })
    }

    /// Whether the messages come from a producer. Other messages were recognised when they began to wait.
    pub(crate) fn is_sent(&self) -> bool {
        match &*self.proposal {
            Proposal::Messages(_) => true,
            Proposal::Transaction(transaction) => {
                matches!(transaction.change, TransactionChange::Open { resumes: None, .. })
            }
            _ => false,
        }
    }

    pub(crate) fn into_reply(self) -> SendReply {
        match *self.proposal {
            Proposal::Messages(messages) => messages.reply,
            Proposal::Transaction(transaction) => {
                Box::new(move |outcome| (transaction.reply)(outcome.into()))
            }
            other => Box::new(move |_| other.refused(Refusal::Unknown)),
        }
    }
}
