//! All tests of the simulation, in one program. Run them with nextest, which gives each test a process.

#![allow(clippy::unwrap_used, reason = "a test may end where it stands")]

mod closed_output;
mod determinism;
mod failure_records;
mod found;
mod one_group;
mod revocation;
mod scenarios;
mod sequences;
mod unit;
