//! Writes to the user of the command line.
//!
//! Invariant: the process never panics because a reader is gone, as `| head` is after some lines. It ends quietly,
//! with an exit code that does not claim that every check held.

use std::fmt::Display;
use std::process::{self, ExitCode};

use raftmq_base::output;

/// The exit code of a process whose output nobody takes.
const UNREAD: i32 = 1;

/// Writes a line to standard output.
pub fn line(line: impl Display) {
    text(format_args!("{line}\n"));
}

/// Writes a text to standard output.
pub fn text(text: impl Display) {
    if let Err(unwritten) = output::answer(text) {
        if !unwritten.is_unread() {
            output::remark(&unwritten);
        }
        process::exit(UNREAD);
    }
}

/// Says why a command cannot do its work.
pub fn failure(why: impl Display) -> ExitCode {
    output::remark(why);
    ExitCode::FAILURE
}
