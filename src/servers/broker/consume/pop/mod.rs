//! Consumption by POP: a consumer asks any queue for messages, and acknowledges each of them.
//!
//! In-flight messages are replicated state ([`raftmq_state_machine::state::Popped`]), so visibility timeouts and acks
//! survive a failover. The leader selects the next messages, proposes their delivery, and responds only after that
//! entry is applied.
//!
//! Invariant: a message leaves the broker only when every later leader knows that it is in flight.

pub mod ack;
mod claims;
pub mod invisible_time;
pub mod lite;
pub mod notification;
pub mod receive;
pub mod remoting;
mod target;
pub mod waiting;

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use self::claims::Claims;
use self::lite::subscriptions::LiteSubscriptions;
use self::waiting::WaitingPops;

/// Shared state used only for POP.
pub struct Popping {
    /// The queues currently claimed by POP requests.
    claims: Claims,
    /// The pops that wait for messages.
    pub waiting: Arc<WaitingPops>,
    /// The lite topics to which clients have subscribed.
    pub lite: Arc<LiteSubscriptions>,
    /// Decides the queue at which a pop begins, and whether it looks for failed messages first.
    turn: AtomicU32,
}

impl Popping {
    /// Creates the POP state around the given waiter and subscription tables.
    pub fn new(waiting: Arc<WaitingPops>, lite: Arc<LiteSubscriptions>) -> Popping {
        let claims = Claims::new(Arc::clone(&waiting), Arc::clone(&lite));
        Popping { claims, waiting, lite, turn: AtomicU32::new(0) }
    }

    /// Returns the next value of the round-robin counter.
    fn next_turn(&self) -> u32 {
        self.turn.fetch_add(1, Ordering::Relaxed)
    }

    /// Wakes POPs waiting on a queue, because it may be available again.
    fn wake(&self, group: &str, topic: &str) {
        self.claims.wake(group, topic);
    }
}
