//! Tracks the history id (a Raft group's cluster id) registered under each broker name.
//!
//! Raft terms are comparable only within one history. This check therefore runs before the route table's term check,
//! and clears the table's terms when the history changes. A pure state machine without clock or I/O.
//!
//! Invariant: routes never list members with different history ids under one broker name.

use std::collections::{BTreeMap, BTreeSet};

use raft_log::{History, Origin};
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::history::{ANNOUNCED_HISTORY, HISTORY, IS_REMEMBERED};

use super::known_groups::KnownGroups;
use super::registration::Registration;
use super::route_table::{ConnectionId, Departure, RouteTable};

/// After a forced recovery, members of the old history are refused for this long even if no new member is registered.
const SUCCESSOR_RETENTION_MS: i64 = 24 * 60 * 60 * 1000;
/// Maximum number of fenced brokers that are tracked, and of announced successors.
const FENCED_MAX: usize = 256;

/// The history information in a broker's registration.
#[derive(Debug, Clone, Default)]
pub(super) struct HistoryClaim {
    /// The sender's history. `None` if its group has no history id, it has not learned the id yet, or it is not raftmq.
    pub history: Option<History>,
    /// Proof that the whole group was rolled back to backups: the sender learned that this is the name server's highest
    /// term, and a quorum has since confirmed the sender as leader.
    pub set_back_from: Option<i64>,
}

#[derive(Debug)]
struct RegisteredHistory {
    history: History,
    /// The addresses that have registered with this history.
    addresses: BTreeSet<String>,
    confirmed_ms: i64,
    /// Whether it is known only from the file, because no member has registered since the start.
    is_from_file: bool,
}

/// The registered history of each broker name, and the brokers fenced for having a different one.
#[derive(Debug, Default)]
pub(super) struct Histories {
    listed: BTreeMap<String, RegisteredHistory>,
    /// Successors that have not registered yet, with the time of their announcement. They fence nobody.
    announced: BTreeMap<String, (History, i64)>,
    /// Brokers with a conflicting history, by broker name and address, with their connection and last-seen time.
    fenced: BTreeMap<(String, String), (ConnectionId, i64)>,
}

impl Histories {
    /// Returns the histories that an earlier process has listed. None of them has a registered member yet.
    pub fn remembered(known: &KnownGroups, now_ms: i64) -> Histories {
        let listed = known.histories().map(|(name, history)| {
            let (addresses, is_from_file) = (BTreeSet::new(), true);
            let listed =
                RegisteredHistory { history, addresses, confirmed_ms: now_ms, is_from_file };
            (name.clone(), listed)
        });
        Histories { listed: listed.collect(), ..Histories::default() }
    }

    /// Checks a registration's history, evicts the brokers that it supersedes from the table, and returns them.
    ///
    /// # Errors
    /// Returns the registered history if the registration belongs to a conflicting one.
    pub fn check_registration(
        &mut self,
        now_ms: i64,
        table: &mut RouteTable,
        registration: &Registration,
        claimed: &HistoryClaim,
    ) -> Result<Vec<Departure>, History> {
        let (name, address) = (&registration.broker_name, &registration.broker_addr);
        if let Some(listed) =
            self.conflicting_history(table, registration, claimed.history.as_ref())
        {
            let listed = listed.clone();
            self.note_fenced(now_ms, name, address, registration.connection);
            return Err(listed);
        }
        self.fenced.remove(&(name.clone(), address.clone()));
        let Some(history) = &claimed.history else {
            if let Some(listed) = self.listed.get_mut(name) {
                listed.addresses.remove(address);
            }
            return Ok(Vec::new());
        };
        if self.announced.get(name).is_some_and(|(it, _)| it.id == history.id) {
            self.announced.remove(name);
        }
        let known = self.listed.get(name).map(|listed| listed.history.id);
        let departures = match known {
            Some(id) if id == history.id => match claimed.set_back_from {
                Some(term) if table.highest_term(name) == Some(term) => {
                    table.forget_terms(name, registration.raft_term)
                }
                _ => Vec::new(),
            },
            // Keep the members registered without a history id: they have not learned the id yet.
            None if history.origin != Origin::Recovered
                && table.terms_of(name).next().is_some() =>
            {
                Vec::new()
            }
            _ => table.forget_terms(name, None),
        };
        if known != Some(history.id) {
            self.listed.remove(name);
        }
        let listed = self.listed.entry(name.clone()).or_insert_with(|| RegisteredHistory {
            history: history.clone(),
            addresses: BTreeSet::new(),
            confirmed_ms: now_ms,
            is_from_file: false,
        });
        listed.is_from_file = false;
        listed.addresses.insert(address.clone());
        listed.confirmed_ms = now_ms;
        Ok(departures)
    }

    /// Returns the registered history if it conflicts with the registration.
    fn conflicting_history(
        &self,
        table: &RouteTable,
        registration: &Registration,
        claimed: Option<&History>,
    ) -> Option<&History> {
        let RegisteredHistory { history: listed, is_from_file, .. } =
            self.listed.get(&registration.broker_name)?;
        let runs = self.has_other_member(table, registration);
        let is_rival = match claimed {
            Some(claimed) if claimed.id == listed.id || claimed.succeeds(Some(listed)) => false,
            // A drill on a copy of a machine hosts a name server with a copy of production's file.
            Some(claimed) if claimed.is_rehearsal() && *is_from_file => false,
            Some(claimed) => runs || listed.succeeds(Some(claimed)),
            // In a force-recovered group, only new members lack the history id, and those have no term either.
            None => {
                let has_term = registration.raft_term.is_some_and(|term| term > 0);
                has_term && listed.origin == Origin::Recovered && (runs || listed.succeeds(None))
            }
        };
        is_rival.then_some(listed)
    }

    /// Whether a member at another address is registered with the listed history.
    fn has_other_member(&self, table: &RouteTable, registration: &Registration) -> bool {
        let name = &registration.broker_name;
        let mut addresses = self.listed.get(name).into_iter().flat_map(|listed| &listed.addresses);
        addresses
            .any(|other| *other != registration.broker_addr && is_registered(table, name, other))
    }

    /// Returns whether a successor or another member's registration proves that the sender's group exists.
    pub fn group_exists(&self, table: &RouteTable, registration: &Registration) -> bool {
        let has_voted = |(address, term): (&str, Option<i64>)| {
            address != registration.broker_addr && term.is_some_and(|term| term > 0)
        };
        self.has_other_member(table, registration)
            || table.terms_of(&registration.broker_name).any(has_voted)
            || self.announced.contains_key(&registration.broker_name)
    }

    /// Records a successor, so that the next one ranks above it and empty members wait for it.
    pub fn announce(&mut self, now_ms: i64, name: String, history: History) {
        if self.announced.len() < FENCED_MAX || self.announced.contains_key(&name) {
            self.announced.insert(name, (history, now_ms));
        }
    }

    /// Returns the address of a registered member of the listed history.
    pub fn running_member(&self, table: &RouteTable, name: &str) -> Option<&String> {
        self.listed.get(name)?.addresses.iter().find(|address| is_registered(table, name, address))
    }

    /// Forgets the histories of a broker name, and returns the listed or else the announced one.
    pub fn forget(&mut self, name: &str) -> Option<History> {
        let announced = self.announced.remove(name).map(|(history, _)| history);
        self.listed.remove(name).map(|listed| listed.history).or(announced)
    }

    /// Adds the histories of a broker name to a response.
    pub fn describe(&self, table: &RouteTable, name: &str, response: &mut RemotingCommand) {
        let fields = &mut response.ext_fields;
        if let Some(listed) = self.listed.get(name) {
            fields.insert(HISTORY, listed.history.encode().as_str());
            fields.insert(IS_REMEMBERED, self.running_member(table, name).is_none());
        }
        if let Some((history, _)) = self.announced.get(name) {
            fields.insert(ANNOUNCED_HISTORY, history.encode().as_str());
        }
    }

    /// Records a broker that is fenced for having a different history id.
    pub fn note_fenced(&mut self, now_ms: i64, name: &str, address: &str, on: ConnectionId) {
        let key = (name.to_owned(), address.to_owned());
        if self.fenced.len() < FENCED_MAX || self.fenced.contains_key(&key) {
            self.fenced.insert(key, (on, now_ms));
        }
    }

    /// Returns the names and addresses of the fenced brokers.
    pub fn fenced(&self) -> impl Iterator<Item = &(String, String)> {
        self.fenced.keys()
    }

    pub fn connection_closed(&mut self, connection: ConnectionId) {
        self.fenced.retain(|_, (on, _)| *on != connection);
    }

    /// Expires the histories and fenced brokers that have not been refreshed in time.
    pub fn expire(&mut self, now_ms: i64, table: &RouteTable) {
        self.fenced.retain(|_, (_, heard_ms)| now_ms - *heard_ms <= table.expired_timeout_ms);
        self.announced.retain(|_, (_, at_ms)| now_ms - *at_ms <= SUCCESSOR_RETENTION_MS);
        self.listed.retain(|name, listed| {
            listed.addresses.retain(|address| is_registered(table, name, address));
            let memory_ms = match listed.history.origin {
                Origin::Recovered => SUCCESSOR_RETENTION_MS,
                _ => table.expired_timeout_ms,
            };
            !listed.addresses.is_empty() || now_ms - listed.confirmed_ms <= memory_ms
        });
    }
}

fn is_registered(table: &RouteTable, name: &str, address: &str) -> bool {
    table.terms_of(name).any(|(registered, _)| registered == address)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::known_groups::KnownGroup;

    struct Server(Histories, RouteTable);

    impl Server {
        fn new() -> Server {
            Server(Histories::default(), RouteTable::new(120_000))
        }

        /// Registers a leader. Returns the conflicting history if the registration is rejected.
        fn lead(&mut self, address: &str, term: i64, claimed: HistoryClaim) -> Option<History> {
            let registration = registration(address, term);
            let refusal = self.0.check_registration(0, &mut self.1, &registration, &claimed).err();
            if refusal.is_none() {
                self.1.register(0, registration);
            }
            self.1.assert_invariants();
            refusal
        }

        fn leader(&self) -> Option<&str> {
            self.1.leader("a").map(|(address, _)| address)
        }
    }

    fn registration(address: &str, term: i64) -> Registration {
        let (broker_name, broker_addr) = ("a".to_owned(), address.to_owned());
        Registration { broker_name, broker_addr, raft_term: Some(term), ..Registration::default() }
    }

    fn of(history: &History) -> HistoryClaim {
        HistoryClaim { history: Some(history.clone()), set_back_from: None }
    }

    #[test]
    fn a_second_raft_group_with_the_same_broker_name_is_fenced_until_the_first_leaves() {
        let (first, second, mut server) = (History::founded(1), History::founded(2), Server::new());
        assert_eq!(server.lead("one:1", 7, of(&first)), None);
        assert_eq!(server.lead("two:1", 9, of(&second)), Some(first));
        assert_eq!((server.leader(), server.0.fenced().count()), (Some("one:1"), 1));
        server.1.unregister("a", "one:1");
        assert_eq!(server.lead("two:1", 1, of(&second)), None);
        assert_eq!((server.leader(), server.0.fenced().count()), (Some("two:1"), 0));
    }

    #[test]
    fn the_name_server_routes_to_a_replacement_raft_group_at_once_and_fences_the_old_one() {
        for old in [Some(History::founded(1)), None] {
            let (new, mut server) = (History::successor_of(old.as_ref(), 2), Server::new());
            let of_old = HistoryClaim { history: old, set_back_from: None };
            assert_eq!(server.lead("old:1", 5_000, of_old.clone()), None);
            assert_eq!(server.lead("new:1", 3, of(&new)), None);
            assert_eq!(server.leader(), Some("new:1"));
            server.1.unregister("a", "new:1");
            server.0.expire(3_600_000, &server.1);
            assert_eq!(server.lead("old:1", 5_001, of_old), Some(new));
        }
    }

    #[test]
    fn the_name_server_accepts_a_lower_leader_term_only_if_rolled_back_from_the_current() {
        let (history, mut server) = (History::founded(1), Server::new());
        let set_back = |term| HistoryClaim { set_back_from: Some(term), ..of(&history) };
        server.lead("one:1", 7, of(&history));
        for claimed in [of(&history), set_back(6)] {
            server.lead("two:1", 3, claimed);
            assert_eq!(server.leader(), Some("one:1"));
        }
        server.lead("two:1", 3, set_back(7));
        assert_eq!(server.leader(), Some("two:1"));
    }

    #[test]
    fn the_name_server_reports_a_raft_group_as_existing_only_if_a_peer_has_a_nonzero_term() {
        let mut server = Server::new();
        server.lead("one:1", 0, HistoryClaim::default());
        assert!(!server.0.group_exists(&server.1, &registration("two:1", 0)));
        server.lead("one:1", 1, HistoryClaim::default());
        assert!(server.0.group_exists(&server.1, &registration("two:1", 0)));
        assert!(!server.0.group_exists(&server.1, &registration("one:1", 0)));
    }

    #[test]
    fn a_history_from_the_file_fences_a_rehearsal_only_once_a_member_has_registered() {
        let (real, drill) = (History::founded(1), History::rehearsal(2));
        let mut known = KnownGroups::default();
        known.note("a", KnownGroup { history: real.encode(), ..KnownGroup::default() });
        let mut server = Server(Histories::remembered(&known, 0), RouteTable::new(120_000));
        assert_eq!(server.lead("drill:1", 1_000, of(&drill)), None);
        assert_eq!(server.lead("real:1", 7, of(&real)), None);
        server.1.unregister("a", "real:1");
        assert_eq!(server.lead("drill:1", 1_000, of(&drill)), Some(real));
    }
}
