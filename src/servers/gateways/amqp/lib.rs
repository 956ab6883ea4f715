//! AMQP 0-9-1 with RabbitMQ's extensions, as a [`Protocol`] of the gateway.
//!
//! Each priority of a queue is a light queue, so a message is stored once however many queues receive it. Exchanges,
//! queues and bindings are rows in the gateway's replicated key-value table.
//!
//! Invariant: a message leaves its queue only through an ack, a reject, a purge, or a limit that the queue was declared
//! with. Its dead letter is stored atomically with the removal.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

#[macro_use]
extern crate raftmq_base;

mod arguments;
mod bridge;
mod channel;
mod connection;
mod consume;
mod content;
mod dead_letters;
mod declare;
mod deletion;
mod deliver;
mod error;
mod frames;
mod lane;
mod load;
mod memory;
mod operate;
mod prefetch;
mod publish;
mod queue;
mod replies;
mod report;
mod rights;
mod rows;
#[cfg(test)]
mod tests;
mod topology;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use raftmq_gateway::{AdminTask, Charge, ConnectionId, Context, Protocol, ReadOutcome, TICK_MS};
use raftmq_protocol::gateway::Routes;
use raftmq_protocol::gateway::report::Report;

use self::connection::Connection;
use self::consume::Consumer;
use self::queue::Queue;
use self::rows::BindingRow;
use self::topology::VirtualHost;

pub use self::connection::{PROTOCOL_HEADER, access_refused};
pub use self::load::load;

/// Interval between checks of connections for heartbeats and timeouts.
const SWEEP_PERIOD_MS: i64 = 200;
/// Interval between searches for the rights of deleted users that no route needs any more.
const FORGET_PERIOD_MS: i64 = 10 * TICK_MS;

/// The AMQP gateway's configuration.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The virtual hosts that clients may open.
    pub virtual_hosts: Vec<String>,
}

/// Identifies a channel by its connection and channel number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ChannelId {
    connection: ConnectionId,
    channel: u16,
}

/// All exchanges, queues and connections of a group.
struct Amqp {
    settings: Settings,
    connections: BTreeMap<ConnectionId, Connection>,
    hosts: BTreeMap<String, VirtualHost>,
    /// Queues by light queue id.
    queues: BTreeMap<u64, Queue>,
    bindings: BTreeMap<u64, BindingRow>,
    binding_charges: BTreeMap<u64, Charge>,
    /// The bindings that route other protocols' messages to queues. Kept to limit how many queues one message can
    /// match.
    crossing: Routes,
    consumers: BTreeMap<u64, Consumer>,
    last_consumer: u64,
    /// The run queue: queues that may have work, in scheduling order.
    run_queue: VecDeque<u64>,
    /// Wake-up time and id of each queue that waits for its head message's expiry, its own expiry, or a retry.
    timers: BTreeSet<(i64, u64)>,
    /// The queues whose delivery state changed in this step and must be saved.
    changed: BTreeSet<u64>,
    swept_ms: i64,
    accounts_version: u64,
}

impl Protocol for Amqp {
    fn open(&mut self, context: &mut Context, id: ConnectionId) {
        self.connections.insert(id, Connection::new(context, id));
    }

    fn read(&mut self, context: &mut Context, id: ConnectionId) -> ReadOutcome {
        self.read_frame(context, id)
    }

    fn on_disconnect(&mut self, context: &mut Context, id: ConnectionId) {
        self.end_connection(context, id);
    }

    fn shutdown_notice(&self, _: &Context, id: ConnectionId) -> Bytes {
        self.connections.get(&id).and_then(Connection::shutdown_notice).unwrap_or_default()
    }

    fn on_writable(&mut self, id: ConnectionId) {
        let channels = self.connections.get(&id).into_iter().flat_map(|it| it.channels.keys());
        for channel in Vec::from_iter(channels.copied()) {
            self.wake_channel(ChannelId { connection: id, channel });
        }
    }

    fn arrive(&mut self, lane: u64, _: i64) {
        self.queue_of(lane).into_iter().for_each(|id| self.wake(id));
    }

    fn tick(&mut self, context: &mut Context) {
        let now_ms = context.host.now_ms();
        while let Some(&(due_ms, id)) = self.timers.first()
            && due_ms <= now_ms
        {
            self.set_timer(id, None);
            self.wake(id);
        }
        if context.connections.elapsed_ms() - self.swept_ms >= SWEEP_PERIOD_MS {
            self.swept_ms = context.connections.elapsed_ms();
            self.sweep(context);
        }
        if context.connections.elapsed_ms() % FORGET_PERIOD_MS == 0 {
            self.forget_former_users(context);
        }
    }

    fn has_work(&self) -> bool {
        !self.run_queue.is_empty()
    }

    fn deliver(&mut self, context: &mut Context) {
        while !context.is_full()
            && let Some(id) = self.run_queue.pop_front()
        {
            self.serve(context, id);
        }
    }

    fn operate(&mut self, context: &mut Context, order: &mut AdminTask) -> bool {
        self.run_admin_task(context, order)
    }

    fn save(&mut self, context: &mut Context) {
        for id in std::mem::take(&mut self.changed) {
            let Some(queue) = self.queues.get_mut(&id) else { continue };
            queue.update_charge();
            for lane in &mut queue.lanes {
                if std::mem::take(&mut lane.is_changed) {
                    lane.save(context, &queue.row);
                }
            }
        }
    }

    fn report(&self, context: &Context) -> Report {
        report::of(self, &*context.host)
    }
}
