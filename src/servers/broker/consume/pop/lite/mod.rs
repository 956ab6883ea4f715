//! Lite topics: a client subscribes to many small topics, and one request pops the messages of all of them.
//!
//! A lite topic is consumed in order, and failed messages are retried in place. Each lite topic is thus a queue with at
//! most one batch in flight; see [`raftmq_state_machine::state::PoppedInOrder`].

pub mod receive;
pub mod subscribe;
pub mod subscriptions;
