//! The processes, ports and directory of a test: a name server, and machines that each run a member of every group.
//! `Cluster`, `Fleet` and `Nodes` add their brokers' files to it.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use super::accounts::{self, User};
use super::admin::{self, Answer};
use super::cluster::{BOOT_LIMIT, built, run};
use super::disk::ROOMY_DISK;
use super::ports::{HeldPorts, OWN_PORTS};
use super::process::{Process, await_full_members};
use super::wire::Wire;

/// Prefixes of the configuration keys that are also passed to the name server.
const SHARED_KEYS: [&str; 3] = ["authentication", "innerClient", "tls."];

pub struct Deployment {
    groups: &'static [&'static str],
    /// The name server's address, then a client address and a peer address for each machine and group.
    addresses: Vec<SocketAddr>,
    /// The names of each machine's files, by group.
    files: Vec<BTreeMap<String, String>>,
    operator: Option<User>,
    // Fields are dropped in this order, so ports and directory outlive the processes.
    machines: BTreeMap<usize, Process>,
    name_server: Process,
    _ports: HeldPorts,
    directory: tempfile::TempDir,
}

pub fn on_loopback(ports: &HeldPorts) -> Vec<SocketAddr> {
    ports.numbers().into_iter().map(|port| (Ipv4Addr::LOCALHOST, port).into()).collect()
}

/// The lines of the brokers' settings that a name server needs too.
pub fn shared_with_name_server(settings: &str) -> String {
    let is_shared = |line: &&str| SHARED_KEYS.iter().any(|prefix| line.starts_with(prefix));
    settings.lines().filter(is_shared).collect::<Vec<_>>().join("\n")
}

fn start_name_server(program: &Path, directory: &Path) -> Process {
    let name_server = run(program, directory, "namesrv", &["namesrv.conf".to_owned()]);
    name_server.await_line("The Name Server boot success", BOOT_LIMIT);
    name_server
}

impl Deployment {
    /// Starts the name server, with its own lines and those of the brokers' `settings` that it needs.
    pub fn new(
        program: &Path,
        groups: &'static [&'static str],
        machines: usize,
        name_server_lines: &str,
        settings: &str,
    ) -> Deployment {
        let directory = tempfile::tempdir().unwrap();
        let ports = HeldPorts::new(1 + 2 * machines * groups.len());
        let addresses = on_loopback(&ports);
        // The changelog asks for this line before an upgrade from the last release, which ignores it.
        let trusted = if program == built() { "" } else { "trustedNetworks=127.0.0.1\n" };
        let text = format!(
            "listenPort={}\nkvConfigPath={}\n{trusted}{name_server_lines}{}\n",
            addresses[0].port(),
            directory.path().join("kvConfig.json").display(),
            shared_with_name_server(settings)
        );
        std::fs::write(directory.path().join("namesrv.conf"), text).unwrap();
        Deployment {
            groups,
            addresses,
            files: vec![BTreeMap::new(); machines],
            operator: accounts::operator(settings),
            machines: BTreeMap::new(),
            name_server: start_name_server(program, directory.path()),
            _ports: ports,
            directory,
        }
    }

    /// Writes a member's file: its addresses, what every test's broker needs, and then `lines`.
    pub fn write_file(&mut self, group: &str, machine: usize, name: String, lines: &str) {
        let text = format!(
            "listenPort={}\nnamesrvAddr={}\nmappedFileSizeCommitLog=67108864\n{OWN_PORTS}{ROOMY_DISK}{lines}",
            self.client_address(group, machine).port(),
            self.name_servers()
        );
        std::fs::write(self.directory().join(&name), text).unwrap();
        self.files[machine].insert(group.to_owned(), name);
    }

    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// The name server's address, as clients are configured with it.
    pub fn name_servers(&self) -> String {
        self.addresses[0].to_string()
    }

    fn addresses_of(&self, group: &str, machine: usize) -> &[SocketAddr] {
        let group = self.groups.iter().position(|name| *name == group).unwrap();
        &self.addresses[1 + 2 * (machine * self.groups.len() + group)..]
    }

    pub fn client_address(&self, group: &str, machine: usize) -> SocketAddr {
        self.addresses_of(group, machine)[0]
    }

    pub fn peer_address(&self, group: &str, machine: usize) -> SocketAddr {
        self.addresses_of(group, machine)[1]
    }

    /// Members of a group in the form of `dLegerPeers`.
    pub fn peers(&self, group: &str, machines: impl IntoIterator<Item = usize>) -> String {
        let peer = |machine| format!("n{machine}-{}", self.peer_address(group, machine));
        Vec::from_iter(machines.into_iter().map(peer)).join(";")
    }

    /// The machines that the name server lists for a group, by broker id. `None` stands for another address.
    pub fn route(&self, group: &str) -> Option<BTreeMap<u64, Option<usize>>> {
        let members = Wire::connect(self.addresses[0]).ok()?.members(group).ok()?;
        let machine =
            |address| (0..self.files.len()).find(|it| self.client_address(group, *it) == address);
        Some(members.into_iter().map(|(id, address)| (id, machine(address))).collect())
    }

    /// The machine that has broker id 0 at the name server now.
    pub fn leader_of(&self, group: &str) -> Option<usize> {
        self.route(group)?.remove(&0)?
    }

    /// Returns the super user, if the cluster uses authentication.
    pub fn operator(&self) -> Option<User> {
        self.operator
    }

    /// Runs `raftmq admin` with this name server.
    pub fn ask_admin(&self, arguments: &[&str]) -> Answer {
        admin::run_at(&self.name_servers(), self.operator, arguments)
    }

    pub fn name_server_mut(&mut self) -> &mut Process {
        &mut self.name_server
    }

    /// Replaces the running name server by another program.
    pub fn replace_name_server(&mut self, program: &Path) {
        self.name_server.kill();
        self.name_server = start_name_server(program, self.directory.path());
    }

    pub fn process(&self, machine: usize) -> &Process {
        &self.machines[&machine]
    }

    pub fn process_mut(&mut self, machine: usize) -> &mut Process {
        self.machines.get_mut(&machine).unwrap()
    }

    pub fn kill(&mut self, machine: usize) {
        self.process_mut(machine).kill();
    }

    /// Kills all machines at the same moment, as far as that is possible.
    pub fn kill_all(&mut self) {
        self.machines.values_mut().for_each(Process::send_kill);
        self.machines.values_mut().for_each(Process::kill);
    }

    /// Bootstraps all machines, and waits until their members count towards the quorum.
    pub fn found(&mut self, program: &Path) {
        (0..self.files.len()).for_each(|machine| self.spawn_as(machine, program));
        (0..self.files.len()).for_each(|machine| self.await_boot(machine));
        self.machines.values().for_each(|it| await_full_members(it, self.groups.len()));
    }

    /// Starts a dead machine with its data, and waits until it has booted.
    pub fn restart(&mut self, machine: usize) {
        self.restart_all(&[machine]);
    }

    pub fn restart_all(&mut self, machines: &[usize]) {
        machines.iter().for_each(|machine| self.spawn_as(*machine, built()));
        machines.iter().for_each(|machine| self.await_boot(*machine));
    }

    /// Like `restart`, with another program.
    pub fn restart_as(&mut self, machine: usize, program: &Path) {
        self.spawn_as(machine, program);
        self.await_boot(machine);
    }

    /// Like `restart_as`, without waiting.
    pub fn spawn_as(&mut self, machine: usize, program: &Path) {
        let files = Vec::from_iter(self.groups.iter().map(|it| self.files[machine][*it].clone()));
        self.machines.insert(machine, run(program, self.directory.path(), "broker", &files));
    }

    /// Waits for the startup line of each broker on the machine.
    fn await_boot(&self, machine: usize) {
        for _ in self.groups {
            self.process(machine).await_line("boot success", BOOT_LIMIT);
        }
    }
}

/// Makes a cluster type dereference to its `deployment` field.
macro_rules! layout {
    ($layout:ty) => {
        impl std::ops::Deref for $layout {
            type Target = Deployment;

            fn deref(&self) -> &Deployment {
                &self.deployment
            }
        }

        impl std::ops::DerefMut for $layout {
            fn deref_mut(&mut self) -> &mut Deployment {
                &mut self.deployment
            }
        }
    };
}
pub(super) use layout;
