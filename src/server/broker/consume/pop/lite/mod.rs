//! Lite topics: a client subscribes to many small topics, and one request pops the messages of all of them.
//!
//! The messages of a lite topic are consumed in order, and those that failed stay where they are. So each lite topic is
//! a queue of which one batch at most is in flight, see [`raftmq_engine::state::PoppedInOrder`].

pub mod receive;
pub mod subscribe;
pub mod subscriptions;
