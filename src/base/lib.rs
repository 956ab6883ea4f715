//! What every other crate needs of its process and machine: the clock, output, limits, counters, and the hooks of the
//! simulation.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

pub mod clock;
pub mod contained;
pub mod hash;
pub mod hooks;
pub mod log_throttle;
pub mod metrics;
pub mod open_files;
pub mod output;
pub mod process;
pub mod read_lock;
pub mod text_file;
