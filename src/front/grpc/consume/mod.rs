//! What consumers call: receive, acknowledge, change of a message's invisible time, dead letters.
//!
//! Consumers of this protocol have no queues of their own. They pop: the broker hands each message to one of them and
//! keeps it invisible to the others until it is acknowledged or its time has passed.

mod handle;
mod lite;
mod receive;
mod renewal;
mod settle;
#[cfg(test)]
mod tests;

pub use lite::tell_losses;
pub use renewal::{Renewals, keep_invisible};
