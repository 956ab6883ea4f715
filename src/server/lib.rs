//! The servers: the broker, the name server and the front ends for other protocols, with their configuration.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

#[macro_use]
extern crate raftmq_base;

mod access_question;
pub mod broker;
pub mod config;
// A simulation has no process of its own, no TLS, no HTTP and no monitoring system.
#[cfg(not(madsim))]
pub mod daemon;
pub mod front;
#[cfg(not(madsim))]
pub mod monitoring;
pub mod namesrv;
mod request_limits;
pub mod store;
pub mod survivor;
