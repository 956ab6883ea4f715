//! Command-line output.
//!
//! Invariant: the process never panics on a broken pipe, as with `| head`. It exits quietly with a nonzero code, so it
//! does not claim that every check passed.

use std::fmt::Display;
use std::process::{self, ExitCode};

use raftmq_base::output;

/// The exit code when standard output cannot be written.
const UNREAD: i32 = 1;

/// Writes a line to standard output.
pub fn line(line: impl Display) {
    text(format_args!("{line}\n"));
}

/// Writes a text to standard output.
pub fn text(text: impl Display) {
    if let Err(unwritten) = output::answer(text) {
        if !unwritten.is_unread() {
            output::diagnostic(&unwritten);
        }
        process::exit(UNREAD);
    }
}

/// Prints an error message and returns the failure exit code.
pub fn failure(why: impl Display) -> ExitCode {
    output::diagnostic(why);
    ExitCode::FAILURE
}
