//! Stores messages that producers send or that consumers send back.

pub mod delayed;
pub mod ended_transaction;
pub mod forwarding;
mod gateway_messages;
pub mod held_message;
pub mod light_queues;
pub(crate) mod mirrored;
mod outputs;
pub mod priority;
pub mod recall;
pub mod reply;
pub mod send;
pub mod send_back;
pub mod timers;
pub mod transactions;

use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use crate::access::AccessControl;
use crate::clients::Clients;
use crate::member::Member;
use crate::other_groups::OtherGroups;
use crate::policy::WritePolicy;

/// Shared state used only for storing messages.
pub struct Producing {
    pub member: Arc<Member>,
    access: Arc<AccessControl>,
    policy: Arc<WritePolicy>,
    clients: Arc<Clients>,
    other_groups: Arc<OtherGroups>,
    /// The sends that wait for a leader.
    forwarding: forwarding::Forwarding,
    /// The next queue for a delayed message whose destination may be any queue. The queue is chosen before the
    /// message waits.
    queue_turn: AtomicU32,
}

impl Producing {
    pub fn new(
        member: Arc<Member>,
        access: Arc<AccessControl>,
        policy: Arc<WritePolicy>,
        clients: Arc<Clients>,
        other_groups: Arc<OtherGroups>,
    ) -> Producing {
        Producing {
            member,
            access,
            policy,
            clients,
            other_groups,
            forwarding: forwarding::Forwarding::default(),
            queue_turn: AtomicU32::new(0),
        }
    }
}
