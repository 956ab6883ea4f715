//! What the gateways for MQTT and AMQP share.
//!
//! A gateway is a synchronous [`Machine`] on its group's leader. Clients' bytes go in, and [`Step`]s come out: rows of
//! the replicated state, messages, and the bytes for clients that depend on them. The broker proposes one step at a
//! time, and writes its bytes after it is applied. If a step fails, the broker drops the machine with all connections,
//! and loads a new one from the rows.
//!
//! Invariant: a client learns nothing that the log does not have.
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
mod machine;
pub mod properties;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use self::connections::{ConnectionId, Connections, Output, Peer};
pub use self::context::{Context, Limits, Publication, Step};
pub use self::deliveries::Deliveries;
pub use self::host::{Batch, Host, Refusal, Right, Stored, User};
pub use self::machine::{BadRow, Machine, Order, Protocol, Reading, Rows, TICK_MS};
