//! RocketMQ's data formats: codes, stored records, properties, names, and the JSON of bodies.
//!
//! Invariant: everything here is a pure function of its input: no I/O, no clock, and no iteration
//! order that differs between two runs. Bytes from the network are checked against their bounds,
//! and never cause a panic.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

pub mod absent;
pub mod alias;
pub mod attributes;
pub mod batch;
pub mod body;
pub mod code;
pub mod compression;
pub mod credentials;
pub mod data_version;
pub mod ended;
pub mod exactly_once;
pub mod fastjson;
pub mod filter;
pub mod front_end;
pub mod gateway;
pub mod group;
pub mod group_address;
pub mod heartbeat;
pub mod history;
pub mod hosted;
pub mod json_limits;
mod lenient;
pub mod light_queue;
pub mod lite_topic;
pub mod liveness;
pub mod message_id;
pub mod mirror;
pub mod names;
pub mod order_list;
pub mod outline;
pub mod pop;
pub mod properties;
pub mod queue;
pub mod recall_handle;
pub mod record;
pub mod remains;
pub mod requests;
pub mod reserved;
pub mod retention;
pub mod route;
pub mod short_search;
pub mod static_topic;
pub mod sysflag;
pub mod tags;
pub mod timer;
pub mod topic;
pub mod topic_policy;
pub mod version;
