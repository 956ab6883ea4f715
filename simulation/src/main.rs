//! The simulation's command line, which runs one seed, many seeds, or one scenario.
//!
//! Invariant: the exit code shows whether every check passed. A run's last output line is its trace hash or, after a
//! failure, the command that reproduces the run.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see print"
)]

#[cfg(madsim)]
mod command_line;

#[cfg(madsim)]
fn main() -> std::process::ExitCode {
    command_line::main()
}

#[cfg(not(madsim))]
fn main() {}
