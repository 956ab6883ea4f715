//! A whole cluster in one process, decided by one seed. Name server, brokers, replication, log and clients are
//! those that are shipped; disks, network and clocks are simulated.
//!
//! The seed gives the [`parameters`] of a run and everything that happens in it. [`run`] plays it, first with
//! [`faults`] and then without, when the cluster has to recover within fixed times. [`history`] holds what
//! clients were told, and the [`oracle`] judges it. Each file in [`invariants`] checks one thing that must
//! always hold. [`sweep`] plays many seeds, one process each, and keeps the [`record`] of those that fail.
//! [`scenarios`] are single stories.
//!
//! Invariant: a run is a function of its seed. No code in a run takes time, randomness or order from the
//! machine. [`entropy`] closes the one gap, and the hash of the [`trace`] would show another.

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
pub mod flaws;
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
