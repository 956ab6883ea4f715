//! Brokers inside the test's process, reached over their sockets: a single broker, a group of three, a group
//! that loses its leader, delayed and repeated messages, and transactions.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod ask;
mod asked;
mod cluster;
mod dedup;
mod delayed;
mod failover;
mod filters;
mod full_disks;
#[allow(dead_code, reason = "tests with processes use the rest")]
#[path = "../support/gateways.rs"]
mod gateways;
mod group_of_three;
mod group_settings;
mod kept_topics;
mod long_names;
mod machine;
mod made_again;
mod new_group;
mod one_broker;
#[allow(dead_code, clippy::disallowed_methods, reason = "made for tests with processes")]
#[path = "../support/poll.rs"]
mod poll;
#[path = "../support/ports.rs"]
mod ports;
mod progress;
mod replies;
mod routes;
#[path = "../support/steady.rs"]
mod steady;
mod timers;
mod topic_rules;
mod traces;
mod transactions;
mod true_answers;
mod upkeep;
mod young_queues;
