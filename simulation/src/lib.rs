//! Deterministic simulation of a whole cluster in one process, driven by one seed. Name server, brokers, replication,
//! log and clients are the production code; disks, network and clocks are simulated.
//!
//! The seed determines the [`parameters`] of a run and all its events. [`run`] executes it, first with [`faults`] and
//! then without, when the cluster must recover within fixed deadlines. [`history`] records the clients' results, and
//! the [`oracle`] checks them. Each file in [`invariants`] checks one invariant. [`sweep`] runs many seeds, one process
//! each, and saves the [`record`] of each failure. [`scenarios`] are scripted runs.
//!
//! Invariant: a run is a function of its seed. No code in a run takes time, randomness or ordering from the host.
//! [`entropy`] closes the one known leak, and the [`trace`] hash would reveal any other.

#![deny(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "they panic when nobody reads: see print"
)]

#[cfg(not(madsim))]
compile_error!(
    "the simulation must be compiled with --cfg madsim: run `cargo sim` in the project's root, or \
     cargo in simulation/, with no RUSTFLAGS of your own"
);

#[cfg(madsim)]
pub mod bug_search;
#[cfg(madsim)]
pub mod clients;
#[cfg(madsim)]
pub mod cluster;
#[cfg(madsim)]
pub mod coverage;
#[cfg(madsim)]
pub use raftmq_scenario::dice;
#[cfg(madsim)]
pub mod entropy;
#[cfg(madsim)]
pub mod faults;
#[cfg(madsim)]
pub mod features;
#[cfg(madsim)]
pub mod found;
#[cfg(madsim)]
pub mod history;
#[cfg(madsim)]
pub mod invariants;
#[cfg(madsim)]
pub mod ledger;
#[cfg(madsim)]
pub mod machine;
#[cfg(madsim)]
pub mod memory;
#[cfg(madsim)]
pub mod model;
#[cfg(madsim)]
pub mod network;
#[cfg(madsim)]
pub mod object_store;
#[cfg(madsim)]
pub mod oracle;
#[cfg(madsim)]
pub mod parameters;
#[cfg(madsim)]
pub mod print;
#[cfg(madsim)]
pub mod record;
#[cfg(madsim)]
pub mod run;
#[cfg(madsim)]
pub mod scenarios;
#[cfg(madsim)]
pub mod sweep;
#[cfg(madsim)]
pub mod trace;
#[cfg(madsim)]
pub mod workload;
