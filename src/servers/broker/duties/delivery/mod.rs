//! The leader's tasks for messages that become due: delay levels, timers, POP redeliveries and transaction check-backs.

pub mod due;
pub mod revival;
pub mod schedule;
pub mod time_rewind;
pub mod timer_rewrite;
pub mod timers;
pub mod transactions;
