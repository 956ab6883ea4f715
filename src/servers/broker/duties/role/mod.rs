//! This member's role in its group: leadership transfers, membership and the feature level.

use std::sync::Arc;

use parking_lot::Mutex;
use raftmq_replication::succession::Placement;

use crate::clients::Clients;
use crate::group_address::GroupAddress;
use crate::member::Member;

pub mod candidate;
pub mod handover;
pub mod level_raise;
pub mod members;
pub mod placement;

/// The parts that decide whether this member is fit to lead.
pub struct Leadership {
    pub member: Arc<Member>,
    clients: Arc<Clients>,
    group_address: Arc<GroupAddress>,
    wakeups: candidate::Wakeups,
    placement: Mutex<Placement>,
}

impl Leadership {
    pub fn new(
        member: Arc<Member>,
        clients: Arc<Clients>,
        group_address: Arc<GroupAddress>,
    ) -> Leadership {
        let (wakeups, placement) = Default::default();
        Leadership { member, clients, group_address, wakeups, placement }
    }
}
