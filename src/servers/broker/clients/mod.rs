//! Tracks the clients connected to this member, and sends them rebalance notifications.

pub mod asked;
pub mod front_ends;
pub mod heartbeat;
pub mod ids;
pub mod kept_subscriptions;
pub mod list_cache;
pub mod lost_pulls;
pub mod manager;
#[cfg(test)]
mod manager_tests;
pub mod notify;
mod notify_pass;
