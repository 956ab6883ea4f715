//! The broker: carries out the requests of clients, tools and other members of its group.
//!
//! [`auth`] authenticates and authorizes a request. [`dispatch`] calls its handler. [`forward`] sends leader-only
//! requests to the leader. [`lifecycle`] starts and stops a broker, and [`keep`](keep()) restarts it if its state
//! diverges. The group's replicated state is in [`raftmq_state_machine`].
//!
//! | folder | what is in it |
//! |---|---|
//! | [`produce`] | sends, messages that consumers send back, delay levels |
//! | [`consume`] | pulls, long polling, offsets and their commits, queue locks |
//! | [`clients`] | the connected clients, and notices to consumers that their group changed |
//! | [`gateways`] | the ports for MQTT and AMQP, and their machines on the leader |
//! | [`role`] | what starts and stops with leadership; the preferred leader, membership, the feature level |
//! | [`registration`] | registration with the name servers |
//! | [`delivery`] | messages that become due: delay levels, timers, POP redeliveries, transaction check-backs |
//! | [`retention`] | removal of old messages, and the live data that must outlast it |
//! | [`consistency`] | comparison of the members' states |
//! | [`operate`] | requests of operators |
//! | [`static_topics`] | logical queues, which move between groups |
//! | [`storage`] | the archive, and the keys of encryption |
//! | [`stats`] | counters, metrics and the port for them |
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

#[macro_use]
extern crate raftmq_base;

mod aliases;
mod answer;
mod audit;
mod audit_record;
mod auth;
mod clients;
// A simulation starts no processes.
mod consistency;
#[cfg(not(madsim))]
mod console;
mod consume;
mod core;
mod current_accounts;
mod delivery;
mod disk;
mod disk_reserve;
mod dispatch;
mod drain;
mod error;
mod failover;
mod fields;
mod follower_read;
mod forward;
mod gateways;
mod group_address;
mod group_settings;
mod static_topics;
mod stats;
mod storage;
// The simulation calls the gRPC front end without a port.
#[cfg(not(madsim))]
mod grpc_port;
mod keep;
// A simulated process has no threads.
#[cfg(not(madsim))]
mod last_words;
mod lifecycle;
mod long_names;
// The simulated machines have no resolver.
#[cfg(not(madsim))]
mod loopback;
// A simulation has no HTTP.
#[cfg(not(madsim))]
pub mod monitoring;
#[cfg(madsim)]
pub mod observe;
mod operate;
mod permissions;
mod produce;
mod progress;
mod propose;
mod registration;
pub mod released;
mod repair_wait;
mod retention;
mod rights;
mod role;
mod secured;
// This module handles signals, which a simulation does not have.
#[cfg(not(madsim))]
mod run;
mod seen_callers;
// Simulated clients have no VIP channel.
#[cfg(not(madsim))]
mod vip_port;

pub use self::consistency::agreement::Distrust;
pub use self::error::BrokerError;
pub use self::keep::keep;
pub use self::lifecycle::{Broker, StartOptions, start};
#[cfg(not(madsim))]
pub use self::run::run;
pub use raftmq_state_machine as group;
pub use raftmq_state_machine::host::{DiskSpace, Host, ThisMachine};
