//! A name server and machines that come and go. Each machine is a process with a member of every group.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use serde_json::Value;

use super::admin::{self, Answer};
use super::cluster::{BOOT_LIMIT, raftmq};
use super::disk::ROOMY_DISK;
use super::poll;
use super::ports::{HeldPorts, OWN_PORTS};
use super::process::Process;
use super::steady::STEADY;
use super::wire::Wire;

const MACHINES: usize = 6;

pub struct Fleet {
    groups: &'static [&'static str],
    /// So many machines found the groups. The others wait to be added.
    founders: usize,
    _name_server: Process,
    machines: BTreeMap<usize, Process>,
    ports: HeldPorts,
    // The last field, so that the directory outlives the processes that write to it.
    directory: tempfile::TempDir,
}

impl Fleet {
    /// Starts the founders, and waits until the members of all groups may change.
    pub fn found(groups: &'static [&'static str], founders: usize) -> Fleet {
        let directory = tempfile::tempdir().unwrap();
        let ports = HeldPorts::new(1 + 2 * MACHINES * groups.len());
        let settings = format!("listenPort={}\n", ports.numbers()[0]);
        std::fs::write(directory.path().join("namesrv.conf"), settings).unwrap();
        let name_server = raftmq(directory.path(), "namesrv", &["namesrv.conf".to_owned()]);
        name_server.await_line("boot success", BOOT_LIMIT);
        let machines = BTreeMap::new();
        let mut fleet =
            Fleet { groups, founders, _name_server: name_server, machines, ports, directory };
        (0..founders).for_each(|machine| fleet.start(machine));
        for group in groups {
            fleet.await_members(group, &Vec::from_iter(0..founders));
        }
        poll::until("the groups have the newest feature level", BOOT_LIMIT, || {
            fleet.admin("raiseFeatureLevel -c RaftCluster").success().then_some(())
        });
        fleet
    }

    /// Starts a machine, with its data if it has run before. Its files name only the founders and itself.
    pub fn start(&mut self, machine: usize) {
        self.start_with(machine, "");
    }

    /// Like `start`, with more lines in its files. They replace earlier lines with the same key.
    pub fn start_with(&mut self, machine: usize, more: &str) {
        let write = |group: &&str| self.write_file(group, machine, more);
        let files = Vec::from_iter(self.groups.iter().map(write));
        let process = raftmq(self.directory(), "broker", &files);
        for _ in self.groups {
            process.await_line("boot success", BOOT_LIMIT);
        }
        self.machines.insert(machine, process);
    }

    fn write_file(&self, group: &str, machine: usize, more: &str) -> String {
        let joins = machine >= self.founders;
        let peers = self.peers(group, (0..self.founders).chain(joins.then_some(machine)));
        let (port, name_servers) = (self.address(group, machine).port(), self.name_servers());
        let store = self.directory().join(format!("n{machine}/{group}"));
        let settings = format!(
            "brokerClusterName=RaftCluster\nbrokerName={group}\nbrokerIP1=127.0.0.1\n\
             listenPort={port}\nnamesrvAddr={name_servers}\nstorePathRootDir={}\n\
             dLegerGroup={group}\ndLegerPeers={peers}\ndLegerSelfId=n{machine}\n\
             raftJoinsGroup={joins}\nmappedFileSizeCommitLog=67108864\n{STEADY}{OWN_PORTS}{ROOMY_DISK}{more}",
            store.display()
        );
        let file = format!("n{machine}-{group}.conf");
        std::fs::write(self.directory().join(&file), settings).unwrap();
        file
    }

    pub fn kill(&mut self, machine: usize) {
        self.machines.remove(&machine).unwrap().kill();
    }

    pub fn process(&self, machine: usize) -> &Process {
        &self.machines[&machine]
    }

    pub fn process_mut(&mut self, machine: usize) -> &mut Process {
        self.machines.get_mut(&machine).unwrap()
    }

    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    pub fn name_servers(&self) -> String {
        self.local(0).to_string()
    }

    /// The client address of a machine's member of a group.
    pub fn address(&self, group: &str, machine: usize) -> SocketAddr {
        self.local(self.first_port_of(group, machine))
    }

    /// Members of a group in the form of `dLegerPeers`.
    pub fn peers(&self, group: &str, machines: impl IntoIterator<Item = usize>) -> String {
        let peer = |n| format!("n{n}-{}", self.local(self.first_port_of(group, n) + 1));
        Vec::from_iter(machines.into_iter().map(peer)).join(";")
    }

    fn first_port_of(&self, group: &str, machine: usize) -> usize {
        1 + 2 * (MACHINES * self.groups.iter().position(|name| *name == group).unwrap() + machine)
    }

    fn local(&self, nth: usize) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.ports.numbers()[nth]))
    }

    /// Runs `raftmq admin` with the words of a line.
    pub fn admin(&self, line: &str) -> Answer {
        admin::run_at(&self.name_servers(), None, &Vec::from_iter(line.split(' ')))
    }

    /// The same for a command that must succeed. Returns its output.
    pub fn order(&self, line: &str) -> String {
        let answer = self.admin(line);
        assert!(answer.success(), "{line}: {answer:?}");
        answer.printed
    }

    /// The role that a member reports; `None` if it does not answer.
    pub fn role(&self, group: &str, machine: usize) -> Option<String> {
        let answer = self.admin(&format!("raftStatus -o json -b {}", self.address(group, machine)));
        let members: Value = serde_json::from_str(&answer.printed).ok()?;
        members[0]["status"]["role"].as_str().map(str::to_owned)
    }

    pub fn await_role(&self, group: &str, machine: usize, role: &str) {
        poll::until(role, BOOT_LIMIT, || self.role(group, machine).filter(|has| has == role));
    }

    /// The machines in the group's route, by broker id.
    fn route(&self, group: &str) -> Option<BTreeMap<u64, usize>> {
        let members = Wire::connect(self.local(0)).ok()?.members(group).ok()?;
        let machine = |address| (0..MACHINES).find(|n| self.address(group, *n) == address);
        members.into_iter().map(|(id, address)| Some((id, machine(address)?))).collect()
    }

    /// Waits until the route names a running machine as the leader.
    pub fn await_leader(&self, group: &str) -> usize {
        poll::until("the group has a leader", BOOT_LIMIT, || {
            self.route(group)?.remove(&0).filter(|leader| self.machines.contains_key(leader))
        })
    }

    /// Waits until the route has exactly these machines, and all of them vote. Returns the leader.
    pub fn await_members(&self, group: &str, machines: &[usize]) -> usize {
        poll::until(&format!("{group} has the members {machines:?}"), BOOT_LIMIT, || {
            let route = self.route(group)?;
            let votes = |n| matches!(self.role(group, n).as_deref(), Some("Leader" | "Follower"));
            let are_right = route.values().all(|n| machines.contains(n) && votes(*n));
            route.get(&0).copied().filter(|_| are_right && route.len() == machines.len())
        })
    }
}
