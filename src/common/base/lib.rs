//! Process and OS utilities shared by the other crates: the clock, output, limits, metrics and simulation hooks.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

pub mod blocking;
pub mod clock;
pub mod contained;
pub mod hash;
pub mod hooks;
pub mod log_throttle;
pub mod member_name;
pub mod metrics;
pub mod open_files;
pub mod output;
pub mod process;
pub mod read_lock;
pub mod text_file;
