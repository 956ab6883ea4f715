//! The name server: who leads each broker group, and where each topic's queues are.
//!
//! Brokers register with every name server, and a client queries any one of them. Name servers talk to each other
//! only when `joining`, and persist only the key-value settings and the `known_groups`. `route_table` is the state,
//! `service` handles the requests, and `server` owns the socket. Only `server` uses a clock, files or connections.
//! `controller` serves RocketMQ controller requests by querying the brokers. `auth` admits callers, and `record`
//! sends admin changes to a broker's audit log. `histories` fences a second group with the same name.
//!
//! Invariant: under each broker name, broker id 0 (master) belongs to the leader with the highest Raft term in the
//! registered history.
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
mod auth;
mod controller;
mod dispatch;
mod exited_brokers;
mod gateways;
mod group_address;
mod histories;
mod joining;
mod known_groups;
mod kv;
#[cfg(madsim)]
pub mod observe;
mod queries;
mod readiness;
mod record;
mod registration;
mod route_table;
mod server;
mod service;
mod silence;
mod static_topics;

pub use joining::copy_key_values;
pub use kv::{KvError, ORDER_TOPIC_CONFIG};
pub use server::{HostingBroker, NameServer, NamesrvError};

#[cfg(test)]
mod auth_tests;
#[cfg(test)]
mod route_table_tests;
#[cfg(test)]
mod server_tests;
