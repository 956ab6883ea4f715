//! Connections: RocketMQ's remoting protocol over TCP, with or without TLS, and an HTTP/1 server.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

pub mod access_question;
pub mod balancers;
#[cfg(all(feature = "http", not(madsim)))]
pub mod http_server;
pub mod keepalive;
pub mod networks;
#[cfg(not(madsim))]
mod proxy_header;
pub mod refusals;
pub mod remoting;
pub mod request_limits;
pub mod spare_port;
#[cfg(not(madsim))]
pub mod tls;
// The simulated network does not support TLS.
#[cfg(madsim)]
#[path = "tls/absent.rs"]
pub mod tls;
pub mod tls_settings;
pub mod trusted_networks;
