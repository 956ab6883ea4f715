//! The identity of this process on its host.
//!
//! Invariant: no other code reads the OS process id. Simulated processes share one real process, so their ids are
//! derived from the seed.

/// A number that differs from that of every other process on this host.
#[cfg(not(madsim))]
pub fn number() -> u32 {
    std::process::id()
}

/// A number that almost certainly differs from those of other simulated processes.
#[cfg(madsim)]
pub fn number() -> u32 {
    use std::hash::{BuildHasher as _, Hasher as _};
    // The simulation seeds this randomness.
    (std::hash::RandomState::new().build_hasher().finish() >> 32) as u32
}
