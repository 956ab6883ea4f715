//! The step under construction, and all else that a protocol works with.
//!
//! Invariant: a protocol begins no further work while [`Context::is_full`]. So a step exceeds its target by one piece
//! of work at most, and fits an entry.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use raftmq_base::log_throttle::LogThrottle;
use raftmq_protocol::gateway::{QUEUE_BYTES_MAX, queue_key};

use super::connections::{Connections, Output};
use super::host::{Host, Stored};

/// The row with the last number that was given out.
pub(crate) const LAST_ID_KEY: &str = "id";
/// The most messages in a step. Routes may add their queues to the properties of each.
const MESSAGES_MAX: usize = 512;
/// The most messages of one connection in a step. Every other client waits for that step, also those of RocketMQ.
const SHARE_MESSAGES: usize = 128;
/// An upper bound for the bytes of a record beside its body and properties.
const RECORD_BYTES: usize = 400;
/// An upper bound for the bytes of a row beside its key and value.
const ROW_BYTES: usize = 12;
/// A step reads at most so many times the bytes that it may store.
const READ_PER_STORED: usize = 64;

/// The sizes that the broker's configuration allows.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// The largest body.
    pub message_bytes_max: usize,
    /// The size at which a step takes no more work.
    pub step_bytes_target: usize,
    /// The most that one piece of work may add to a step, such as a transaction. A largest message is no more.
    pub work_bytes_max: usize,
}

/// A message that a step stores.
#[derive(Debug, Clone)]
pub struct Publication {
    /// Its topic.
    pub topic: Arc<str>,
    /// Messages with the same number go to the same queue of the topic.
    pub spread: u32,
    /// The gateway's queues that it enters, beside those to which routes lead it.
    pub queues: Vec<u64>,
    /// The address of its sender.
    pub born_host: SocketAddr,
    /// The properties of its record.
    pub properties: Bytes,
    /// The body of its record.
    pub body: Bytes,
}

impl Publication {
    /// An upper bound for the bytes that it adds to an entry, without those for routes.
    pub fn weight(&self) -> usize {
        self.body.len() + self.properties.len() + self.queues.len() * QUEUE_BYTES_MAX + RECORD_BYTES
    }
}

/// What one entry holds, and what clients get when it is applied.
#[derive(Debug, Default)]
pub struct Step {
    /// The rows that change, with their new values.
    pub rows: BTreeMap<String, Option<Bytes>>,
    /// The messages.
    pub messages: Vec<Publication>,
    /// The queues that are never read again.
    pub ended_queues: BTreeSet<u64>,
    /// The bytes for clients.
    pub outputs: Vec<Output>,
}

impl Step {
    /// Whether it needs an entry.
    pub fn has_changes(&self) -> bool {
        !self.rows.is_empty() || !self.messages.is_empty()
    }
}

/// See the module.
pub struct Context {
    /// The broker.
    pub host: Arc<dyn Host>,
    /// Its limits.
    pub limits: Limits,
    /// The buffers of the connections.
    pub connections: Connections,
    pub(crate) step: Step,
    /// The number of the step under construction.
    pub(crate) number: u64,
    /// The number of the last step that was applied.
    pub(crate) applied: u64,
    /// What the present phase, reading or delivering, has added to the step.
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
            step: Step::default(),
            number: 1,
            applied: 0,
            phase: (0, 0),
            removed: 0,
            last_id,
            throttle: LogThrottle::default(),
        }
    }

    /// A number that this gateway has never given out, in any term. It is not zero.
    pub fn new_id(&mut self) -> u64 {
        self.new_ids(1)
    }

    /// The first of so many such numbers in a row.
    pub fn new_ids(&mut self, count: u64) -> u64 {
        let first = self.last_id + 1;
        self.last_id += count;
        self.put(LAST_ID_KEY.to_owned(), self.last_id.to_be_bytes().to_vec());
        first
    }

    /// Sets a row.
    pub fn put(&mut self, key: String, value: impl Into<Bytes>) {
        let value = value.into();
        self.weigh(key.len() + value.len());
        self.step.rows.insert(key, Some(value));
    }

    /// Removes a row.
    pub fn remove(&mut self, key: String) {
        self.weigh(key.len());
        self.step.rows.insert(key, None);
    }

    /// Removes the row of a queue, and frees all that the group holds for it.
    pub fn end_queue(&mut self, id: u64) {
        self.remove(queue_key(id));
        self.weigh(QUEUE_BYTES_MAX);
        self.step.ended_queues.insert(id);
    }

    /// Counts work that is done, or the bytes of a row that is set when the step is taken.
    pub fn weigh(&mut self, bytes: usize) {
        self.phase.0 += bytes + ROW_BYTES;
    }

    /// Stores a message.
    pub fn publish(&mut self, message: Publication) {
        self.phase = (self.phase.0 + message.weight(), self.phase.1 + 1);
        self.step.messages.push(message);
    }

    /// Whether further work has to wait for the next step.
    pub fn is_full(&self) -> bool {
        self.phase.0 >= self.limits.step_bytes_target || self.phase.1 >= MESSAGES_MAX
    }

    /// Whether a connection that has added so much has to wait for the next step.
    pub(crate) fn is_share(&self, (bytes, messages): (usize, usize)) -> bool {
        bytes >= self.limits.step_bytes_target / 2 || messages >= SHARE_MESSAGES
    }

    /// The number of the step under construction.
    pub fn step_number(&self) -> u64 {
        self.number
    }

    /// Whether reads see what the step with that number has stored.
    pub fn is_applied(&self, step_number: u64) -> bool {
        step_number <= self.applied
    }

    /// At most `count` messages of a queue that follow each other, and the offset at which they begin. Retention has
    /// removed those between `from` and that offset. None if the queue cannot be read at the moment.
    pub fn read(&mut self, queue: u64, from: i64, count: usize) -> Option<(i64, Vec<Stored>)> {
        let mut batch = self.host.read(queue, from, count)?;
        let first = batch.messages.first().map_or(batch.next.max(from), |first| first.offset);
        let adjacent = batch.messages.iter().zip(first..).take_while(|(it, at)| it.offset == *at);
        batch.messages.truncate(adjacent.count());
        // Reading is work too, also if every message is passed over.
        self.weigh(batch.messages.iter().map(|it| ROW_BYTES + it.bytes() / READ_PER_STORED).sum());
        Some((first, batch.messages))
    }

    /// Counts and logs that retention has removed messages before they were delivered to somebody.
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
