//! The broker: carries out the requests of clients, tools and other members of its group.
//!
//! The group's replicated state is in [`raftmq_state_machine`].
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

#[macro_use]
extern crate raftmq_base;

mod access;
mod clients;
mod consume;
mod duties;
mod error;
mod gateways;
mod group_address;
mod member;
// A simulation has no HTTP.
#[cfg(not(madsim))]
pub mod monitoring;
mod operate;
mod other_groups;
mod parts;
mod policy;
mod produce;
pub mod released;
mod request;
mod server;
mod static_topics;
mod stats;

pub use self::duties::consistency::agreement::Distrust;
pub use self::error::BrokerError;
#[cfg(madsim)]
pub use self::policy::observe;
pub use self::server::Broker;
pub use self::server::keep::keep;
#[cfg(not(madsim))]
pub use self::server::run::run;
pub use self::server::start::{StartOptions, start};
pub use raftmq_state_machine as group;
pub use raftmq_state_machine::host::{DiskSpace, Host, ThisMachine};
