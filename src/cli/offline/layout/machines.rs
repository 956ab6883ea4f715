//! The machines that a cluster's files name, and the choice of machines for a new group.

use std::collections::{BTreeMap, BTreeSet};

use raftmq_config::PeerAddress;
use raftmq_config::directory::GroupFile;

pub struct Machines {
    /// A machine's members have the same number in all groups, where that is possible.
    numbers: BTreeMap<String, u32>,
    next_number: u32,
    /// The hosts of each group, in the order of its `dLegerPeers`.
    groups: Vec<Vec<String>>,
}

impl Machines {
    pub fn of(files: &[GroupFile]) -> Machines {
        let peers = || files.iter().flat_map(|it| &it.values.dleger_peers);
        let hosts =
            |file: &GroupFile| file.values.dleger_peers.iter().map(|it| it.host.clone()).collect();
        Machines {
            numbers: peers().map(|it| (it.host.clone(), it.number)).collect(),
            next_number: peers().map(|it| it.number + 1).max().unwrap_or(0),
            groups: files.iter().map(hosts).collect(),
        }
    }

    pub fn hosts(&self) -> impl Iterator<Item = &str> {
        self.numbers.keys().map(String::as_str)
    }

    pub fn add(&mut self, host: &str) -> u32 {
        let number = *self.numbers.entry(host.to_owned()).or_insert(self.next_number);
        self.next_number = self.next_number.max(number + 1);
        number
    }

    /// Returns a member on `host`, with a number that none of `others` has.
    pub fn member(&mut self, host: &str, port: u16, others: &[PeerAddress]) -> PeerAddress {
        if others.iter().any(|it| Some(&it.number) == self.numbers.get(host)) {
            self.numbers.remove(host);
        }
        let number = self.add(host);
        PeerAddress { name: format!("n{number}"), number, host: host.to_owned(), port }
    }

    /// Chooses the machines with the fewest members for a new group. Among those it prefers the ones that share few
    /// groups, so that the leads of a failed machine go to many others. `None` if there are too few machines.
    pub fn place(&mut self, size: usize, port: u16) -> Option<Vec<PeerAddress>> {
        let mut chosen = BTreeSet::<String>::new();
        for _ in 0..size {
            let load = |(host, number): &(&String, &u32)| {
                let groups = self.groups.iter().filter(|it| it.contains(host));
                let shared = groups.clone().flatten().filter(|it| chosen.contains(*it));
                (groups.count(), shared.count(), **number)
            };
            let free = self.numbers.iter().filter(|(host, _)| !chosen.contains(*host));
            chosen.insert(free.min_by_key(load)?.0.clone());
        }
        // The first member is the one that `restore` fills.
        let mut hosts = Vec::from_iter(chosen);
        hosts.sort_by_key(|host| self.groups.iter().filter(|it| it.first() == Some(host)).count());
        let mut peers = Vec::new();
        for host in &hosts {
            peers.push(self.member(host, port, &peers));
        }
        self.groups.push(hosts);
        Some(peers)
    }
}
