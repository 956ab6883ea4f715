//! Spreads a route over the other members' own endpoints, for clients behind a load balancer that resets no
//! connections.
//!
//! A client without keepalives, such as Python's, keeps its connection to a silent machine until TCP gives up after 15
//! minutes. It has one connection for each endpoint, and retries on the next queue.
//!
//! Invariant: a route for the balancer's clients does not name the member that has given it. If that member falls
//! silent, the client gets no new route, and needs none. If another one does, the client's retries avoid it until the
//! next route has dropped it.
//!
//! That also holds while few members serve, because a client keeps a route for 30 s, which can outlast their restart.
//! The balancer is no fallback: its connection is the one on which the client would get a new route.
//!
//! A consumer asks an endpoint of its route for its assignment, and gets that member and the others.

use std::collections::BTreeMap;

use raftmq_client::TopicRoute;

use super::call::endpoints_at;
use super::wire::{Endpoints, MessageType};

/// How many letters of a host name tell its spellings apart. One second each, these last longer than TCP retransmits.
const SPELLING_LETTERS: usize = 12;

/// Another voter of this member's group.
#[derive(Debug)]
pub struct VoterHost {
    /// The host of its address for clients.
    pub host: String,
    /// Whether it is connected, and is not stopping.
    pub serves: bool,
}

/// Who gets the members' endpoints, and where the members are.
#[derive(Debug, Default)]
pub(super) struct MemberEndpoints {
    balancer_hosts: Vec<String>,
    own_host: String,
    /// The other members that serve: each one's host, and its spelling in routes.
    spellings: BTreeMap<String, String>,
    /// The spelled hosts of the other voters, while none of them serves.
    absent: Vec<String>,
}

impl MemberEndpoints {
    /// A member that returns gets another spelling of its host name, which DNS and TLS ignore. Otherwise clients would
    /// go back to the dead connection that they keep under the former one.
    pub fn set(
        &mut self,
        balancer_hosts: &[String],
        own_host: &str,
        voters: &[VoterHost],
        now_ms: i64,
    ) {
        balancer_hosts.clone_into(&mut self.balancer_hosts);
        own_host.clone_into(&mut self.own_host);
        let spell = |it: &VoterHost| spelled(&it.host, now_ms / 1000);
        let mut known = std::mem::take(&mut self.spellings);
        for voter in voters.iter().filter(|it| it.serves) {
            let spelling = known.remove(&voter.host).unwrap_or_else(|| spell(voter));
            self.spellings.entry(voter.host.clone()).or_insert(spelling);
        }
        self.absent = voters.iter().filter(|_| self.spellings.is_empty()).map(spell).collect();
    }

    /// Returns the endpoints that the queues of a topic take in turn. It has so many queues to retry on.
    ///
    /// A message group, a transaction and a lite topic stay with one endpoint, and so does a single queue. A member's
    /// own endpoint would stop them until the next route whenever that member dies, so they keep the load balancer.
    pub fn for_topic(
        &self,
        named: Endpoints,
        types: &[MessageType],
        queues: usize,
    ) -> Vec<Endpoints> {
        let stays = |kind: &MessageType| {
            matches!(kind, MessageType::Fifo | MessageType::Transaction | MessageType::Lite)
        };
        let may_retry = queues > 1 && !types.iter().any(stays);
        let (port, keeps_named) = match &named.addresses[..] {
            [one] if may_retry && self.balancer_hosts.contains(&one.host) => {
                (one.port, self.spellings.is_empty() && self.absent.is_empty())
            }
            [one] if may_retry && one.host.eq_ignore_ascii_case(&self.own_host) => (one.port, true),
            _ => return vec![named],
        };
        let members = self.spellings.values().chain(&self.absent).map(|it| endpoints_at(it, port));
        // A client sends its settings and heartbeats only to the endpoints that a queue has.
        keeps_named.then_some(named).into_iter().chain(members).take(queues).collect()
    }
}

/// The number of queues that both producers and consumers have.
pub(super) fn queue_count(route: &TopicRoute) -> usize {
    route.publish.len().min(route.subscribe.len())
}

/// Writes the lowest bits of a number into the case of a host's first letters.
fn spelled(host: &str, number: i64) -> String {
    let mut bits = (0..SPELLING_LETTERS).map(|at| number >> at & 1 == 1);
    let spell = |it: char| match it.is_ascii_alphabetic().then(|| bits.next()).flatten() {
        Some(true) => it.to_ascii_uppercase(),
        _ => it.to_ascii_lowercase(),
    };
    host.chars().map(spell).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A voter in parentheses does not serve.
    fn set(known: &mut MemberEndpoints, voters: &str, now_ms: i64) {
        let voters = voters.split_whitespace().map(|it| VoterHost {
            host: it.trim_matches(['(', ')']).to_owned(),
            serves: !it.starts_with('('),
        });
        known.set(&["group".to_owned()], "own", &Vec::from_iter(voters), now_ms);
    }

    fn hosts(known: &MemberEndpoints, named: &str, kind: MessageType, queues: usize) -> String {
        let all = known.for_topic(endpoints_at(named, 8081), &[kind], queues);
        Vec::from_iter(all.iter().map(|it| &*it.addresses[0].host)).join(" ")
    }

    #[test]
    fn only_the_balancers_clients_get_members_and_only_where_a_retry_can_change_the_endpoint() {
        let mut known = MemberEndpoints::default();
        set(&mut known, "m0 m1 m2", 0);
        assert_eq!(hosts(&known, "group", MessageType::Normal, 8), "m0 m1 m2");
        assert_eq!(hosts(&known, "group", MessageType::Normal, 2), "m0 m1");
        assert_eq!(hosts(&known, "group", MessageType::Normal, 1), "group");
        assert_eq!(hosts(&known, "outside", MessageType::Normal, 8), "outside");
        for kind in [MessageType::Fifo, MessageType::Transaction, MessageType::Lite] {
            assert_eq!(hosts(&known, "group", kind, 8), "group");
        }
    }

    #[test]
    fn a_route_names_the_balancer_only_if_there_is_no_other_voter() {
        for (voters, route) in [("m0 (m1)", "m0"), ("(m0) (m1)", "m0 m1"), ("", "group")] {
            let mut known = MemberEndpoints::default();
            set(&mut known, voters, 0);
            assert_eq!(hosts(&known, "group", MessageType::Normal, 8), route);
            assert_eq!(hosts(&known, "group", MessageType::Normal, 1), "group");
        }
    }

    #[test]
    fn a_client_that_names_this_member_gets_the_other_members_too() {
        let mut known = MemberEndpoints::default();
        set(&mut known, "m0 m1", 0);
        assert_eq!(hosts(&known, "oWn", MessageType::Normal, 8), "oWn m0 m1");
        assert_eq!(hosts(&known, "oWn", MessageType::Fifo, 8), "oWn");
    }

    #[test]
    fn a_member_that_returns_has_another_spelling_and_one_that_stays_keeps_its_own() {
        let mut known = MemberEndpoints::default();
        for (voters, now_ms, route) in [
            ("pod-0 pod-1", 0, "pod-0 pod-1"),
            ("pod-0 (pod-1)", 1_000, "pod-0"),
            ("pod-0 pod-1", 5_000, "pod-0 PoD-1"),
            ("(pod-0) (pod-1)", 6_000, "pOD-0 pOD-1"),
            ("pod-0 pod-1", 7_000, "POD-0 POD-1"),
        ] {
            set(&mut known, voters, now_ms);
            assert_eq!(hosts(&known, "group", MessageType::Normal, 8), route);
        }
    }
}
