//! Consumption by POP: a consumer asks any queue for messages, and acknowledges each of them.
//!
//! The messages in flight are replicated state ([`raftmq_engine::state::Popped`]). So after a failover a message stays
//! invisible for the rest of its time, and what was acknowledged stays so. The leader looks which messages are next and
//! proposes to hand them out. It answers only after that is applied.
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

/// The shared parts for POP only.
pub struct Popping {
    /// The queues on which pops work at this moment.
    claims: Claims,
    /// The pops that wait for messages.
    pub waiting: Arc<WaitingPops>,
    /// The lite topics to which clients have subscribed.
    pub lite: Arc<LiteSubscriptions>,
    /// Decides the queue at which a pop begins, and whether it looks for failed messages first.
    turn: AtomicU32,
}

impl Popping {
    /// The parts of a broker whose pops wait there.
    pub fn new(waiting: Arc<WaitingPops>, lite: Arc<LiteSubscriptions>) -> Popping {
        let claims = Claims::new(Arc::clone(&waiting), Arc::clone(&lite));
        Popping { claims, waiting, lite, turn: AtomicU32::new(0) }
    }

    /// A number that is another one for each pop.
    fn next_turn(&self) -> u32 {
        self.turn.fetch_add(1, Ordering::Relaxed)
    }

    /// Has the pops that wait for a queue look again, because it may be free.
    fn wake(&self, group: &str, topic: &str) {
        self.claims.wake(group, topic);
    }
}
