//! Finds the cluster's other broker groups, and sends requests to them.

pub mod brokers;
pub mod gateway_discovery;
pub mod queue_owners;
pub mod routes;

use parking_lot::Mutex;
use raftmq_base::log_throttle::LogThrottle;
use tokio::sync::Notify;

use self::brokers::Brokers;
use self::queue_owners::GroupAddresses;

/// What this member has learned about the other groups of its cluster.
#[derive(Default)]
pub struct OtherGroups {
    pub brokers: Brokers,
    addresses: GroupAddresses,
    /// Another group that serves MQTT or AMQP. It is remembered, because its sessions and queues still wait for
    /// messages while it is down.
    pub gateway_group: Mutex<Option<String>>,
    /// Notified when a name server that is unaware of gateways responds to a registration.
    pub discovery_is_due: Notify,
    discovery_warned: Mutex<LogThrottle>,
}
