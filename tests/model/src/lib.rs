//! Model-based testing of a RocketMQ-compatible cluster.
//!
//! [`generate`] derives a random sequence of [`call`]s from a seed. The [`player`], the test driver, issues them as
//! stock clients would, and a reference model checks each response. [`sweep`] runs many sequences concurrently, and
//! [`shrink`] minimizes a failing one. [`accounts`] is the reference model for the authorization test. [`mqtt`] and
//! [`amqp`] encode and decode those protocols. The black-box tests use these formats too.
//!
//! Invariant: this crate shares no code with the product. It reaches a cluster, the clock and randomness only through
//! [`Cluster`] and the seed, so it runs unchanged in the simulation.

pub mod accounts;
pub mod call;
#[cfg(feature = "sockets")]
pub mod channel;
mod client;
mod cluster;
mod dice;
pub mod generate;
mod model;
mod names;
mod pipelines;
pub mod player;
pub mod shrink;
#[cfg(feature = "sockets")]
pub mod sockets;
pub mod sweep;
mod wire;

pub use cluster::{BROKER_SETTINGS, Cluster, GrpcCall, Setup};
pub use dice::Dice;
pub use model::Violation;
pub use wire::frame::Frame;
pub use wire::proto::Proto;
pub use wire::record::StoredRecord;
pub use wire::{amqp, mqtt};
