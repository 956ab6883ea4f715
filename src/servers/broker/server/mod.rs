//! Puts the parts together: starts and stops a broker, and dispatches its requests.

mod client_port;
mod disk_reserve;
mod dispatch;
mod effects;
mod failover;
mod handlers;
mod hosted_name_server;
pub mod keep;
mod member_addresses;
mod open;
mod periodic;
mod role_change;
mod secured;
#[cfg_attr(madsim, path = "side_ports_simulated.rs")]
mod side_ports;
pub mod start;
mod stop;
mod tasks;

// A simulation has no processes, threads, signals or resolver, and its clients use neither of the two extra ports.
#[cfg(not(madsim))]
mod console;
#[cfg(not(madsim))]
mod exit_report;
#[cfg(not(madsim))]
mod grpc_port;
#[cfg(not(madsim))]
mod loopback;
#[cfg(not(madsim))]
pub mod machine;
#[cfg(not(madsim))]
pub mod run;
#[cfg(not(madsim))]
mod vip_port;

use std::net::SocketAddr;
use std::sync::Arc;

use raft_log::GroupMembers;
use raftmq_net::remoting::RemotingServer;
use raftmq_replication::ReplicaStatus;
use raftmq_state_machine::GroupView;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use self::side_ports::SidePorts;
use crate::duties::consistency::agreement::Distrust;
use crate::parts::Parts;

/// A running member of a broker group.
pub struct Broker {
    pub(crate) parts: Arc<Parts>,
    server: RemotingServer,
    /// The name server registration task; `None` once the broker has unregistered.
    registering: Option<JoinHandle<()>>,
    tasks: Vec<JoinHandle<()>>,
    side_ports: SidePorts,
}

impl Broker {
    /// The address for clients.
    pub fn address(&self) -> SocketAddr {
        self.parts.member.identity.address
    }

    /// This member's role in the Raft group, now and after every change.
    pub fn status(&self) -> watch::Receiver<ReplicaStatus> {
        self.parts.member.status.receiver()
    }

    /// The group's members, now and after every change.
    pub fn group_members(&self) -> watch::Receiver<Arc<GroupMembers>> {
        self.parts.member.replica.group_members()
    }

    /// Returns whether this member is fenced, because another history of the group has superseded its own.
    pub fn is_fenced(&self) -> bool {
        self.parts.member.replica.lineage().is_fenced()
    }

    /// Waits until this member's state is found to differ from the group's. The broker then has to be shut down,
    /// which hands leadership over, and started again with [`StartOptions::distrust`](start::StartOptions::distrust).
    pub async fn distrusted(&self) -> Distrust {
        self.parts.consistency.agreement.distrusted().await
    }

    /// The applied state of the group on this member.
    pub fn view(&self) -> &GroupView {
        &self.parts.member.view
    }

    /// Returns the "boot success" line that startup scripts wait for.
    pub fn boot_line(&self) -> String {
        let config = &self.parts.member.config;
        let mut line = format!(
            "The broker[{}, {}] boot success. serializeType=JSON",
            config.broker_name, self.parts.member.identity.advertised_address
        );
        if !config.namesrv_addr.is_empty() {
            line.push_str(" and name server is ");
            line.push_str(&config.namesrv_addr.join(";"));
        }
        line
    }
}
