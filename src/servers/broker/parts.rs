//! All parts of one broker, for the code that reports on them or dispatches to them.

use std::sync::Arc;

use raftmq_net::remoting::Admission;
use raftmq_net::trusted_networks::TrustedNetworks;
use raftmq_state_machine::host::Host;

use crate::access::AccessControl;
use crate::clients::Clients;
use crate::consume::{Consuming, Waiters};
use crate::duties::consistency::Consistency;
use crate::duties::consistency::agreement::Agreement;
use crate::duties::delivery::Delivery;
use crate::duties::registration::Registration;
use crate::duties::retention::Retention;
use crate::duties::role::Leadership;
use crate::duties::storage::{Backends, Storage};
use crate::gateways::{Gateways, Inboxes};
use crate::group_address::GroupAddress;
use crate::member::Member;
use crate::other_groups::OtherGroups;
use crate::policy::WritePolicy;
use crate::produce::Producing;
use crate::static_topics::StaticTopics;

/// The parts of one broker. Each part holds the parts below it that it needs, and never this struct.
pub struct Parts {
    pub member: Arc<Member>,
    pub access: Arc<AccessControl>,
    pub policy: Arc<WritePolicy>,
    pub other_groups: Arc<OtherGroups>,
    pub group_address: Arc<GroupAddress>,
    pub clients: Arc<Clients>,
    pub static_topics: Arc<StaticTopics>,
    pub consuming: Arc<Consuming>,
    pub producing: Arc<Producing>,
    pub gateways: Arc<Gateways>,
    pub storage: Arc<Storage>,
    pub delivery: Arc<Delivery>,
    pub retention: Arc<Retention>,
    pub consistency: Arc<Consistency>,
    pub registration: Arc<Registration>,
    pub leadership: Arc<Leadership>,
    /// Counts the clients that were refused because of a limit on connections or open files.
    pub admission: Arc<Admission>,
    pub trusted_networks: Arc<TrustedNetworks>,
}

/// The state that exists before the member does, because opening the store or the port needs it.
pub struct EarlyState {
    pub waiters: Waiters,
    pub inboxes: Inboxes,
    pub backends: Backends,
    pub agreement: Agreement,
    pub admission: Arc<Admission>,
    pub trusted_networks: Arc<TrustedNetworks>,
}

impl Parts {
    /// Builds the parts from the lowest to the highest.
    pub fn new(host: &impl Host, member: Member, early: EarlyState) -> Parts {
        let EarlyState { waiters, inboxes, backends, agreement, admission, trusted_networks } =
            early;
        let member = Arc::new(member);
        let access = Arc::new(AccessControl::new(member.clone()));
        let policy = Arc::new(WritePolicy::new(member.clone()));
        let other_groups = Arc::new(OtherGroups::new(member.clone()));
        let group_address = Arc::new(GroupAddress::new(member.clone()));
        let clients = Arc::new(Clients::new(member.clone(), access.clone()));
        let static_topics =
            Arc::new(StaticTopics::new(member.clone(), policy.clone(), other_groups.clone()));
        let consuming = Arc::new(Consuming::new(
            member.clone(),
            access.clone(),
            clients.clone(),
            group_address.clone(),
            host,
            waiters,
        ));
        let producing = Arc::new(Producing::new(
            member.clone(),
            access.clone(),
            policy.clone(),
            clients.clone(),
            other_groups.clone(),
        ));
        let gateways = Arc::new(Gateways::new(
            member.clone(),
            access.clone(),
            policy.clone(),
            admission.clone(),
            inboxes,
        ));
        let storage = Arc::new(Storage::new(member.clone(), backends));
        let delivery = Arc::new(Delivery::new(member.clone(), policy.clone()));
        let retention = Arc::new(Retention::new(
            member.clone(),
            policy.clone(),
            storage.clone(),
            delivery.clone(),
            static_topics.clone(),
            consuming.catch_up.clone(),
        ));
        let consistency = Arc::new(Consistency::new(member.clone(), agreement));
        let registration = Arc::new(Registration::new(
            member.clone(),
            group_address.clone(),
            other_groups.clone(),
        ));
        let leadership =
            Arc::new(Leadership::new(member.clone(), clients.clone(), group_address.clone()));
        Parts {
            member,
            access,
            policy,
            other_groups,
            group_address,
            clients,
            static_topics,
            consuming,
            producing,
            gateways,
            storage,
            delivery,
            retention,
            consistency,
            registration,
            leadership,
            admission,
            trusted_networks,
        }
    }
}
