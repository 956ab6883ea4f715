//! The commands for operators. Each module is one subcommand of `raftmq`, or a part that several of them share.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

pub mod admin;
pub mod backup;
pub mod bench;
pub mod chaos;
mod child;
pub mod console;
pub mod disk;
pub mod import;
pub mod inspect;
pub mod key;
pub mod mirror;
mod progress;
pub mod quickstart;
pub mod recover;
mod search;
pub mod sign_in;
pub mod tls_flags;

/// `EX_CONFIG` of sysexits.h.
const EXIT_CONFIGURATION: u8 = 78;
