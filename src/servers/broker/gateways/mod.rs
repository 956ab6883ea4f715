//! Serves the clients of MQTT and AMQP.
//!
//! Each gateway is a [`Machine`] on the leader ([`driver`]). Any member takes connections ([`port`]); a follower
//! [relays](relay) their bytes to the leader. When the leader changes, all connections end, and clients connect again
//! to any member.

mod driver;
mod host;
mod link;
mod operate;
mod port;
mod refusal;
pub mod relay;
// A simulated client speaks plain TCP.
#[cfg(not(madsim))]
mod web_socket;

use std::sync::Arc;

use parking_lot::Mutex;
use raft_log::Term;
use raftmq_base::log_throttle::LogThrottle;
use raftmq_gateway::Machine;
use raftmq_net::remoting::Admission;
use raftmq_protocol::gateway::report::Report;
use raftmq_protocol::gateway::{self, Gateway};
use raftmq_state_machine::Arrival;
use tokio::sync::watch;

use self::link::Inbox;
use crate::access::AccessControl;
use crate::member::Member;
use crate::policy::WritePolicy;

pub use self::operate::operate;
pub use self::port::listen;

/// A broker's shared state for the MQTT and AMQP gateways.
pub struct Gateways {
    pub member: Arc<Member>,
    access: Arc<AccessControl>,
    policy: Arc<WritePolicy>,
    /// Counts the clients that were refused because of a limit on connections or open files.
    admission: Arc<Admission>,
    each: [Shared; 2],
    relayed: relay::Relayed,
    unserved: Mutex<LogThrottle>,
    /// Signals role changes only, unlike the replica status, which changes with each entry.
    role: watch::Sender<()>,
}

struct Shared {
    inbox: Arc<Inbox>,
    /// Set while this member leads and has loaded the gateway.
    machine: Mutex<Option<Machine>>,
    /// Held by the driver of one term at a time.
    turn: tokio::sync::Mutex<()>,
}

/// The gateways' inboxes. They exist before the state machine, which reports new messages to them.
#[derive(Clone, Default)]
pub struct Inboxes([Arc<Inbox>; 2]);

impl Inboxes {
    /// Notifies the gateways of new messages in their queues.
    pub fn arrived(&self, arrivals: &[Arrival]) {
        for gateway in Gateway::ALL {
            let own = |it: &Arrival| {
                gateway::queue_of(&it.topic)
                    .filter(|(of, _)| *of == gateway)
                    .map(|(_, id)| (id, it.max_offset))
            };
            self.0[gateway as usize].arrived(arrivals.iter().filter_map(own).collect());
        }
    }
}

impl Gateways {
    pub fn new(
        member: Arc<Member>,
        access: Arc<AccessControl>,
        policy: Arc<WritePolicy>,
        admission: Arc<Admission>,
        inboxes: Inboxes,
    ) -> Gateways {
        let shared = |inbox| Shared {
            inbox,
            machine: Mutex::default(),
            turn: tokio::sync::Mutex::default(),
        };
        Gateways {
            member,
            access,
            policy,
            admission,
            each: inboxes.0.map(shared),
            relayed: relay::Relayed::default(),
            unserved: Mutex::default(),
            role: watch::Sender::default(),
        }
    }

    fn of(&self, gateway: Gateway) -> &Shared {
        &self.each[gateway as usize]
    }

    /// Signals that the leader has changed, or that this member is shutting down.
    pub fn role_changed(&self) {
        self.role.send_replace(());
    }

    /// Closes the connections at shutdown. A client that is not reading misses its shutdown notification.
    pub async fn stop(&self) {
        self.role_changed();
        if self.role.receiver_count() > 0 {
            let _ = tokio::time::timeout(port::NOTICE_WAIT, self.role.closed()).await;
        }
    }

    /// Logs why a client's connection was closed before it reached a gateway.
    fn note_unserved(&self, gateway: Gateway, reason: String) -> String {
        if self.unserved.lock().is_due(gateway.name().to_owned()) {
            let gateway = gateway.name();
            tracing::warn!(
                gateway,
                reason,
                "a client is sent away: see the leader's log, and its ports"
            );
        }
        reason
    }

    /// Closes all client links that a follower relayed over a now-closed connection.
    pub fn connection_closed(&self, connection: u64) {
        self.relayed.connection_closed(connection);
    }

    /// Returns the number of connections to the gateways running on this member.
    pub fn connections(&self) -> usize {
        self.each.iter().filter_map(|it| it.machine.lock().as_ref().map(Machine::connections)).sum()
    }

    /// The clients and queues of the gateways that run here.
    pub fn reports(&self) -> Vec<Report> {
        self.each.iter().filter_map(|it| it.machine.lock().as_ref().map(Machine::report)).collect()
    }
}

/// Starts the gateways for a term. A gateway with stored state runs even without a local port: followers may have one,
/// and wills, dead-lettering and expiry must continue.
pub fn lead(gateways: &Arc<Gateways>, term: Term) {
    for gateway in Gateway::ALL {
        let has_rows = gateways.member.view.with_state(|state| state.rows(gateway).bytes() > 0);
        if has_rows || port::number(&gateways.member.config, gateway) > 0 {
            tokio::spawn(driver::run(Arc::clone(gateways), gateway, term));
        }
    }
}
