//! Front ends for protocols other than remoting. They translate calls into remoting requests to the leader brokers.
//!
//! Invariant: a front end holds no durable state, so a client can fail over to any other front end.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

pub mod grpc;
#[cfg(not(madsim))]
mod proxy;

#[cfg(not(madsim))]
pub use self::proxy::{Proxy, ProxyError};
