//! JSON request and response bodies.
//!
//! Each body has exactly RocketMQ's keys. Maps keyed by queue are written in fastjson's dialect, everything else as
//! strict JSON. Both are read.

mod access;
mod assignment;
mod audit;
mod batch_ack;
mod client_tables;
mod consumed;
mod direct;
mod lite;
mod raft_status;
mod register;
mod replicas;
mod running_info;
mod stats;
mod upkeep;

pub use access::*;
pub use assignment::*;
pub use audit::*;
pub use batch_ack::*;
pub use client_tables::*;
pub use consumed::*;
pub use direct::*;
pub use lite::*;
pub use raft_status::*;
pub use register::*;
pub use replicas::*;
pub use running_info::*;
pub use stats::*;
pub use upkeep::*;
