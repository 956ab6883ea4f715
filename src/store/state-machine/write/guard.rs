//! Guards: the preconditions under which a write is appended to the log.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use raft_log::{LogIndex, Position, Term};
use raftmq_protocol::gateway::Gateway;

use super::advance::Advance;
use super::messages::NewMessage;
use crate::state::{Carry, Pipeline, RewindTime, Row, TimerProgress};

/// A write's precondition, evaluated against the state including in-flight entries. The write's own commands invalidate
/// the precondition, so a guarded write is idempotent.
pub enum Guard {
    /// Requires only that the queue has not moved to another group.
    None,
    /// Requires that the delivery cursor is at the start of `advance`, and that `due_ms` has been reached.
    Advance { advance: Advance, due_ms: i64 },
    /// Sets the log's time back. Requires that the timer cursor is at `timers`.
    Rewind { rewind: RewindTime, timers: TimerProgress },
    /// Requires that the transaction is open. The write has at most one message.
    Transaction(TransactionChange),
    /// Requires that the write's single queue has been mirrored from the cluster `origin` exactly up to the start of
    /// `span`.
    Mirror { origin: Arc<str>, span: Range<i64> },
    /// The pipeline input of each message, if any; inputs are distinct. A message whose input already has an output is
    /// dropped. The response then has no queue offset, and position 0 for that message.
    Outputs(Vec<Option<Input>>),
    /// Requires that the queue's rewritten ranges are unchanged since they were read.
    Rewrite(Box<RewritePart>),
    /// Requires that the term is still the one in which the gateway read its rows.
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
        /// If this resumes an abandoned transaction, the offset of its abandoned message.
        resumes: Option<i64>,
    },
    /// Ends a transaction. The message is the committed one, if there is one.
    End { transaction: i64 },
    /// Keeps a transaction open while its half message is removed. The message is a copy of the half message.
    Keep { transaction: i64 },
    /// Records a status check of these transactions. Some may have ended meanwhile.
    Check {
        transactions: Vec<i64>,
        /// The delay until the next status check.
        check_after_ms: i64,
    },
}

/// The input message from which a pipeline output was derived.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Input {
    /// The pipeline, which includes the input's queue.
    pub pipeline: Pipeline,
    pub offset: i64,
    /// The input's log position, which identifies its topic's incarnation.
    pub position: Position,
}

/// The rewritten records that replace an offset range of a queue.
pub struct RewritePart {
    /// The command. The rewritten range's position is not yet set.
    pub(crate) carry: Carry,
    /// The surviving records, as they were read.
    pub(crate) records: Vec<u8>,
    pub(crate) record_count: usize,
    /// The position at which the topic was created.
    pub(crate) created_position: Position,
    /// The last applied entry before the queue was read.
    pub(crate) read_at: LogIndex,
}

/// One atomic update by a gateway: row changes and messages.
pub struct GatewayStep {
    pub gateway: Gateway,
    /// The term in which the gateway read its rows. They may be stale in a later term.
    pub term: Term,
    /// The rows that change.
    pub rows: Vec<Row>,
    /// The messages. They enter light queues in this order.
    pub messages: Vec<GatewayMessage>,
    /// The light queues that are never read again.
    pub ended_queues: BTreeSet<u64>,
}

pub struct GatewayMessage {
    /// Its topic. The gateways' own topics are created when they are needed.
    pub topic: Arc<str>,
    /// Messages with the same number go to the same queue of the topic.
    pub spread: u32,
    /// Gateway queues to dispatch the message to, in addition to those that routes match.
    pub queues: Vec<u64>,
    pub message: NewMessage,
}
