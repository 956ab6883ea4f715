//! The name server's state: the addresses and queues registered under each broker name.
//!
//! A pure state machine without clock or I/O. Clients depend on its fencing rule: **under each broker name, the leader
//! with the highest Raft term owns broker id 0 (master).** A delayed or duplicate registration, or one from a deposed
//! leader, never gives id 0 back to an older leader.
//!
//! Invariants: an address has only one id under its broker name. Every id's address belongs to a member that has
//! registered. A broker name without addresses has no queues.

use std::collections::{BTreeMap, BTreeSet};

use raftmq_protocol::data_version::DataVersion;
use raftmq_protocol::names;
use raftmq_protocol::route::{MASTER_ID, QueueData};
use raftmq_protocol::static_topic::RoutedMapping;

use super::group_address::GroupAddress;
use super::registration::Registration;

/// Identifies the connection on which a broker registered.
pub type ConnectionId = u64;

/// Brokers, their addresses, and the queues of every topic.
#[derive(Debug)]
pub struct RouteTable {
    pub(super) expired_timeout_ms: i64,
    /// Queues by topic and broker name.
    pub(super) topics: BTreeMap<String, BTreeMap<String, QueueData>>,
    /// Groups by broker name.
    pub(super) groups: BTreeMap<String, Group>,
    /// Members by broker name and address.
    pub(super) members: BTreeMap<(String, String), Member>,
    /// Fences by broker name. A fence outlives the group's addresses, so that it stops a late
    /// registration of an old leader even after the new leader's connection has closed.
    pub(super) fences: BTreeMap<String, Fence>,
    /// Incarnation number that distinguishes this table from those of other processes in a simulation.
    #[cfg(madsim)]
    life: u64,
}

/// A broker group: the addresses registered under one broker name.
#[derive(Debug, Default)]
pub(super) struct Group {
    pub cluster: String,
    pub enable_acting_master: bool,
    pub zone_name: Option<String>,
    pub addresses: BTreeMap<i64, String>,
    /// The address of the group's balancer.
    pub address: Option<GroupAddress>,
    /// Whether the group's most recent leader served MQTT or AMQP.
    pub serves_gateways: bool,
    /// Whether the group's most recent leader checked accounts.
    pub checks_accounts: bool,
    /// Follower addresses for aliases, from the most recent leader. Kept after that leader dies, which is when
    /// producers need them.
    pub alias_addresses: Vec<String>,
    /// The topics that must not get aliases.
    pub unaliased_topics: BTreeSet<String>,
    /// The mappings of its static topics.
    pub mappings: BTreeMap<String, RoutedMapping>,
    /// Version of the leader's registration from which the queues were taken.
    pub topics_version: Option<DataVersion>,
}

/// The address and term of the most recent leader (broker id 0), used to reject stale leaders.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Fence {
    pub term: i64,
    pub address: String,
    /// When a member last registered in this term or a later one. A fence that no member confirms
    /// within the expiry time is removed: the group's data was deleted, and its terms start again.
    pub confirmed_ms: i64,
}

/// A broker that has registered.
#[derive(Debug, Clone)]
pub(super) struct Member {
    pub term: Option<i64>,
    pub heard_ms: i64,
    pub timeout_ms: i64,
    /// The number of name servers to which the broker sends heartbeats; zero if it sends none.
    pub name_servers: i64,
    pub data_version: DataVersion,
    pub ha_server_addr: String,
    pub connection: ConnectionId,
}

/// The result of a registration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The registration is in effect.
    Accepted {
        /// Whether the address was not known before.
        new_member: bool,
        /// Whether the leader (broker id 0) has a new address.
        leader_changed: bool,
    },
    /// The registration is older than the known one, and changes nothing.
    Stale {
        /// The known term, if the registration's term is lower.
        known_term: Option<i64>,
    },
}

/// A broker that was removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Departure {
    pub broker_name: String,
    /// The broker's address.
    pub broker_addr: String,
    /// The broker's former id.
    pub broker_id: Option<i64>,
}

impl RouteTable {
    /// An empty table that drops brokers after `expired_timeout_ms` of silence.
    pub fn new(expired_timeout_ms: i64) -> RouteTable {
        RouteTable {
            expired_timeout_ms,
            topics: BTreeMap::new(),
            groups: BTreeMap::new(),
            members: BTreeMap::new(),
            fences: BTreeMap::new(),
            #[cfg(madsim)]
            life: crate::observe::new_route_table(),
        }
    }

    /// Applies a registration.
    pub fn register(&mut self, now_ms: i64, registration: Registration) -> Outcome {
        let stale = self.staleness(now_ms, &registration);
        inject_bug!(RegistersWithoutTerm => let stale = None);
        if let Some(stale) = stale {
            return stale;
        }
        #[cfg(madsim)]
        crate::observe::registered(self.life, &registration);
        let name = registration.broker_name.clone();
        let address = registration.broker_addr.clone();
        let id = registration.broker_id;
        let group = self.groups.entry(name.clone()).or_default();
        if group.addresses.is_empty() || id == MASTER_ID {
            group.cluster.clone_from(&registration.cluster_name);
            group.enable_acting_master = registration.enable_acting_master;
            group.zone_name.clone_from(&registration.zone_name);
        }
        group.addresses.retain(|other_id, other| *other_id == id || *other != address);
        let previous = group.addresses.insert(id, address.clone());
        let replaced = previous.filter(|previous| *previous != address);
        let leader_changed = id == MASTER_ID && replaced.is_some();
        if let Some(replaced) = replaced
            && id != MASTER_ID
        {
            // This member has moved to another address. A deposed leader, in contrast, still runs
            // and soon registers as a follower.
            self.members.remove(&(name.clone(), replaced));
        }
        self.raise_fence(now_ms, &registration);
        let member = Member {
            term: registration.raft_term,
            heard_ms: now_ms,
            name_servers: 0,
            timeout_ms: registration.heartbeat_timeout_ms.unwrap_or(self.expired_timeout_ms),
            data_version: registration.data_version,
            ha_server_addr: registration.ha_server_addr,
            connection: registration.connection,
        };
        let new_member = self.members.insert((name.clone(), address), member).is_none();
        if id == MASTER_ID
            && let Some(topics) = registration.topics
        {
            // raftmq brokers delete POP retry topics automatically, so no admin tool would remove them from the name
            // server.
            let delete_missing = |topic: &str| {
                registration.delete_missing_topics
                    || (registration.raft_term.is_some() && names::is_retry_topic(topic))
            };
            self.replace_queues(&name, registration.data_version, topics, delete_missing);
        }
        Outcome::Accepted { new_member, leader_changed }
    }

    /// Why `registration` must not be applied; `None` if it may be.
    fn staleness(&self, now_ms: i64, registration: &Registration) -> Option<Outcome> {
        let name = &registration.broker_name;
        let address = &registration.broker_addr;
        let term = registration.raft_term;
        // `None` sorts before every term, so a broker without terms cannot replace one with terms.
        let behind =
            |known: Option<i64>| (term < known).then_some(Outcome::Stale { known_term: known });
        let member_of = |address: &String| self.members.get(&(name.clone(), address.clone()));
        if let Some(own) = member_of(address)
            && let Some(stale) = behind(own.term)
        {
            return Some(stale);
        }
        let holder = self.groups.get(name).and_then(|group| {
            group.addresses.get(&registration.broker_id).filter(|holder| *holder != address)
        });
        let holder = holder.and_then(member_of);
        if let Some(holder) = holder
            && let Some(stale) = behind(holder.term)
        {
            return Some(stale);
        }
        if registration.broker_id != MASTER_ID {
            return None;
        }
        if let Some(fence) = self.fence(now_ms, name) {
            let known = Some(fence.term);
            let other_of_same_term = term == known && fence.address != *address;
            return behind(known)
                .or_else(|| other_of_same_term.then_some(Outcome::Stale { known_term: known }));
        }
        // If neither broker has terms, RocketMQ prefers the larger state version, and otherwise the
        // last registration.
        let older = holder.is_some_and(|holder| {
            term.is_none()
                && holder.data_version.state_version > registration.data_version.state_version
        });
        older.then_some(Outcome::Stale { known_term: None })
    }

    fn fence(&self, now_ms: i64, broker_name: &str) -> Option<&Fence> {
        let fence = self.fences.get(broker_name)?;
        (now_ms - fence.confirmed_ms <= self.expired_timeout_ms).then_some(fence)
    }

    fn raise_fence(&mut self, now_ms: i64, registration: &Registration) {
        let Some(term) = registration.raft_term else { return };
        if registration.broker_id == MASTER_ID {
            let address = registration.broker_addr.clone();
            let fence = Fence { term, address, confirmed_ms: now_ms };
            self.fences.insert(registration.broker_name.clone(), fence);
        } else if let Some(fence) = self.fences.get_mut(&registration.broker_name)
            && term >= fence.term
        {
            fence.confirmed_ms = now_ms;
        }
    }

    fn replace_queues(
        &mut self,
        broker_name: &str,
        version: DataVersion,
        topics: Vec<(String, QueueData)>,
        delete_missing: impl Fn(&str) -> bool,
    ) {
        let group = self.groups.get_mut(broker_name);
        let group = group.expect("a registration is stored before its queues");
        let changed = group.topics_version.replace(version) != Some(version);
        if changed {
            let listed: BTreeSet<&String> = topics.iter().map(|(topic, _)| topic).collect();
            for (topic, queues) in &mut self.topics {
                if delete_missing(topic) && !listed.contains(topic) {
                    queues.remove(broker_name);
                }
            }
            self.topics.retain(|_, queues| !queues.is_empty());
        }
        for (topic, mut data) in topics {
            let queues = self.topics.entry(topic).or_default();
            // With an unchanged version, a permission that an operator removed stays removed.
            if changed || !queues.contains_key(broker_name) {
                data.broker_name = broker_name.to_owned();
                queues.insert(broker_name.to_owned(), data);
            }
        }
    }

    /// Removes a broker that unregisters.
    pub fn unregister(&mut self, broker_name: &str, broker_addr: &str) -> Option<Departure> {
        let key = (broker_name.to_owned(), broker_addr.to_owned());
        self.members.remove(&key)?;
        Some(self.remove_address(key))
    }

    /// Removes the brokers that registered on a closed connection, unless they have registered
    /// again on another one.
    pub fn connection_closed(&mut self, connection: ConnectionId) -> Vec<Departure> {
        self.remove_members(|member| member.connection == connection)
    }

    /// Removes brokers that were silent for too long.
    pub fn expire(&mut self, now_ms: i64) -> Vec<Departure> {
        self.fences.retain(|_, fence| now_ms - fence.confirmed_ms <= self.expired_timeout_ms);
        self.remove_members(|member| now_ms - member.heard_ms > member.timeout_ms)
    }

    fn remove_members(&mut self, gone: impl Fn(&Member) -> bool) -> Vec<Departure> {
        let gone = self.members.iter().filter(|(_, member)| gone(member));
        let keys: Vec<_> = gone.map(|(key, _)| key.clone()).collect();
        let mut departures = Vec::with_capacity(keys.len());
        for key in keys {
            self.members.remove(&key);
            departures.push(self.remove_address(key));
        }
        departures
    }

    fn remove_address(&mut self, (broker_name, broker_addr): (String, String)) -> Departure {
        let mut broker_id = None;
        if let Some(group) = self.groups.get_mut(&broker_name) {
            broker_id = group.addresses.iter().find(|(_, a)| **a == broker_addr).map(|(id, _)| *id);
            group.addresses.retain(|_, address| *address != broker_addr);
            if group.addresses.is_empty() {
                self.groups.remove(&broker_name);
                for queues in self.topics.values_mut() {
                    queues.remove(&broker_name);
                }
                self.topics.retain(|_, queues| !queues.is_empty());
            }
        }
        Departure { broker_name, broker_addr, broker_id }
    }

    /// Removes a group's fence and its members with a term above `term`. Removes all members if `term` is `None`.
    pub(super) fn forget_terms(&mut self, broker_name: &str, term: Option<i64>) -> Vec<Departure> {
        self.fences.remove(broker_name);
        #[cfg(madsim)]
        {
            // Start a new incarnation, so that the simulation does not compare later terms with earlier ones.
            self.life = crate::observe::new_route_table();
        }
        let gone = self.terms_of(broker_name).filter(|(_, own)| term.is_none() || *own > term);
        let gone: Vec<String> = gone.map(|(address, _)| address.to_owned()).collect();
        gone.iter().filter_map(|address| self.unregister(broker_name, address)).collect()
    }

    /// The address and the term of each member of a group.
    pub(super) fn terms_of<'a>(
        &'a self,
        broker_name: &'a str,
    ) -> impl Iterator<Item = (&'a str, Option<i64>)> {
        let from_first = self.members.range((broker_name.to_owned(), String::new())..);
        let own = from_first.take_while(move |((name, _), _)| name == broker_name);
        own.map(|((_, address), member)| (address.as_str(), member.term))
    }

    /// The highest term of a group's fence and members.
    pub(super) fn highest_term(&self, broker_name: &str) -> Option<i64> {
        let fence = self.fences.get(broker_name).map(|fence| fence.term);
        self.terms_of(broker_name).map(|(_, term)| term).fold(fence, Option::max)
    }

    /// Records that a broker is alive. Returns whether the broker is known.
    pub fn heard(&mut self, now_ms: i64, broker_name: &str, broker_addr: &str) -> bool {
        let key = (broker_name.to_owned(), broker_addr.to_owned());
        let member = self.members.get_mut(&key);
        member.map(|member| member.heard_ms = now_ms).is_some()
    }

    /// The version of the topics in a broker's last registration.
    pub fn data_version(&self, broker_name: &str, broker_addr: &str) -> Option<DataVersion> {
        let key = (broker_name.to_owned(), broker_addr.to_owned());
        self.members.get(&key).map(|member| member.data_version)
    }

    /// The address and the replication address of the broker with id 0.
    pub fn leader(&self, broker_name: &str) -> Option<(&str, &str)> {
        let address = self.groups.get(broker_name)?.addresses.get(&MASTER_ID)?;
        let key = (broker_name.to_owned(), address.clone());
        let ha = self.members.get(&key).map_or("", |member| &member.ha_server_addr);
        Some((address, ha))
    }

    /// The addresses of all brokers with id 0.
    pub fn leaders(&self) -> impl Iterator<Item = &str> {
        let groups = self.groups.values();
        groups.filter_map(|group| group.addresses.get(&MASTER_ID)).map(String::as_str)
    }

    /// Returns whether no broker is registered.
    #[cfg(test)]
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Panics when an invariant is broken.
    #[cfg(test)]
    pub fn assert_invariants(&self) {
        for (name, group) in &self.groups {
            assert!(!group.addresses.is_empty(), "{name} has no addresses");
            let mut addresses: Vec<_> = group.addresses.values().collect();
            addresses.sort();
            let count = addresses.len();
            addresses.dedup();
            assert_eq!(addresses.len(), count, "an address of {name} is under two ids");
            for address in addresses {
                assert!(self.members.contains_key(&(name.clone(), address.clone())));
            }
        }
        for (topic, queues) in &self.topics {
            assert!(!queues.is_empty(), "{topic} has no queues");
            for name in queues.keys() {
                assert!(self.groups.contains_key(name), "{topic} has queues on unknown {name}");
            }
        }
    }
}
