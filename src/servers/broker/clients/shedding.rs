//! Decides when this member sends its clients to other members.

use std::sync::atomic::{AtomicBool, Ordering};

use super::Clients;

/// Tracks whether this member is in contact with a leader, and so can serve clients.
#[derive(Default)]
pub struct LeaderContact {
    pub is_cut_off: AtomicBool,
    /// A leader is known, or was known until an election began a moment ago.
    pub expects_leader: AtomicBool,
}

/// Returns whether clients should go to another member.
pub fn sheds_clients(clients: &Clients) -> bool {
    clients.leader_contact.is_cut_off.load(Ordering::Relaxed)
        || clients.drain.has_begun() && clients.member.group_address().is_some()
}

/// Returns whether a balancer should keep its connections to this member although no leader serves. Requests wait
/// here for the end of an election.
#[cfg(not(madsim))]
pub fn stays_ready_during_election(clients: &Clients) -> bool {
    clients.member.group_address().is_some()
        && clients.leader_contact.expects_leader.load(Ordering::Relaxed)
}
