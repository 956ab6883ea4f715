//! Real processes of the built program, driven from outside.
//!
//! `./check` runs most of these tests, and `./check --all` the rest. `cargo test` runs only those in `smoke/`.
//! `cargo test --test black-box paused::` runs one module.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "drives real processes")]

mod access;
mod admin;
mod admin_failover;
mod bad_input;
mod bad_start;
mod balanced;
mod bench;
mod chaos;
mod closed;
mod closed_output;
mod console;
mod damage;
mod dedup;
mod delayed;
mod derived;
mod doctor;
mod exactly_once;
mod examples;
mod failover;
mod failover_table;
mod first_commands;
mod follower_reads;
mod gateways;
mod groups;
mod held_ports;
mod history;
mod import;
mod in_order;
mod inspect;
mod large_messages;
mod light_queues;
mod limits;
mod linearizable;
mod lite_topics;
mod log_files;
mod long_polls;
mod lost_disk;
mod member_endpoints;
mod members;
mod metrics;
mod mirror;
mod model;
mod mqadmin;
mod official;
mod official_v5;
mod one_group;
mod packages;
mod paused;
mod pipelines;
mod pop;
mod pop_failovers;
mod pop_retries;
mod probes;
mod procedures;
mod queue_locks;
mod quickstart;
mod rights;
mod rolling_upgrade;
mod rollout;
mod rust_client;
mod rust_producer;
mod search;
mod secure;
mod standby;
mod storage;
mod timers;
mod tls;
mod transactions;
mod vip_channel;

use raftmq_test_support as support;
