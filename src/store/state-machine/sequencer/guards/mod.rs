//! The guards (preconditions) of writes, one file for each kind of [`Guard`](crate::write::Guard) that needs one.
//!
//! A guard is checked against the applied state plus the entries in flight, and yields the commands that record the
//! write's progress.

pub(super) mod delivery;
pub(super) mod mirror;
pub(super) mod outputs;
pub(super) mod rewrite;
pub(super) mod timers;
pub(super) mod transactions;
