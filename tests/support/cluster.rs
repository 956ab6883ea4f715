//! A name server and one group of three brokers, each in its own process, with configurations like DLedger's
//! samples.

use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::accounts::{self, User};
use super::admin::{self, Answer};
use super::disk::ROOMY_DISK;
use super::poll;
use super::ports::{HeldPorts, OWN_PORTS};
use super::process::{Process, await_full_members};
use super::steady::STEADY;
use super::wire::Wire;

pub const BROKER_NAME: &str = "RaftNode00";
pub const BOOT_LIMIT: Duration = Duration::from_secs(120);
const ELECTION_LIMIT: Duration = Duration::from_secs(60);
const MEMBERS: usize = 3;
/// Stands in the settings for a port of the member's own, for gRPC clients.
pub const GRPC_PORT: &str = "GRPC-PORT";
/// Settings that give each member ports of its own for MQTT and AMQP.
pub const GATEWAYS: &str = "mqttPort=MQTT-PORT\namqpPort=AMQP-PORT\n";
/// What stands for each kind of those ports.
const PLACEHOLDERS: [&str; 3] = [GRPC_PORT, "MQTT-PORT", "AMQP-PORT"];

/// What the keys begin with that the name server gets too.
const SHARED_KEYS: [&str; 3] = ["authentication", "innerClient", "tls."];

pub struct Cluster {
    name_server_address: SocketAddr,
    addresses: Vec<SocketAddr>,
    raft_addresses: Vec<SocketAddr>,
    /// Those of all members for each of [`PLACEHOLDERS`].
    more_addresses: Vec<SocketAddr>,
    name_server: Process,
    brokers: Vec<Process>,
    operator: Option<User>,
    _ports: HeldPorts,
    // The last field, so that the directory outlives the processes that write to it.
    directory: tempfile::TempDir,
}

impl Cluster {
    /// Starts all four processes and waits until the name server names a leader.
    pub fn start() -> Cluster {
        Cluster::start_with("")
    }

    /// Like `start`, with more lines in each broker's file.
    pub fn start_with(settings: &str) -> Cluster {
        Cluster::start_as_told(&format!("{STEADY}{settings}"))
    }

    /// Like `start_with`, without the settings that keep the group steady on a busy machine.
    pub fn start_as_told(settings: &str) -> Cluster {
        Cluster::start_of(built(), settings)
    }

    /// Like `start_as_told`, with another program.
    pub fn start_of(program: &Path, settings: &str) -> Cluster {
        let directory = tempfile::tempdir().unwrap();
        let held_ports = HeldPorts::new(1 + (2 + PLACEHOLDERS.len()) * MEMBERS);
        let ports = held_ports.numbers();
        let local = |port: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let (clients, others) = ports[1..].split_at(MEMBERS);
        let (peers, more) = others.split_at(MEMBERS);
        write_files(directory.path(), ports[0], [clients, peers, more], settings);
        let name_server = name_server(program, directory.path());
        let brokers: Vec<Process> = (0..MEMBERS)
            .map(|member| run(program, directory.path(), "broker", &[file_name(member)]))
            .collect();
        for broker in &brokers {
            broker.await_line("boot success", BOOT_LIMIT);
        }
        let cluster = Cluster {
            name_server_address: local(ports[0]),
            addresses: clients.iter().map(|port| local(*port)).collect(),
            raft_addresses: peers.iter().map(|port| local(*port)).collect(),
            more_addresses: more.iter().map(|port| local(*port)).collect(),
            name_server,
            brokers,
            operator: accounts::operator(settings),
            _ports: held_ports,
            directory,
        };
        cluster.brokers.iter().for_each(|broker| await_full_members(broker, 1));
        cluster.await_leader(None);
        cluster
    }

    /// The name server's address, as clients are configured with it.
    pub fn name_servers(&self) -> String {
        self.name_server_address.to_string()
    }

    pub fn address(&self, member: usize) -> SocketAddr {
        self.addresses[member]
    }

    /// Who may do everything, if the cluster has accounts.
    pub fn operator(&self) -> Option<User> {
        self.operator
    }

    /// The address of a member's Raft connections.
    pub fn raft_address(&self, member: usize) -> SocketAddr {
        self.raft_addresses[member]
    }

    /// The members' addresses for gRPC clients, if the settings have `grpcServerPort=GRPC-PORT`.
    pub fn grpc_addresses(&self) -> &[SocketAddr] {
        &self.more_addresses[..MEMBERS]
    }

    /// Their addresses for MQTT, if the settings have [`GATEWAYS`].
    pub fn mqtt_addresses(&self) -> &[SocketAddr] {
        &self.more_addresses[MEMBERS..2 * MEMBERS]
    }

    /// The same for AMQP.
    pub fn amqp_addresses(&self) -> &[SocketAddr] {
        &self.more_addresses[2 * MEMBERS..]
    }

    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub fn name_server_mut(&mut self) -> &mut Process {
        &mut self.name_server
    }

    pub fn process(&self, member: usize) -> &Process {
        &self.brokers[member]
    }

    pub fn process_mut(&mut self, member: usize) -> &mut Process {
        &mut self.brokers[member]
    }

    /// A connection to a member's client port.
    pub fn connect(&self, member: usize) -> Wire {
        Wire::connect(self.addresses[member]).unwrap()
    }

    /// The member that has broker id 0 at the name server now.
    pub fn leader(&self) -> Option<usize> {
        let mut name_server = Wire::connect(self.name_server_address).ok()?;
        let members = name_server.members(BROKER_NAME).ok()?;
        let leader = members.get(&0)?;
        self.addresses.iter().position(|address| address == leader)
    }

    /// The broker id that a member has at the name server.
    pub fn broker_id(&self, member: usize) -> Option<u64> {
        let mut name_server = Wire::connect(self.name_server_address).ok()?;
        let members = name_server.members(BROKER_NAME).ok()?;
        members
            .into_iter()
            .find(|(_, address)| *address == self.addresses[member])
            .map(|(id, _)| id)
    }

    /// Waits until the name server names a leader other than `deposed`. Returns the leader and the waiting
    /// time.
    pub fn await_leader(&self, deposed: Option<usize>) -> (usize, Duration) {
        let start = Instant::now();
        let leader = poll::until("the NameServer names a leader", ELECTION_LIMIT, || {
            self.leader().filter(|leader| Some(*leader) != deposed)
        });
        (leader, start.elapsed())
    }

    pub fn kill(&mut self, member: usize) {
        self.brokers[member].kill();
    }

    /// Kills all members at the same moment, as far as that is possible.
    pub fn kill_all(&mut self) {
        self.brokers.iter_mut().for_each(Process::send_kill);
        self.brokers.iter_mut().for_each(Process::kill);
    }

    /// Starts a dead member again with its data, and waits until it has booted.
    pub fn restart(&mut self, member: usize) {
        self.restart_all(&[member]);
    }

    /// Like `restart`, with another program.
    pub fn restart_as(&mut self, member: usize, program: &Path) {
        self.spawn_as(member, program);
        self.brokers[member].await_line("boot success", BOOT_LIMIT);
    }

    /// Like `restart_as`, without waiting.
    pub fn spawn_as(&mut self, member: usize, program: &Path) {
        let files = [file_name(member)];
        self.brokers[member] = run(program, self.directory.path(), "broker", &files);
    }

    /// Replaces the running name server by another program.
    pub fn replace_name_server(&mut self, program: &Path) {
        self.name_server.kill();
        self.name_server = name_server(program, self.directory.path());
    }

    pub fn restart_all(&mut self, members: &[usize]) {
        for member in members {
            let files = [file_name(*member)];
            self.brokers[*member] = raftmq(self.directory.path(), "broker", &files);
        }
        for member in members {
            self.brokers[*member].await_line("boot success", BOOT_LIMIT);
        }
    }

    /// Runs `raftmq admin` with the cluster's name server and returns its output. Panics if the command fails.
    pub fn admin(&self, arguments: &[&str]) -> String {
        self.try_admin(arguments).unwrap_or_else(|problem| panic!("{arguments:?}: {problem}"))
    }

    /// Like `admin`, for a command that may fail.
    pub fn ask_admin(&self, arguments: &[&str]) -> Answer {
        admin::run_at(&self.name_servers(), self.operator, arguments)
    }

    fn try_admin(&self, arguments: &[&str]) -> Result<String, String> {
        let Answer { code, printed, problem } = self.ask_admin(arguments);
        if code == 0 { Ok(printed) } else { Err(format!("{printed}{problem}")) }
    }

    /// The `raftStatus` of each member, or `None` unless all members answer.
    pub fn raft_status(&self) -> Option<Vec<Value>> {
        let printed = self.try_admin(&["raftStatus", "-o", "json"]).ok()?;
        let members: Value = serde_json::from_str(&printed).unwrap();
        Some(members.as_array()?.iter().map(|member| member["status"].clone()).collect())
    }

    /// The current term of a member.
    pub fn term_of(&self, member: usize) -> u64 {
        let address = self.addresses[member].to_string();
        let printed = self.admin(&["raftStatus", "-o", "json", "-b", &address]);
        let members: Value = serde_json::from_str(&printed).unwrap();
        members[0]["status"]["term"].as_u64().unwrap()
    }

    /// Waits until all members have the same log and have applied it. Returns their states.
    pub fn await_equal_logs(&self, limit: Duration) -> Vec<Value> {
        let keys = ["term", "commit", "applied", "lastIndex", "firstPosition", "lastPosition"];
        poll::until("all members have the same log", limit, || {
            let logs = self.raft_status()?;
            let same = |key: &str| logs.iter().all(|log| log[key] == logs[0][key]);
            let applied = logs.iter().all(|log| log["applied"] == log["lastIndex"]);
            (logs.len() == MEMBERS && keys.into_iter().all(same) && applied).then_some(logs)
        })
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.brokers.iter_mut().for_each(Process::kill);
        self.name_server.kill();
    }
}

fn file_name(member: usize) -> String {
    format!("broker-n{member}.conf")
}

/// The program under test.
pub fn built() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_raftmq"))
}

fn name_server(program: &Path, directory: &Path) -> Process {
    let name_server = run(program, directory, "namesrv", &["namesrv.conf".to_owned()]);
    name_server.await_line("The Name Server boot success", BOOT_LIMIT);
    name_server
}

/// Starts the program with these configuration files. Its log is named after the first.
pub fn raftmq(directory: &Path, role: &str, files: &[String]) -> Process {
    run(built(), directory, role, files)
}

/// Like `raftmq`, with any program.
pub fn run(program: &Path, directory: &Path, role: &str, files: &[String]) -> Process {
    let mut command = Command::new(program);
    command.arg(role).current_dir(directory);
    for file in files {
        command.arg("-c").arg(directory.join(file));
    }
    command.env("RUST_LOG", "info");
    Process::spawn(&files[0], command, &directory.join(files[0].replace(".conf", ".log")))
}

/// The lines of the brokers' settings that a name server needs too.
pub fn shared_with_name_server(settings: &str) -> String {
    let is_shared = |line: &&str| SHARED_KEYS.iter().any(|prefix| line.starts_with(prefix));
    settings.lines().filter(is_shared).collect::<Vec<_>>().join("\n")
}

/// The keys are those of RocketMQ's DLedger samples.
fn write_files(root: &Path, name_server: u16, [clients, peers, more]: [&[u16]; 3], settings: &str) {
    let kept = root.join("kvConfig.json");
    let shared = shared_with_name_server(settings);
    let own = format!(
        "listenPort={name_server}\nkvConfigPath={}\nrouteSettleMillis=500\n{shared}\n",
        kept.display()
    );
    std::fs::write(root.join("namesrv.conf"), own).unwrap();
    let mut group = String::new();
    for (member, port) in peers.iter().enumerate() {
        let separator = if member == 0 { "" } else { ";" };
        write!(group, "{separator}n{member}-127.0.0.1:{port}").unwrap();
    }
    for (member, port) in clients.iter().enumerate() {
        let store = root.join(format!("store-n{member}"));
        let store = store.display();
        let own = PLACEHOLDERS.into_iter().zip(more.chunks(MEMBERS));
        let settings = own.fold(settings.to_owned(), |text, (name, ports)| {
            text.replace(name, &ports[member].to_string())
        });
        let text = format!(
            "brokerClusterName = RaftCluster\n\
             brokerName={BROKER_NAME}\n\
             brokerIP1=127.0.0.1\n\
             listenPort={port}\n\
             namesrvAddr=127.0.0.1:{name_server}\n\
             storePathRootDir={store}\n\
             storePathCommitLog={store}/commitlog\n\
             enableDLegerCommitLog=true\n\
             dLegerGroup={BROKER_NAME}\n\
             dLegerPeers={group}\n\
             dLegerSelfId=n{member}\n\
             sendMessageThreadPoolNums=4\n\
             mappedFileSizeCommitLog=67108864\n\
             drainTimeoutMs=500\n\
             {OWN_PORTS}{ROOMY_DISK}{settings}\n"
        );
        std::fs::write(root.join(file_name(member)), text).unwrap();
    }
}
