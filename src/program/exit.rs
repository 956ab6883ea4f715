//! The program's exit codes, and the last output that goes with them.

use std::process::ExitCode;

use raftmq_base::output;

pub const EXIT_USAGE: u8 = 64;
pub const EXIT_CONFIGURATION: u8 = 78;

/// Prints a command's result. A closed output pipe is not an error.
pub fn print(text: impl std::fmt::Display) -> ExitCode {
    match output::answer(text) {
        Err(unwritten) if !unwritten.is_unread() => {
            output::diagnostic(format_args!("raftmq: {unwritten}"));
            ExitCode::FAILURE
        }
        _ => ExitCode::SUCCESS,
    }
}

pub fn misconfigured(error: &impl std::error::Error) -> ExitCode {
    output::diagnostic(format_args!("raftmq: {error}"));
    ExitCode::from(EXIT_CONFIGURATION)
}
