//! A name server and machines that can be added and removed. Each machine is a process with a member of every group.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use serde_json::Value;

use super::admin::Answer;
use super::cluster::{BOOT_LIMIT, built};
use super::deployment::{Deployment, layout};
use super::poll;
use super::steady::STEADY;

const MACHINES: usize = 6;

pub struct Fleet {
    groups: &'static [&'static str],
    /// Number of machines that bootstrap the groups. The others wait to be added.
    initial_members: usize,
    running: BTreeSet<usize>,
    deployment: Deployment,
}

layout!(Fleet);

impl Fleet {
    /// Starts the initial machines, and waits until all groups accept membership changes.
    pub fn bootstrap(groups: &'static [&'static str], initial_members: usize) -> Fleet {
        let deployment = Deployment::new(built(), groups, MACHINES, "", "");
        let mut fleet = Fleet { groups, initial_members, running: BTreeSet::new(), deployment };
        (0..initial_members).for_each(|machine| fleet.start(machine));
        for group in groups {
            fleet.await_members(group, &Vec::from_iter(0..initial_members));
        }
        poll::until("the groups have the newest feature level", BOOT_LIMIT, || {
            fleet.admin("raiseFeatureLevel -c RaftCluster").success().then_some(())
        });
        fleet
    }

    /// Starts a machine, with its data if it has run before. Its peer list has only the initial machines and itself.
    pub fn start(&mut self, machine: usize) {
        self.start_with(machine, "");
    }

    /// Like `start`, with more lines in its files. They replace earlier lines with the same key.
    pub fn start_with(&mut self, machine: usize, more: &str) {
        let joins = machine >= self.initial_members;
        for group in self.groups {
            let peers =
                self.peers(group, (0..self.initial_members).chain(joins.then_some(machine)));
            let lines = format!(
                "brokerClusterName=RaftCluster\nbrokerName={group}\nbrokerIP1=127.0.0.1\nstorePathRootDir={}\n\
                 dLegerGroup={group}\ndLegerPeers={peers}\ndLegerSelfId=n{machine}\n\
                 raftJoinsGroup={joins}\nrestoreQuietMs=0\n{STEADY}{more}",
                self.directory().join(format!("n{machine}/{group}")).display()
            );
            self.write_file(group, machine, format!("n{machine}-{group}.conf"), &lines);
        }
        self.restart(machine);
        self.running.insert(machine);
    }

    pub fn kill(&mut self, machine: usize) {
        assert!(self.running.remove(&machine));
        self.deployment.kill(machine);
    }

    /// The client address of a machine's member of a group.
    pub fn address(&self, group: &str, machine: usize) -> SocketAddr {
        self.client_address(group, machine)
    }

    /// Runs `raftmq admin` with the words of a line.
    pub fn admin(&self, line: &str) -> Answer {
        self.ask_admin(&Vec::from_iter(line.split(' ')))
    }

    /// Like `admin`, but asserts success and returns the output.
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

    /// Waits until the route names a running machine as the leader.
    pub fn await_leader(&self, group: &str) -> usize {
        poll::until("the group has a leader", BOOT_LIMIT, || {
            self.leader_of(group).filter(|leader| self.running.contains(leader))
        })
    }

    /// Waits until the route has exactly these machines, and all of them vote. Returns the leader.
    pub fn await_members(&self, group: &str, machines: &[usize]) -> usize {
        poll::until(&format!("{group} has the members {machines:?}"), BOOT_LIMIT, || {
            let route = self.route(group)?;
            let votes = |n| matches!(self.role(group, n).as_deref(), Some("Leader" | "Follower"));
            let are_right =
                route.values().all(|n| n.is_some_and(|n| machines.contains(&n) && votes(n)));
            route.get(&0)?.filter(|_| are_right && route.len() == machines.len())
        })
    }
}
