//! Runs a protocol: decides whose bytes are read, when messages are delivered, and where a step ends.
//!
//! Invariant: at most one step is in flight. Connections are read in turn, none fills a step alone, and deliveries have
//! a share of each step, so that no client starves another.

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

/// A gateway's rows, in the order of their keys.
pub struct Rows(pub Vec<(Arc<str>, Bytes)>);

impl Rows {
    /// The rows whose keys begin with a text, each with the rest of its key.
    pub fn below<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a Bytes)> {
        let first = self.0.partition_point(|(key, _)| **key < *prefix);
        self.0[first..].iter().map_while(move |(key, row)| Some((key.strip_prefix(prefix)?, row)))
    }

    /// The rows whose keys are a text and a number.
    ///
    /// # Errors
    /// The first row that `decode` refuses.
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

/// A row that no version writes, by its key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("the row {0:?} does not decode, or names a row that is missing")]
pub struct BadRow(pub String);

/// What became of an attempt to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reading {
    /// A packet was handled.
    Handled,
    /// The next packet is not complete. The protocol holds so many bytes for the connection beside its input.
    Incomplete(usize),
    /// The next packet is handled after a step was applied, or at a tick.
    Waits,
}

/// An operator's change that is under way.
pub struct Order {
    /// A number that no connection has.
    pub id: ConnectionId,
    /// What was asked for.
    pub operation: Operation,
    /// The result so far.
    pub done: Done,
    /// The key behind which it goes on.
    pub cursor: String,
}

/// MQTT or AMQP.
pub trait Protocol: Send {
    /// A client has connected.
    fn open(&mut self, context: &mut Context, id: ConnectionId);

    /// Handles the next packet of a connection.
    fn read(&mut self, context: &mut Context, id: ConnectionId) -> Reading;

    /// Ends a connection whose client has gone.
    fn lose(&mut self, context: &mut Context, id: ConnectionId);

    /// The packet that tells a client that this server stops serving it. Empty where the protocol has none.
    fn shutdown_notice(&self, context: &Context, id: ConnectionId) -> Bytes;

    /// A connection that had no room for messages may have some.
    fn relieve(&mut self, id: ConnectionId);

    /// A queue has got messages, and ends at this offset.
    fn arrive(&mut self, queue: u64, end: i64);

    /// Time has passed.
    fn tick(&mut self, context: &mut Context);

    /// Whether [`Protocol::deliver`] has something to do.
    fn has_work(&self) -> bool;

    /// Hands messages out, until the step is full.
    fn deliver(&mut self, context: &mut Context);

    /// Works on an order until the step is full. Returns whether it is finished.
    fn operate(&mut self, context: &mut Context, order: &mut Order) -> bool;

    /// Sets the rows of all that has changed and is not in the step yet.
    fn save(&mut self, context: &mut Context);

    /// Its clients and queues.
    fn report(&self, context: &Context) -> Report;
}

/// See the module.
pub struct Machine {
    protocol: Box<dyn Protocol>,
    context: Context,
    unread: VecDeque<ConnectionId>,
    waiting: BTreeSet<ConnectionId>,
    /// The bytes and the messages that each connection has added to the step under construction.
    added: BTreeMap<ConnectionId, (usize, usize)>,
    /// The connections that have used their share of that step.
    throttled: Vec<ConnectionId>,
    orders: VecDeque<Order>,
}

impl Machine {
    /// A machine for a protocol that was loaded from these rows.
    ///
    /// # Errors
    /// When they have no valid counter.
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
        })
    }

    /// A client has connected.
    pub fn open(&mut self, id: ConnectionId, peer: Peer) {
        self.context.connections.add(id, peer);
        self.protocol.open(&mut self.context, id);
    }

    /// Takes an operator's change. Its result is the last output for this number.
    pub fn order(&mut self, id: ConnectionId, operation: Operation) {
        self.orders.push_back(Order {
            id,
            operation,
            done: Done::default(),
            cursor: String::new(),
        });
    }

    /// Takes a client's bytes, or their end. More bytes may follow once [`Machine::read`] has named the connection.
    pub fn receive(&mut self, id: ConnectionId, bytes: Option<Bytes>) {
        self.context.connections.receive(id, bytes);
        self.unread.push_back(id);
    }

    /// See [`Protocol::shutdown_notice`]. It may follow the outputs of any applied step.
    pub fn shutdown_notice(&self, id: ConnectionId) -> Bytes {
        self.protocol.shutdown_notice(&self.context, id)
    }

    /// Ends a connection with that notice.
    pub fn dismiss(&mut self, id: ConnectionId) {
        let notice = self.shutdown_notice(id);
        self.context.connections.write(id, |output| output.extend_from_slice(&notice));
        self.protocol.lose(&mut self.context, id);
    }

    /// So many bytes of a connection's outputs have left.
    pub fn sent(&mut self, id: ConnectionId, bytes: usize) {
        if self.context.connections.sent(id, bytes) {
            self.protocol.relieve(id);
        }
    }

    /// A queue has got messages, and ends at this offset.
    pub fn arrive(&mut self, queue: u64, end: i64) {
        self.protocol.arrive(queue, end);
    }

    /// [`TICK_MS`] have passed.
    pub fn tick(&mut self) {
        self.context.connections.elapsed_ms += TICK_MS;
        for id in self.context.connections.relieved() {
            self.protocol.relieve(id);
        }
        self.protocol.tick(&mut self.context);
        self.unread.extend(std::mem::take(&mut self.waiting));
    }

    /// Handles packets until the step is full. Calls `is_hungry` for each connection that needs more bytes.
    pub fn read(&mut self, mut is_hungry: impl FnMut(ConnectionId)) {
        let Machine { protocol, context, unread, waiting, added, throttled, .. } = self;
        while !context.is_full()
            && let Some(id) = unread.pop_front()
        {
            let (mut reading, own) = (Reading::Handled, added.entry(id).or_default());
            while reading == Reading::Handled
                && !context.is_full()
                && !context.is_share(*own)
                && context.connections.peer(id).is_some()
            {
                let before = context.phase;
                context.weigh(0);
                reading = protocol.read(context, id);
                *own = (own.0 + context.phase.0 - before.0, own.1 + context.phase.1 - before.1);
            }
            match reading {
                _ if context.connections.peer(id).is_none() => {}
                Reading::Handled => throttled.push(id),
                Reading::Waits if context.connections.may_wait(id) => drop(waiting.insert(id)),
                Reading::Incomplete(held) if context.connections.may_go_on(id, held) => {
                    is_hungry(id)
                }
                Reading::Incomplete(_) | Reading::Waits => {
                    protocol.lose(context, id);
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

    /// How many messages the step under construction has, and whether a connection waits for the next one.
    pub fn gathered(&self) -> (usize, bool) {
        (self.context.step.messages.len(), self.context.is_full() || !self.throttled.is_empty())
    }

    /// Delivers messages, and ends the step under construction. If it has changes, [`Machine::applied`] comes next.
    pub fn take_step(&mut self) -> Step {
        let context = &mut self.context;
        assert_eq!(context.applied + 1, context.number, "one step is in flight at a time");
        self.added.clear();
        self.unread.extend(self.throttled.drain(..));
        context.phase = (0, 0);
        // A long order leaves every other step to the deliveries.
        let has_turn = context.number.is_multiple_of(2) || !self.protocol.has_work();
        let finished =
            self.orders.pop_front_if(|order| has_turn && self.protocol.operate(context, order));
        self.protocol.deliver(context);
        self.protocol.save(context);
        context.phase = (0, 0);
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

    /// The step in flight is applied.
    pub fn applied(&mut self) {
        self.context.applied += 1;
        self.unread.extend(std::mem::take(&mut self.waiting));
    }

    /// How many connections are open.
    pub fn connections(&self) -> usize {
        self.context.connections.count()
    }

    /// Its clients and queues.
    pub fn report(&self) -> Report {
        let (connections, removed) = (self.context.connections.count(), self.context.removed);
        Report { connections, removed, ..self.protocol.report(&self.context) }
    }
}
