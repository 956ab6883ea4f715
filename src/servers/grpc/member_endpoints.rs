//! Spreads a route over the other members' own endpoints, for clients behind a load balancer that resets no
//! connections.
//!
//! A client without keepalives, such as Python's, keeps its connection to a silent machine until TCP gives up after 15
//! minutes. It has one connection for each endpoint, and retries on the next queue.
//!
//! Invariant: a route does not name the member that has given it. If that member falls silent, the client gets no new
//! route, and needs none. If another one does, the client's retries avoid it until the next route has dropped it.

use std::collections::BTreeMap;

use raftmq_client::TopicRoute;

use super::call::endpoints_at;
use super::wire::{Endpoints, MessageType};

/// How many letters of a host name tell its spellings apart. One second each, these last longer than TCP retransmits.
const SPELLING_LETTERS: usize = 12;

/// Who gets the members' endpoints, and where the members are.
#[derive(Debug, Default)]
pub(super) struct MemberEndpoints {
    balancer_hosts: Vec<String>,
    /// The other members that serve: each one's host, and its spelling in routes.
    spellings: BTreeMap<String, String>,
}

impl MemberEndpoints {
    /// A member that returns gets another spelling of its host name, which DNS and TLS ignore. Otherwise clients would
    /// go back to the dead connection that they keep under the former one.
    pub fn set(&mut self, balancer_hosts: &[String], member_hosts: Vec<String>, now_ms: i64) {
        balancer_hosts.clone_into(&mut self.balancer_hosts);
        self.spellings.retain(|host, _| member_hosts.contains(host));
        for host in member_hosts {
            self.spellings.entry(host).or_insert_with_key(|host| spelled(host, now_ms / 1000));
        }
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
        let may_retry = queues.min(self.spellings.len()) > 1 && !types.iter().any(stays);
        match &named.addresses[..] {
            // A client sends its settings and heartbeats only to the endpoints that a queue has.
            [one] if may_retry && self.balancer_hosts.contains(&one.host) => self
                .spellings
                .values()
                .take(queues)
                .map(|host| endpoints_at(host, one.port))
                .collect(),
            _ => vec![named],
        }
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

    fn set(known: &mut MemberEndpoints, members: &str, now_ms: i64) {
        known.set(&["group".to_owned()], members.split(' ').map(str::to_owned).collect(), now_ms);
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
        set(&mut known, "m0", 0);
        assert_eq!(hosts(&known, "group", MessageType::Normal, 8), "group");
    }

    #[test]
    fn a_member_that_returns_has_another_spelling_and_one_that_stays_keeps_its_own() {
        let mut known = MemberEndpoints::default();
        for (members, now_ms) in [("pod-0 pod-1", 0), ("pod-0", 1_000), ("pod-0 pod-1", 5_000)] {
            set(&mut known, members, now_ms);
        }
        assert_eq!(hosts(&known, "group", MessageType::Normal, 8), "pod-0 PoD-1");
    }
}
