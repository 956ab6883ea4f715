//! The context passed to protocol handlers: the broker, the connection buffers, and the current *step*, a batch of
//! writes that is proposed as one log entry.
//!
//! Invariant: a protocol starts no new work while [`Context::is_full`]. A step therefore exceeds its target size by at
//! most one unit of work, and fits in an entry.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use raftmq_base::log_throttle::LogThrottle;
use raftmq_protocol::gateway::{QUEUE_BYTES_MAX, queue_key};

use super::connections::{Connections, Output};
use super::host::{Host, StoredMessage};

/// Key of the row that stores the last allocated id.
pub(crate) const LAST_ID_KEY: &str = "id";
/// Maximum number of messages per step (write batch), because routing may add queue names to each message's properties.
const MESSAGES_MAX: usize = 512;
/// Maximum number of messages from one connection per step (write batch). All other clients, including RocketMQ
/// clients, wait for that step.
const FAIR_SHARE_MESSAGES: usize = 128;
/// Upper bound on a record's size excluding its body and properties.
const RECORD_BYTES: usize = 400;
/// Upper bound on a row's size excluding its key and value.
const ROW_BYTES: usize = 12;
/// A step's read budget, as a multiple of its write budget.
const READ_PER_STORED: usize = 64;

/// Size limits derived from the broker's configuration.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// Maximum size of a message body.
    pub message_bytes_max: usize,
    /// The size at which a step (write batch) accepts no more work.
    pub step_bytes_target: usize,
    /// Maximum bytes that one unit of work, such as a transaction, may add to a step. A maximum-size message always
    /// fits.
    pub work_bytes_max: usize,
}

/// A message to append to the log.
#[derive(Debug, Clone)]
pub struct Publication {
    /// The topic that stores the message.
    pub topic: Arc<str>,
    /// Partitioning hash: messages with the same value go to the same queue of the topic.
    pub spread: u32,
    /// The gateway queues that receive the message, in addition to those matched by routes.
    pub queues: Vec<u64>,
    /// The publisher's address.
    pub born_host: SocketAddr,
    /// The record's properties.
    pub properties: Bytes,
    /// The record's body.
    pub body: Bytes,
}

impl Publication {
    /// Returns an upper bound on the bytes that the message adds to an entry, excluding queue names added by routing.
    pub fn weight(&self) -> usize {
        self.body.len() + self.properties.len() + self.queues.len() * QUEUE_BYTES_MAX + RECORD_BYTES
    }
}

/// A batch of gateway writes that is proposed as one log entry, with the client output to send once it is applied.
#[derive(Debug, Default)]
pub struct Step {
    /// Changed rows of the gateway's replicated key-value table. `None` deletes a row.
    pub rows: BTreeMap<String, Option<Bytes>>,
    /// The messages to append.
    pub messages: Vec<Publication>,
    /// Deleted queues, which are never read again.
    pub ended_queues: BTreeSet<u64>,
    /// Output to send to clients once the step is applied.
    pub outputs: Vec<Output>,
    /// All that was charged to the budget, as a measure of work.
    pub(crate) charged_bytes: usize,
    /// The size of the patterns that fan-out checks have scanned.
    pub(crate) scanned_bytes: usize,
}

impl Step {
    /// Whether the step writes anything, and so needs a log entry.
    pub fn has_changes(&self) -> bool {
        !self.rows.is_empty() || !self.messages.is_empty()
    }
}

/// The state passed to protocol handlers: the broker, the connection buffers, and the write batch being built.
pub struct Context {
    /// The broker.
    pub host: Arc<dyn Host>,
    /// The broker's size limits.
    pub limits: Limits,
    /// The buffers of the connections.
    pub connections: Connections,
    /// False while the group is closed for reading. Consumers then have no room, as behind a full buffer.
    pub delivers: bool,
    pub(crate) step: Step,
    /// Sequence number of the step being built.
    pub(crate) number: u64,
    /// Sequence number of the last applied step.
    pub(crate) applied: u64,
    /// The bytes and messages that the current phase (reading or delivering) has added to the step.
    pub(crate) phase: (usize, usize),
    pub(crate) removed: u64,
    last_id: u64,
    throttle: LogThrottle,
}

impl Context {
    pub(crate) fn new(host: Arc<dyn Host>, limits: Limits, last_id: u64) -> Context {
        Context {
            host,
            limits,
            connections: Connections::new(limits.message_bytes_max),
            delivers: true,
            step: Step::default(),
            number: 1,
            applied: 0,
            phase: (0, 0),
            removed: 0,
            last_id,
            throttle: LogThrottle::default(),
        }
    }

    /// Allocates a nonzero id that is unique within this gateway across all terms.
    pub fn new_id(&mut self) -> u64 {
        self.new_ids(1)
    }

    /// Allocates `count` consecutive ids, and returns the first.
    pub fn new_ids(&mut self, count: u64) -> u64 {
        let first = self.last_id + 1;
        self.last_id += count;
        self.put(LAST_ID_KEY.to_owned(), self.last_id.to_be_bytes().to_vec());
        first
    }

    /// Writes a row to the gateway's replicated key-value table.
    pub fn put(&mut self, key: String, value: impl Into<Bytes>) {
        let value = value.into();
        self.charge(key.len() + value.len());
        self.step.rows.insert(key, Some(value));
    }

    /// Deletes a row from the gateway's replicated key-value table.
    pub fn remove(&mut self, key: String) {
        self.charge(key.len());
        self.step.rows.insert(key, None);
    }

    /// Deletes a queue's row, and frees all replicated state for the queue.
    pub fn end_queue(&mut self, id: u64) {
        self.remove(queue_key(id));
        self.charge(QUEUE_BYTES_MAX);
        self.step.ended_queues.insert(id);
    }

    /// Charges bytes to the step's budget, for work done or for a row that is written when the step is finalized.
    pub fn charge(&mut self, bytes: usize) {
        self.phase.0 += bytes + ROW_BYTES;
        self.step.charged_bytes += bytes + ROW_BYTES;
    }

    /// Adds a message to the current write batch.
    pub fn publish(&mut self, message: Publication) {
        self.phase = (self.phase.0 + message.weight(), self.phase.1 + 1);
        self.step.messages.push(message);
    }

    /// Whether the current step's budget is used up, so that further work must wait for the next step.
    pub fn is_full(&self) -> bool {
        self.phase.0 >= self.limits.step_bytes_target || self.phase.1 >= MESSAGES_MAX
    }

    /// Whether a connection that has added these bytes and messages has used up its fair share of the step.
    pub(crate) fn exceeds_fair_share(&self, (bytes, messages): (usize, usize)) -> bool {
        bytes >= self.limits.step_bytes_target / 2 || messages >= FAIR_SHARE_MESSAGES
    }

    /// Returns the sequence number of the step being built.
    pub fn step_number(&self) -> u64 {
        self.number
    }

    /// Whether the given step is applied, so that reads see its writes.
    pub fn is_applied(&self, step_number: u64) -> bool {
        step_number <= self.applied
    }

    /// Reads up to `count` consecutive messages of a queue, and returns them with their start offset. Retention has
    /// removed any messages between `from` and that offset. Returns `None` if the queue is temporarily unreadable.
    pub fn read(
        &mut self,
        queue: u64,
        from: i64,
        count: usize,
    ) -> Option<(i64, Vec<StoredMessage>)> {
        let mut batch = self.host.read(queue, from, count)?;
        let first = batch.messages.first().map_or(batch.next.max(from), |first| first.offset);
        let adjacent = batch.messages.iter().zip(first..).take_while(|(it, at)| it.offset == *at);
        batch.messages.truncate(adjacent.count());
        // Charge reads to the budget too, even if every message is then skipped.
        self.charge(batch.messages.iter().map(|it| ROW_BYTES + it.bytes() / READ_PER_STORED).sum());
        Some((first, batch.messages))
    }

    /// Counts and logs messages that retention removed before they were delivered to `receiver`.
    pub fn note_removed(&mut self, count: u64, receiver: &str) {
        self.removed += count;
        if count > 0 && self.throttle.is_due(receiver.to_owned()) {
            tracing::warn!(
                count,
                ?receiver,
                "retention has removed messages before their delivery: keep messages longer"
            );
        }
    }

    /// Logs a warning at most once a minute.
    pub fn warn(&mut self, text: &str) {
        if self.throttle.is_due(text.to_owned()) {
            tracing::warn!("{}", text.escape_debug());
        }
    }
}
