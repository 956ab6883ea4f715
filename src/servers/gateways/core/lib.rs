//! The shared core of the MQTT and AMQP gateways.
//!
//! A gateway is a synchronous state [`Machine`] that runs on its group's leader. It consumes client bytes and produces
//! [`Step`]s. A step is an atomic batch of row updates to a replicated key-value table, messages, and the client output
//! that depends on them. The broker proposes one step at a time, and sends its output after it is applied. If a step
//! fails, the broker drops the machine and all connections, and loads a new machine from the rows.
//!
//! Invariant: a client never observes state that is not committed to the log.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

#[macro_use]
extern crate raftmq_base;

mod connections;
mod context;
mod deliveries;
mod host;
mod journal;
mod machine;
mod pools;
pub mod properties;
mod rotation;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use self::connections::{ConnectionId, Connections, Output, Peer};
pub use self::context::{Context, Limits, Publication, Step};
pub use self::deliveries::Deliveries;
pub use self::host::{Batch, Host, Permission, Refusal, StoredMessage, User};
pub use self::machine::{AdminTask, BadRow, Machine, Protocol, ReadOutcome, Rows, TICK_MS};
pub use self::pools::{Charge, Pool, Pools, fan_out_use};
pub use self::rotation::Rotation;
