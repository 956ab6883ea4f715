//! raftmq: a message broker that speaks RocketMQ's protocols and keeps its messages in a Raft log.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see output"
)]

// This module comes first, so that the others can use its macros.
#[macro_use]
pub mod hooks;

pub mod access;
pub mod admin;
mod alarm;
// The load generator speaks HTTP/2, which a simulation does not have.
#[cfg(not(madsim))]
pub mod bench;
pub mod broker;
pub mod client;
pub mod clock;
mod complaint;
pub mod config;
#[cfg(not(madsim))]
pub mod console;
pub mod contained;
pub mod engine;
// Front ends use TLS and HTTP/2, which a simulation does not have.
#[cfg(not(madsim))]
pub mod front;
#[doc(hidden)]
pub mod hash;
mod host;
#[cfg(not(madsim))]
pub mod import;
#[cfg(not(madsim))]
pub mod inspect;
#[cfg(not(madsim))]
pub mod logging;
pub mod metrics;
#[cfg(not(madsim))]
pub mod mirror;
pub mod namesrv;
pub mod open_files;
pub mod output;
pub mod process;
mod progress;
pub mod protocol;
// The quickstart starts processes, which a simulation does not have.
#[cfg(not(madsim))]
pub mod quickstart;
#[doc(hidden)]
pub mod recover;
pub mod remoting;
pub mod replication;
pub mod sign_in;
mod spare_port;
#[cfg(not(madsim))]
pub mod spare_thread;
pub mod state;
// This module uses signals and standard input, which a simulation does not have.
#[cfg(not(madsim))]
pub mod stop;
pub mod store;
mod text_file;
#[cfg(not(madsim))]
pub mod tls;
// The simulated network has only plain text.
#[cfg(madsim)]
#[path = "tls/absent.rs"]
pub mod tls;
mod tls_settings;
#[cfg(not(madsim))]
pub mod watchdog;
