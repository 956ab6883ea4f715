//! Drives a protocol: schedules reads from connections and message deliveries, and batches the resulting writes into
//! steps, one log entry each.
//!
//! Invariant: at most one step is in flight. To prevent starvation, connections are read round-robin, no connection can
//! fill a step alone, and deliveries have their own budget in each step.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use raftmq_protocol::gateway::operation::{Done, Operation};
use raftmq_protocol::gateway::report::Report;

use super::connections::{ConnectionId, Output, Peer};
use super::context::{Context, LAST_ID_KEY, Limits, Step};
use super::host::Host;

/// How often [`Machine::tick`] is to be called.
pub const TICK_MS: i64 = 100;

/// The rows of a gateway's replicated key-value table, sorted by key.
pub struct Rows(pub Vec<(Arc<str>, Bytes)>);

impl Rows {
    /// Returns the rows whose keys start with `prefix`, with the prefix stripped.
    pub fn below<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a Bytes)> {
        let first = self.0.partition_point(|(key, _)| **key < *prefix);
        self.0[first..].iter().map_while(move |(key, row)| Some((key.strip_prefix(prefix)?, row)))
    }

    /// Decodes the rows whose keys are `prefix` followed by a numeric id.
    ///
    /// # Errors
    /// The first row that fails to decode.
    pub fn numbered<T, E>(
        &self,
        prefix: &str,
        decode: impl Fn(&[u8]) -> Result<T, E>,
    ) -> Result<Vec<(u64, T)>, BadRow> {
        let decoded = |(rest, row): (&str, &Bytes)| {
            rest.parse().ok().zip(decode(row).ok()).ok_or_else(|| BadRow(format!("{prefix}{rest}")))
        };
        self.below(prefix).map(decoded).collect()
    }
}

/// The key of an invalid row, which no version of raftmq writes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the row {0:?} does not decode, or names a row that is missing")]
pub struct BadRow(pub String);

/// The result of trying to handle a connection's next packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadOutcome {
    /// A packet was handled.
    Handled,
    /// The next packet is incomplete. The value is the bytes that the protocol buffers for the connection in addition
    /// to its input.
    Incomplete(usize),
    /// The next packet is deferred until a step is applied or the next tick.
    Waits,
}

/// An admin operation in progress.
pub struct AdminTask {
    /// Identifies the result in the outputs. Distinct from every real connection's id.
    pub id: ConnectionId,
    /// The requested operation.
    pub operation: Operation,
    /// The result so far.
    pub done: Done,
    /// The key after which the operation resumes.
    pub cursor: String,
}

/// A protocol implementation that a gateway drives: MQTT or AMQP.
pub trait Protocol: Send {
    /// A client has connected.
    fn open(&mut self, context: &mut Context, id: ConnectionId);

    /// Handles the next packet of a connection.
    fn read(&mut self, context: &mut Context, id: ConnectionId) -> ReadOutcome;

    /// Cleans up after a lost connection.
    fn on_disconnect(&mut self, context: &mut Context, id: ConnectionId);

    /// Returns the packet that notifies a client of a server shutdown. Empty if the protocol has none.
    fn shutdown_notice(&self, context: &Context, id: ConnectionId) -> Bytes;

    /// Called when a congested connection may have output buffer space again.
    fn on_writable(&mut self, id: ConnectionId);

    /// Called when a queue receives messages. `end` is its new end offset.
    fn arrive(&mut self, queue: u64, end: i64);

    /// Called periodically to run timers.
    fn tick(&mut self, context: &mut Context);

    /// Whether [`Protocol::deliver`] has something to do.
    fn has_work(&self) -> bool;

    /// Delivers messages until the step's budget is used up.
    fn deliver(&mut self, context: &mut Context);

    /// Advances an admin operation until the step's budget is used up. Returns whether it is finished.
    fn operate(&mut self, context: &mut Context, order: &mut AdminTask) -> bool;

    /// Writes the rows of all dirty state to the current step.
    fn save(&mut self, context: &mut Context);

    /// Lists the protocol's clients and queues.
    fn report(&self, context: &Context) -> Report;
}

/// Drives a protocol, and batches its writes into steps of one log entry each.
pub struct Machine {
    protocol: Box<dyn Protocol>,
    context: Context,
    unread: VecDeque<ConnectionId>,
    waiting: BTreeSet<ConnectionId>,
    /// The bytes and the messages that each connection has added to the step under construction.
    added: BTreeMap<ConnectionId, (usize, usize)>,
    /// The connections that have used up their share of the current step.
    throttled: Vec<ConnectionId>,
    orders: VecDeque<AdminTask>,
    /// Whether an admin operation goes before the deliveries of the next step.
    is_admin_turn: bool,
}

impl Machine {
    /// A machine for a protocol that was loaded from these rows.
    ///
    /// # Errors
    /// When the row with the id counter is malformed.
    pub fn new(
        protocol: Box<dyn Protocol>,
        rows: &Rows,
        host: Arc<dyn Host>,
        limits: Limits,
    ) -> Result<Machine, BadRow> {
        let last_id = match rows.below(LAST_ID_KEY).next() {
            Some((_, row)) => row[..].try_into().map_err(|_| BadRow(LAST_ID_KEY.to_owned()))?,
            None => [0; 8],
        };
        let context = Context::new(host, limits, u64::from_be_bytes(last_id));
        Ok(Machine {
            protocol,
            context,
            unread: VecDeque::new(),
            waiting: BTreeSet::new(),
            added: BTreeMap::new(),
            throttled: Vec::new(),
            orders: VecDeque::new(),
            is_admin_turn: false,
        })
    }

    /// A client has connected.
    pub fn open(&mut self, id: ConnectionId, peer: Peer) {
        self.context.connections.add(id, peer, self.context.host.pools().charge(""));
        self.protocol.open(&mut self.context, id);
    }

    /// Queues an admin operation. Its result is emitted as the final output for `id`.
    pub fn order(&mut self, id: ConnectionId, operation: Operation) {
        self.orders.push_back(AdminTask {
            id,
            operation,
            done: Done::default(),
            cursor: String::new(),
        });
    }

    /// Accepts input from a client; `None` means end of stream. Pass more input only after [`Machine::read`] has
    /// requested it for this connection.
    pub fn receive(&mut self, id: ConnectionId, bytes: Option<Bytes>) {
        self.context.connections.receive(id, bytes);
        self.unread.push_back(id);
    }

    /// See [`Protocol::shutdown_notice`]. The notice is safe to send after the output of any applied step.
    pub fn shutdown_notice(&self, id: ConnectionId) -> Bytes {
        self.protocol.shutdown_notice(&self.context, id)
    }

    /// Sends the shutdown notice, and closes the connection.
    pub fn dismiss(&mut self, id: ConnectionId) {
        let notice = self.shutdown_notice(id);
        self.context.connections.write(id, |output| output.extend_from_slice(&notice));
        self.protocol.on_disconnect(&mut self.context, id);
    }

    /// Records that `bytes` of a connection's output were written to the socket.
    pub fn sent(&mut self, id: ConnectionId, bytes: usize) {
        if self.context.connections.sent(id, bytes) {
            self.protocol.on_writable(id);
        }
    }

    /// Notifies the protocol that a queue received messages. `end` is its new end offset.
    pub fn arrive(&mut self, queue: u64, end: i64) {
        self.protocol.arrive(queue, end);
    }

    /// Advances the clock by [`TICK_MS`], and runs timers.
    pub fn tick(&mut self) {
        self.context.connections.elapsed_ms += TICK_MS;
        for id in self.context.connections.take_unblocked() {
            self.protocol.on_writable(id);
        }
        self.protocol.tick(&mut self.context);
        self.unread.extend(std::mem::take(&mut self.waiting));
    }

    /// Handles packets until the step is full. Calls `is_hungry` for each connection that needs more bytes.
    pub fn read(&mut self, mut is_hungry: impl FnMut(ConnectionId)) {
        let Machine { protocol, context, unread, waiting, added, throttled, .. } = self;
        let delivers = context.host.is_readable();
        if !std::mem::replace(&mut context.delivers, delivers) && delivers {
            context.connections.ids().for_each(|id| protocol.on_writable(id));
        }
        while !context.is_full()
            && let Some(id) = unread.pop_front()
        {
            let (mut reading, own) = (ReadOutcome::Handled, added.entry(id).or_default());
            while reading == ReadOutcome::Handled
                && !context.is_full()
                && !context.exceeds_fair_share(*own)
                && context.connections.peer(id).is_some()
            {
                let before = context.phase;
                context.charge(0);
                reading = protocol.read(context, id);
                *own = (own.0 + context.phase.0 - before.0, own.1 + context.phase.1 - before.1);
            }
            match reading {
                _ if context.connections.peer(id).is_none() => {}
                ReadOutcome::Handled => throttled.push(id),
                ReadOutcome::Waits if context.connections.may_wait(id) => drop(waiting.insert(id)),
                ReadOutcome::Incomplete(held)
                    if let Some(is_paused) = context.connections.check_input_limits(id, held) =>
                {
                    if is_paused {
                        waiting.insert(id);
                    } else {
                        is_hungry(id);
                    }
                }
                ReadOutcome::Incomplete(_) | ReadOutcome::Waits => {
                    protocol.on_disconnect(context, id);
                    context.connections.close(id);
                }
            }
        }
    }

    /// Whether there is more to do without further input.
    pub fn has_work(&self) -> bool {
        !self.unread.is_empty()
            || !self.throttled.is_empty()
            || !self.orders.is_empty()
            || self.protocol.has_work()
            || self.context.connections.has_outputs()
    }

    /// Returns the number of messages in the current step, and whether input is being held back for the next step.
    pub fn gathered(&self) -> (usize, bool) {
        (self.context.step.messages.len(), self.context.is_full() || !self.throttled.is_empty())
    }

    /// Delivers messages, then finalizes and returns the current step. If it has changes, call [`Machine::applied`]
    /// before taking another.
    pub fn take_step(&mut self) -> Step {
        let context = &mut self.context;
        assert_eq!(context.applied + 1, context.number, "one step is in flight at a time");
        self.added.clear();
        self.unread.extend(self.throttled.drain(..));
        // Two large units of work may not fit one entry. After large input, deliveries get the next step to themselves.
        let Limits { step_bytes_target, work_bytes_max, .. } = context.limits;
        let is_large = context.phase.0 > (work_bytes_max / 8).max(2 * step_bytes_target);
        let used = (if is_large { step_bytes_target } else { 0 }, 0);
        context.phase = used;
        // While deliveries are pending, an admin operation runs only in every second step, so that it cannot starve
        // them.
        let has_turn = !is_large && (self.is_admin_turn || !self.protocol.has_work());
        self.is_admin_turn ^= !is_large;
        let finished =
            self.orders.pop_front_if(|order| has_turn && self.protocol.operate(context, order));
        self.protocol.deliver(context);
        self.protocol.save(context);
        context.phase = used;
        let mut outputs = context.connections.take_outputs();
        outputs.extend(finished.map(|it| Output {
            connection: it.id,
            bytes: it.done.encode(),
            is_last: true,
        }));
        let step = Step { outputs, ..std::mem::take(&mut context.step) };
        context.number += 1;
        context.applied += u64::from(!step.has_changes());
        step
    }

    /// Records that the step in flight has been applied.
    pub fn applied(&mut self) {
        self.context.applied += 1;
        self.unread.extend(std::mem::take(&mut self.waiting));
    }

    /// How many connections are open.
    pub fn connections(&self) -> usize {
        self.context.connections.count()
    }

    /// Lists the gateway's clients and queues.
    pub fn report(&self) -> Report {
        let (connections, removed) = (self.context.connections.count(), self.context.removed);
        let mut report = Report { connections, removed, ..self.protocol.report(&self.context) };
        report.pools.extend(self.context.pool_uses());
        report
    }
}
