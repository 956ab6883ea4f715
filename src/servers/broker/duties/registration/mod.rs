//! Registers this member and its topics with the name servers.

use std::sync::Arc;

use crate::group_address::GroupAddress;
use crate::member::Member;
use crate::other_groups::OtherGroups;

pub mod aliases;
pub mod history;
pub mod name_server_list;
pub mod name_servers;
mod register;

/// The parts that a registration describes, or that learn from its response.
pub struct Registration {
    pub member: Arc<Member>,
    group_address: Arc<GroupAddress>,
    other_groups: Arc<OtherGroups>,
}

impl Registration {
    pub fn new(
        member: Arc<Member>,
        group_address: Arc<GroupAddress>,
        other_groups: Arc<OtherGroups>,
    ) -> Registration {
        Registration { member, group_address, other_groups }
    }
}
