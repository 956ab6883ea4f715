//! The black-box tests that `cargo test` runs: a failover, a crash, damaged files, each protocol and each released
//! store.
//!
//! They need no program but raftmq, tar and gzip, and no idle machine.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "drives real processes")]

mod crash;
mod damage;
mod everyday;
mod failover;
mod gateways;
mod grpc_answers;
mod newer_level;
mod upgrade;

use raftmq_test_support as support;
