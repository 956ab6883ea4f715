//! The broker's counters, and their output formats for tools and Prometheus.

#[cfg(not(madsim))]
pub mod cgroup;
// The exporter serves monitoring systems, which a simulation does not have.
#[cfg(not(madsim))]
pub mod exporter;
#[cfg(not(madsim))]
mod metrics;
pub mod named;
pub mod replication;
pub mod sample;
pub mod store;
mod stored;
mod tables;
