//! The four processes of a quickstart.

use std::collections::BTreeMap;

use std::time::Duration;

use raftmq_client::{Admin, Client, ClientOptions};
use raftmq_net::spare_port;
use raftmq_protocol::route::MASTER_ID;
use raftmq_scenario::quoted;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};

use super::QuickstartError;
use super::layout::{BROKER_NAME, Layout, MEMBERS};
use crate::supervisor::Supervisor;

const LEADER_LIMIT: Duration = Duration::from_secs(60);
const POLL_PERIOD: Duration = Duration::from_millis(20);

/// A running NameServer and its brokers.
pub(super) struct Group {
    pub layout: Layout,
    pub client: Client,
    pub supervisor: Supervisor,
}

/// The broker id of each member, as the NameServer reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Roles(BTreeMap<u16, i64>);

impl Roles {
    pub(super) fn leader(&self) -> Option<u16> {
        self.0.iter().find(|(_, id)| **id == MASTER_ID).map(|(member, _)| *member)
    }
}

impl Group {
    /// Starts all processes. The brokers may still be electing their leader afterwards.
    pub(super) async fn start(layout: Layout) -> Result<Group, QuickstartError> {
        for (port, role) in layout.ports() {
            if spare_port::listen(port, || TcpListener::bind(("127.0.0.1", port))).await.is_err() {
                return Err(QuickstartError::PortInUse { port, role });
            }
        }
        layout.write()?;
        let files = (0..MEMBERS)
            .map(|member| layout.broker_config(member))
            .chain([layout.name_server_config()]);
        let mut supervisor = Supervisor::new(files.map(|file| vec![file]).collect());
        for machine in (0..=usize::from(MEMBERS)).rev() {
            supervisor
                .start(machine)
                .map_err(|source| QuickstartError::Spawn { role: role_of(machine), source })?;
        }
        let options = ClientOptions::new(&layout.name_server()).with_instance_name("quickstart");
        let client = Client::start(options).await?;
        Ok(Group { layout, client, supervisor })
    }

    /// The present roles.
    pub(super) async fn roles(&self) -> Result<Roles, QuickstartError> {
        let brokers = Admin::new(&self.client).brokers(None).await?;
        let mut roles = BTreeMap::new();
        for broker in brokers.iter().filter(|broker| broker.broker_name == BROKER_NAME) {
            let member = (0..MEMBERS).find(|m| self.layout.client_address(*m) == broker.address);
            if let Some(member) = member {
                roles.insert(member, broker.broker_id);
            }
        }
        Ok(Roles(roles))
    }

    /// Waits until there is a leader and every member is registered.
    pub(super) async fn await_leader(&mut self) -> Result<Roles, QuickstartError> {
        let started = Instant::now();
        loop {
            if let Some((machine, status, server)) = self.supervisor.reap() {
                let (role, log) = (role_of(machine), server.log.clone());
                return Err(QuickstartError::Ended { role, status: status.to_string(), log });
            }
            if let Ok(roles) = self.roles().await
                && roles.leader().is_some()
                && roles.0.len() == usize::from(MEMBERS)
            {
                return Ok(roles);
            }
            if started.elapsed() > LEADER_LIMIT {
                return Err(QuickstartError::NoLeader(LEADER_LIMIT, self.layout.dir.clone()));
            }
            sleep(POLL_PERIOD).await;
        }
    }

    /// Describes the roles, one line for each member.
    pub(super) fn describe(&self, roles: &Roles) -> String {
        let line = |member: u16| {
            let role = match roles.0.get(&member) {
                Some(&MASTER_ID) => "leader",
                Some(_) => "follower",
                None => "not registered",
            };
            let pid = self.supervisor.pid(member.into()).map(|pid| format!("  (pid {pid})"));
            format!(
                "broker n{member}   {}  {role}{}",
                self.layout.client_address(member),
                pid.unwrap_or_default()
            )
        };
        Vec::from_iter((0..MEMBERS).map(line)).join("\n")
    }

    /// Names the next server that has ended, and the command that starts it again.
    pub(super) fn next_ended(&mut self) -> Option<String> {
        let (machine, status, server) = self.supervisor.reap()?;
        let subcommand = if machine < usize::from(MEMBERS) { "broker" } else { "namesrv" };
        let (role, file) =
            (role_of(machine), quoted(&server.log.with_extension("conf").to_string_lossy()));
        Some(format!("{role} ended ({status})\nTo restart it: raftmq {subcommand} -c {file}"))
    }
}

fn role_of(machine: usize) -> String {
    if machine < usize::from(MEMBERS) {
        format!("broker n{machine}")
    } else {
        "NameServer".to_owned()
    }
}
