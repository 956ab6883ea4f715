//! Stores messages that producers send or that consumers send back.

pub mod delayed;
pub mod ended_transaction;
pub mod forwarding;
mod gateway_messages;
pub mod held_message;
pub mod light_queues;
pub(crate) mod mirrored;
mod outputs;
pub mod priority;
pub mod recall;
pub mod reply;
pub mod send;
pub mod send_back;
pub mod timers;
pub mod transactions;

use std::net::SocketAddr;
use std::sync::atomic::AtomicU32;

use raftmq_protocol::message_id::UniqueIdGenerator;

use crate::member::pacing::ClientWrites;

/// Shared state used only for storing messages.
pub struct Producing {
    /// The sends that wait for a leader.
    forwarding: forwarding::Forwarding,
    /// Creates unique keys for messages that arrive without one.
    pub unique_ids: UniqueIdGenerator,
    /// The next queue for a delayed message whose destination may be any queue. The queue is chosen before the
    /// message waits.
    queue_turn: AtomicU32,
    /// Serializes updates of timer progress, so that delivery and retention do not conflict.
    pub timers_turn: tokio::sync::Mutex<()>,
    /// The load by which the leader paces its own deliveries.
    pub client_writes: ClientWrites,
}

impl Producing {
    /// Creates the producer-side state of the broker at `address`.
    pub fn new(address: SocketAddr) -> Producing {
        let (process, port) = (raftmq_base::process::number(), u32::from(address.port()));
        Producing {
            forwarding: forwarding::Forwarding::default(),
            unique_ids: UniqueIdGenerator::new(address.ip(), process, port),
            queue_turn: AtomicU32::new(0),
            timers_turn: tokio::sync::Mutex::new(()),

            client_writes: ClientWrites::default(),
        }
    }
}
