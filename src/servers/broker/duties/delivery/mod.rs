//! The leader's tasks for messages that become due: delay levels, timers, POP redeliveries and transaction check-backs.

use std::sync::Arc;

use crate::member::Member;
use crate::policy::WritePolicy;

pub mod due;
pub mod revival;
pub mod schedule;
pub mod time_rewind;
pub mod timer_rewrite;
pub mod timers;
pub mod transactions;

/// What the leader's tasks for timers share.
pub struct Delivery {
    pub member: Arc<Member>,
    policy: Arc<WritePolicy>,
    /// Serializes updates of timer progress, so that delivery and retention do not conflict.
    timers_turn: tokio::sync::Mutex<()>,
}

impl Delivery {
    pub fn new(member: Arc<Member>, policy: Arc<WritePolicy>) -> Delivery {
        Delivery { member, policy, timers_turn: tokio::sync::Mutex::default() }
    }
}
