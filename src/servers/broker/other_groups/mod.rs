//! Finds the cluster's other broker groups, and sends requests to them.

pub mod brokers;
pub mod gateway_discovery;
pub mod queue_owners;
pub mod routes;

use std::sync::Arc;

use parking_lot::Mutex;
use raftmq_base::log_throttle::LogThrottle;
use tokio::sync::Notify;

use self::brokers::Brokers;
use self::queue_owners::GroupAddresses;
use crate::member::Member;

/// What this member has learned about the other groups of its cluster.
pub struct OtherGroups {
    pub member: Arc<Member>,
    pub brokers: Brokers,
    addresses: GroupAddresses,
    /// Another group that serves MQTT or AMQP. It is remembered, because its sessions and queues still wait for
    /// messages while it is down.
    pub gateway_group: Mutex<Option<String>>,
    /// Notified when a name server that is unaware of gateways responds to a registration.
    pub discovery_is_due: Notify,
    discovery_warned: Mutex<LogThrottle>,
}

impl OtherGroups {
    pub fn new(member: Arc<Member>) -> OtherGroups {
        OtherGroups {
            member,
            brokers: Brokers::default(),
            addresses: GroupAddresses::default(),
            gateway_group: Mutex::default(),
            discovery_is_due: Notify::new(),
            discovery_warned: Mutex::default(),
        }
    }
}
