//! Proposals of request processors to the group, and their outcomes.
//!
//! Invariant: the `reply` of each proposal is called exactly once. It gets the outcome after this member applied
//! the entry, or a refusal. Only [`Refusal::Unknown`] leaves open whether the proposal took effect.

use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use raft_log::{LogIndex, Position};
use raftmq_protocol::record;
use raftmq_protocol::topic::TopicConfig;
use raftmq_replication::machine::Refusal;
use smallvec::SmallVec;

use super::dedup::KeyedProposal;
use super::delivery::{DeliveryOutcome, DeliveryProposal};
use super::mirrored::Copies;
use super::transactions::{TransactionOutcome, TransactionProposal};
use crate::state::Command;
use crate::state::audit::AuditRecord;

/// About how many bytes of memory a proposal takes beside its content.
pub(crate) const OVERHEAD_BYTES: usize = 256;

/// Called with the outcome of a send. It runs on the task that applies entries, so it must not block.
pub type SendReply = Box<dyn FnOnce(SendOutcome) + Send>;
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

/// Messages for one queue, stored in their order and in one entry.
pub struct MessagesProposal {
    /// The topic.
    pub topic: Arc<str>,
    /// Topics that the same entry creates if they do not exist: the topic above, or the destination of delayed
    /// messages.
    pub create_topics: Vec<Arc<TopicConfig>>,
    /// The messages, at least one.
    pub messages: SmallVec<[NewMessage; 1]>,
    /// The queue. If it is negative, the leader takes the topic's queues in turn.
    pub queue_id: i32,
    /// Called with the outcome.
    pub reply: SendReply,
}

/// A message that has no place in the log yet.
#[derive(Debug, Clone)]
pub struct NewMessage {
    /// The user's flag, opaque.
    pub flag: i32,
    /// System flags. The bits for the type of each address are set when the message is stored.
    pub sys_flag: i32,
    /// Time at which the producer created the message.
    pub born_timestamp_ms: i64,
    /// Address from which the producer connected.
    pub born_host: SocketAddr,
    /// Address of this broker.
    pub store_host: SocketAddr,
    /// Number of failed attempts to consume the message.
    pub reconsume_times: i32,
    /// Position of the half message of a transaction, zero otherwise.
    pub prepared_transaction_offset: i64,
    /// Body.
    pub body: Bytes,
    /// Property string.
    pub properties: Bytes,
}

/// The outcome of a send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SendOutcome {
    /// Committed, and visible to consumers.
    Stored(Stored),
    /// The topic does not exist and was not to be created. Nothing was written.
    TopicNotFound,
    /// The proposal was refused.
    Refused(Refusal),
}

/// The places at which messages were stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    /// The queue.
    pub queue_id: i32,
    /// Queue offset of the first message; the others follow without a gap.
    pub first_queue_offset: i64,
    /// Position of the first message.
    pub first_position: Position,
    /// Positions of the other messages.
    pub more_positions: Vec<Position>,
    /// Time at which the messages were stored.
    pub store_timestamp_ms: i64,
    /// An earlier send stored the first message.
    pub is_copy: bool,
}

impl Stored {
    /// Position of each message.
    pub fn positions(&self) -> impl Iterator<Item = Position> + '_ {
        std::iter::once(self.first_position).chain(self.more_positions.iter().copied())
    }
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
    pub(super) sends: Vec<(SendReply, Stored)>,
    pub(super) commands: Vec<CommandReply>,
}

impl GroupPending {
    /// Answers all callers: the entry is applied.
    pub(super) fn applied(self, index: LogIndex) {
        for (reply, stored) in self.sends {
            reply(SendOutcome::Stored(stored));
        }
        for reply in self.commands {
            reply(CommandOutcome::Applied { index });
        }
    }

    /// Answers all callers with a refusal.
    pub(super) fn refused(self, refusal: &Refusal) {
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
    pub(super) fn weight(&self) -> usize {
        match self {
            Proposal::Messages(messages) => messages.messages.iter().map(NewMessage::weight).sum(),
            Proposal::Delivery(delivery) => delivery.weight() + OVERHEAD_BYTES,
            Proposal::Transaction(transaction) => transaction.weight() + OVERHEAD_BYTES,
            Proposal::Keyed(keyed) => keyed.proposal.weight(),
            Proposal::Copies(copies) => {
                copies.due.messages.iter().map(NewMessage::weight).sum::<usize>() + OVERHEAD_BYTES
            }
            Proposal::Noted(noted) => {
                noted.command.encoded_len() + noted.note.encoded_len() + OVERHEAD_BYTES
            }
            Proposal::Command { command, .. } => command.encoded_len() + OVERHEAD_BYTES,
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
            Proposal::Noted(noted) => (noted.reply)(CommandOutcome::Refused(refusal)),
            Proposal::Command { reply, .. } => reply(CommandOutcome::Refused(refusal)),
        }
    }
}

/// Bytes of the records that the messages become in a topic; none when a field does not fit its record.
pub(super) fn records_bytes(topic: &str, messages: &[NewMessage]) -> Option<usize> {
    messages.iter().try_fold(0, |sum, message| {
        let parts = message.parts(topic);
        parts.check().ok()?;
        Some(sum + parts.encoded_len())
    })
}

impl NewMessage {
    /// A copy of a stored message that this broker is to store again. `stored` holds the record.
    pub fn like(record: &record::RecordView<'_>, stored: &Bytes, store_host: SocketAddr) -> Self {
        NewMessage {
            flag: record.flag,
            sys_flag: record.sys_flag,
            born_timestamp_ms: record.born_timestamp_ms,
            born_host: record.born_host,
            store_host,
            reconsume_times: record.reconsume_times,
            prepared_transaction_offset: record.prepared_transaction_offset,
            body: stored.slice_ref(record.body),
            properties: stored.slice_ref(record.properties),
        }
    }

    /// About how many bytes the message takes in memory.
    pub(super) fn weight(&self) -> usize {
        self.body.len() + self.properties.len() + OVERHEAD_BYTES
    }

    /// The fields of the message's record, without its place in the log.
    pub(super) fn parts<'a>(&'a self, topic: &'a str) -> record::RecordParts<'a> {
        record::RecordParts {
            queue_id: 0,
            flag: self.flag,
            queue_offset: 0,
            physical_offset: 0,
            sys_flag: self.sys_flag,
            born_timestamp_ms: self.born_timestamp_ms,
            born_host: self.born_host,
            store_timestamp_ms: 0,
            store_host: self.store_host,
            reconsume_times: self.reconsume_times,
            prepared_transaction_offset: self.prepared_transaction_offset,
            body: &self.body,
            topic,
            properties: &self.properties,
        }
    }
}
