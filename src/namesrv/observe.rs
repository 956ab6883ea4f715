//! What a simulation sees of a name server: every registration of a leader that it accepts.
//!
//! Invariant: observing changes nothing.

use std::cell::{Cell, RefCell};

use raftmq_protocol::route::MASTER_ID;

use super::Registration;

/// A name server took a leader's registration in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mastery {
    /// Which life of the name server.
    pub life: u64,
    /// The broker's name.
    pub broker_name: String,
    /// In which term it says that it leads.
    pub term: Option<i64>,
    /// Its address.
    pub address: String,
}

thread_local! {
    /// A simulation lives on one thread.
    static MASTERIES: RefCell<Vec<Mastery>> = const { RefCell::new(Vec::new()) };
    static ROUTE_TABLES: Cell<u64> = const { Cell::new(0) };
}

/// A name server begins with nothing; the number of that life.
pub(crate) fn new_route_table() -> u64 {
    ROUTE_TABLES.set(ROUTE_TABLES.get() + 1);
    ROUTE_TABLES.get()
}

/// A registration holds from now on.
pub(crate) fn registered(life: u64, registration: &Registration) {
    if registration.broker_id == MASTER_ID {
        let mastery = Mastery {
            life,
            broker_name: registration.broker_name.clone(),
            term: registration.raft_term,
            address: registration.broker_addr.clone(),
        };
        MASTERIES.with_borrow_mut(|masteries| masteries.push(mastery));
    }
}

/// All leaders' registrations taken in since this was last asked, in the order of time.
pub fn take_masteries() -> Vec<Mastery> {
    MASTERIES.take()
}
