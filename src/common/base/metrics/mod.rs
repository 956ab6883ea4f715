//! Counters, histograms and their text format for monitoring systems.
//!
//! Counting is a relaxed atomic add on a counter that was looked up in advance: once per queue in an entry, and once
//! per pull. Everything else is computed when the metrics are read.
//!
//! This module does not depend on the broker, and neither blocks nor allocates on the message path.

pub mod histogram;
pub mod history;
pub mod series_limit;
pub mod text;
