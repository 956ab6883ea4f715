//! The broker, and what a server process needs. It re-exports the other servers and their configuration.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

#[macro_use]
extern crate raftmq_base;

pub mod broker;
// A simulation has no process of its own, no TLS, no HTTP and no monitoring system.
#[cfg(not(madsim))]
pub mod daemon;
#[cfg(not(madsim))]
pub mod monitoring;
pub mod store;
pub mod survivor;

pub use {raftmq_config as config, raftmq_front as front, raftmq_namesrv as namesrv};
