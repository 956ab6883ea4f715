//! The four processes of a quickstart.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use raftmq_client::{Admin, Client, ClientOptions};
use raftmq_net::spare_port;
use raftmq_protocol::route::MASTER_ID;
use tokio::net::TcpListener;
use tokio::time::{Instant, sleep};

use super::QuickstartError;
use super::layout::{BROKER_NAME, Layout, MEMBERS};
use crate::child::Server;

const LEADER_LIMIT: Duration = Duration::from_secs(60);
const POLL_PERIOD: Duration = Duration::from_millis(20);

/// A running NameServer and its brokers.
pub(super) struct Group {
    pub layout: Layout,
    pub client: Client,
    name_server: Process,
    brokers: Vec<Process>,
}

struct Process {
    role: String,
    server: Server,
    reported: bool,
}

/// The broker id of each member, as the NameServer reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Roles(BTreeMap<u16, i64>);

impl Roles {
    pub(super) fn leader(&self) -> Option<u16> {
        self.0.iter().find(|(_, id)| **id == MASTER_ID).map(|(member, _)| *member)
    }

    /// Describes the roles, one line for each member.
    pub(super) fn describe(&self, layout: &Layout) -> String {
        let line = |member: u16| {
            let role = match self.0.get(&member) {
                Some(&MASTER_ID) => "leader",
                Some(_) => "follower",
                None => "not registered",
            };
            format!("broker n{member}   {}  {role}\n", layout.client_address(member))
        };
        (0..MEMBERS).map(line).collect()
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
        let name_server = spawn("namesrv", "NameServer", &layout.name_server_config())?;
        let mut brokers = Vec::new();
        for member in 0..MEMBERS {
            let role = format!("broker n{member}");
            brokers.push(spawn("broker", &role, &layout.broker_config(member))?);
        }
        let options = ClientOptions::new(&layout.name_server()).with_instance_name("quickstart");
        let client = Client::start(options).await?;
        Ok(Group { layout, client, name_server, brokers })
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
            self.check_running()?;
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

    fn check_running(&mut self) -> Result<(), QuickstartError> {
        for process in std::iter::once(&mut self.name_server).chain(&mut self.brokers) {
            if let Some(status) = process.server.child.try_wait()? {
                let (role, log) = (process.role.clone(), process.server.log.clone());
                return Err(QuickstartError::Ended { role, status: status.to_string(), log });
            }
        }
        Ok(())
    }

    /// A line for each broker that has ended since the last call.
    pub(super) fn ended_brokers(&mut self) -> Vec<String> {
        let mut lines = Vec::new();
        for process in self.brokers.iter_mut().filter(|process| !process.reported) {
            if let Ok(Some(status)) = process.server.child.try_wait() {
                process.reported = true;
                lines.push(format!("{} ended ({status})", process.role));
            }
        }
        lines
    }

    /// Kills a broker at once and without a shutdown, like a power failure.
    pub(super) fn kill_broker(&mut self, member: u16) -> Result<(), QuickstartError> {
        Ok(self.brokers[usize::from(member)].server.child.start_kill()?)
    }

    /// Ends all processes and waits for them.
    pub(super) async fn stop(mut self) {
        for process in self.brokers.iter_mut().chain([&mut self.name_server]) {
            if let Err(error) = process.server.child.kill().await {
                tracing::warn!(role = process.role, %error, "process not stopped");
            }
        }
    }
}

fn spawn(subcommand: &str, role: &str, config: &Path) -> Result<Process, QuickstartError> {
    let failed = |source| QuickstartError::Spawn { role: role.to_owned(), source };
    let server = Server::start(subcommand, config).map_err(failed)?;
    Ok(Process { role: role.to_owned(), server, reported: false })
}
