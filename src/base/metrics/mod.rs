//! Counters and histograms, and their text for monitoring systems.
//!
//! Counting is a relaxed atomic addition to a counter that was looked up before: once for a queue's part of an
//! entry, and once for a pull. Everything else is computed when figures are asked for.
//!
//! Invariant: this module does not depend on the broker. On the path of messages it neither waits nor allocates.

pub mod histogram;
pub mod history;
pub mod text;
