//! The conditions under which a write enters the log.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use raft_log::{LogIndex, Position, Term};
use raftmq_protocol::gateway::Gateway;

use super::{Advance, NewMessage};
use crate::state::{Carry, Pipeline, Row};

/// What must hold behind all entries in flight. The write's entry also has the commands after which it holds no longer,
/// so a guarded write is idempotent.
pub enum Guard {
    /// No condition but that the queue has not moved to another group.
    None,
    /// The progress stands where the advance begins, and `due_ms` has come.
    Advance { advance: Advance, due_ms: i64 },
    /// The transaction is open. The write has at most one message.
    Transaction(TransactionChange),
    /// A mirror has copied the write's one queue from the cluster `origin` up to where the `span` of offsets begins.
    Mirror { origin: Arc<str>, span: Range<i64> },
    /// The input of each message, if it has one; no input is there twice. A message whose input has its output already
    /// is left out. The answer then has no queue offset, and position 0 for that message.
    Outputs(Vec<Option<Input>>),
    /// The queue is as it was read.
    Carry(Box<CarriedPart>),
    /// The term is the one in which the gateway has read its rows.
    Gateway(Box<GatewayStep>),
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

/// The input of one output.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Input {
    /// Its queue, and the way to the output.
    pub pipeline: Pipeline,
    /// Its offset.
    pub offset: i64,
    /// Its position, which tells to which life of its topic it belongs.
    pub position: Position,
}

/// What replaces a part of a queue.
pub struct CarriedPart {
    /// The command, without the stretch's position.
    pub(crate) carry: Carry,
    /// The records that stay, as they were read.
    pub(crate) records: Vec<u8>,
    pub(crate) record_count: usize,
    /// The position at which the topic was created.
    pub(crate) created_position: Position,
    /// The last applied entry before the queue was read.
    pub(crate) read_at: LogIndex,
}

/// One step of a gateway.
pub struct GatewayStep {
    /// The gateway.
    pub gateway: Gateway,
    /// The term in which it has read its rows. In a later term they may be others.
    pub term: Term,
    /// The rows that change.
    pub rows: Vec<Row>,
    /// The messages. They enter light queues in this order.
    pub messages: Vec<GatewayMessage>,
    /// The light queues that are never read again.
    pub ended_queues: BTreeSet<u64>,
}

/// A message of a gateway.
pub struct GatewayMessage {
    /// Its topic. The gateways' own topics are created when they are needed.
    pub topic: Arc<str>,
    /// Messages with the same number go to the same queue of the topic.
    pub spread: u32,
    /// The gateway's light queues that it enters, beside those to which routes lead it.
    pub queues: Vec<u64>,
    /// The message.
    pub message: NewMessage,
}
