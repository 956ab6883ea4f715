//! Model-based testing of a RocketMQ-compatible cluster.
//!
//! [`generate`] draws a sequence of [`call`]s from a seed. The [`player`] makes them as stock clients would, and a
//! reference model judges each answer. [`sweep`] plays many sequences at once, and [`shrink`] reduces one that fails.
//! [`accounts`] is the reference for the test of rights. [`mqtt`] and [`amqp`] are the bytes of those protocols.
//!
//! Invariant: this crate shares no code with the product. It reaches a cluster, the clock and randomness only through
//! [`Cluster`] and the seed, so it runs unchanged in the simulation.

pub mod accounts;
pub mod call;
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
pub use wire::{amqp, mqtt};
