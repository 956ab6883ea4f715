//! Front ends for protocols other than remoting. They turn calls into remoting requests to the brokers that lead.
//!
//! Invariant: a front end keeps nothing that must survive it. A client may continue with any other one.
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
