//! The commands that work on the files of a member or of an archive. Each module is one subcommand of `raftmq`.
//!
//! This crate is internal to raftmq: any release may change it.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see `raftmq_base::output`"
)]

pub mod backup;
pub mod disk;
pub mod import;
pub mod inspect;
pub mod key;
pub mod layout;
mod private_file;
pub mod recover;
pub mod secure;
mod successor;

/// `EX_CONFIG` of sysexits.h.
const EXIT_CONFIGURATION: u8 = 78;

/// Runs a command. It does not wait for blocking tasks afterwards: a read from a hung network share never returns.
fn block_on<T>(command: impl Future<Output = T>) -> std::io::Result<T> {
    let runtime = tokio::runtime::Runtime::new()?;
    let outcome = runtime.block_on(command);
    runtime.shutdown_background();
    Ok(outcome)
}
