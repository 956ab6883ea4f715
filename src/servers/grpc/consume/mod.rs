//! Consumer RPCs: receive, ack, change the visibility timeout, and dead-letter.
//!
//! gRPC consumers do not own queues. They use POP: the broker delivers each message to one consumer, and hides it from
//! the others until it is acked or its visibility timeout expires.

mod handle;
mod lite;
mod receive;
mod renewal;
mod settle;
#[cfg(test)]
mod tests;

pub use lite::notify_lost_subscriptions;
pub use renewal::{Renewals, renew_leases};
