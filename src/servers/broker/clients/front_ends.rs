//! The clients of front ends for other protocols. Each front end reports its clients to the leaders.
//!
//! These clients consume by POP, so no queues are assigned to them. They are listed for operators alongside the clients
//! that connect directly to the broker.
//!
//! A front end's latest report is valid until its connection closes or the client heartbeat timeout passes.

use std::collections::{BTreeSet, HashMap};

use parking_lot::Mutex;
use raftmq_protocol::body::{ClientConnection, ConsumerConnection, FrontEndClients};
use tokio::time::Instant;

use super::manager::CLIENT_EXPIRY;

/// The connected front ends, by connection.
#[derive(Default)]
pub struct FrontEnds(Mutex<HashMap<u64, FrontEnd>>);

struct FrontEnd {
    told_at: Instant,
    clients: FrontEndClients,
}

impl FrontEnds {
    /// Stores a front end's client list, replacing its previous report.
    pub fn told(&self, connection_id: u64, clients: FrontEndClients) {
        let front_end = FrontEnd { told_at: Instant::now(), clients };
        self.0.lock().insert(connection_id, front_end);
    }

    /// Forgets a front end.
    pub fn connection_closed(&self, connection_id: u64) {
        self.0.lock().remove(&connection_id);
    }

    /// Removes front ends whose last report has expired.
    pub fn expire(&self, now: Instant) {
        self.0.lock().retain(|_, known| now.duration_since(known.told_at) <= CLIENT_EXPIRY);
    }

    /// Returns whether a connection is that of a front end.
    pub fn has(&self, connection_id: u64) -> bool {
        self.0.lock().contains_key(&connection_id)
    }

    /// The consumers of a group, if there are any.
    pub fn consumers(&self, group: &str) -> Option<ConsumerConnection> {
        let front_ends = self.0.lock();
        let mut of_group =
            front_ends.values().filter_map(|known| known.clients.consumers.get(group));
        let mut all = of_group.next()?.clone();
        for more in of_group {
            all.connection_set.extend(more.connection_set.iter().cloned());
            all.subscription_table.extend(more.subscription_table.clone());
        }
        sort(&mut all.connection_set);
        Some(all)
    }

    /// The producers of a group.
    pub fn producers(&self, group: &str) -> Vec<ClientConnection> {
        let front_ends = self.0.lock();
        let of_group = front_ends.values().filter_map(|known| known.clients.producers.get(group));
        let mut all = of_group.flat_map(|group| group.connection_set.iter().cloned()).collect();
        sort(&mut all);
        all
    }

    /// The names of all producer groups.
    pub fn producer_groups(&self) -> BTreeSet<String> {
        let front_ends = self.0.lock();
        front_ends.values().flat_map(|known| known.clients.producers.keys().cloned()).collect()
    }

    /// The number of clients.
    pub fn clients(&self) -> usize {
        let front_ends = self.0.lock();
        let consumers = front_ends
            .values()
            .flat_map(|known| known.clients.consumers.values())
            .flat_map(|group| &group.connection_set);
        let producers = front_ends
            .values()
            .flat_map(|known| known.clients.producers.values())
            .flat_map(|group| &group.connection_set);
        let ids: BTreeSet<&str> =
            consumers.chain(producers).map(|client| client.client_id.as_str()).collect();
        ids.len()
    }
}

/// Sorts and deduplicates clients. A client that has just switched front ends is reported by both.
fn sort(clients: &mut Vec<ClientConnection>) {
    clients.sort_by(|a, b| a.client_id.cmp(&b.client_id).then_with(|| a.cmp(b)));
    clients.dedup_by(|a, b| a.client_id == b.client_id);
}

#[cfg(test)]
mod tests {
    use raftmq_protocol::body::ProducerConnection;

    use super::*;

    fn clients(ids: &[&str]) -> FrontEndClients {
        let connection = |id: &&str| ClientConnection {
            client_id: (*id).to_owned(),
            ..ClientConnection::default()
        };
        let connection_set: Vec<_> = ids.iter().map(connection).collect();
        let consumers = ConsumerConnection {
            connection_set: connection_set.clone(),
            ..ConsumerConnection::default()
        };
        FrontEndClients {
            consumers: [("g".to_owned(), consumers)].into(),
            producers: [("T".to_owned(), ProducerConnection { connection_set })].into(),
        }
    }

    fn ids(of: &[ClientConnection]) -> Vec<&str> {
        of.iter().map(|client| client.client_id.as_str()).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn clients_reported_by_proxies_are_deduplicated_and_dropped_on_disconnect_or_expiry() {
        let front_ends = FrontEnds::default();
        assert!(front_ends.consumers("g").is_none() && front_ends.producers("T").is_empty());
        front_ends.told(1, clients(&["b", "a"]));
        front_ends.told(2, clients(&["b", "c"]));
        assert_eq!(ids(&front_ends.consumers("g").unwrap().connection_set), ["a", "b", "c"]);
        assert_eq!(ids(&front_ends.producers("T")), ["a", "b", "c"]);
        assert_eq!((front_ends.clients(), front_ends.has(1), front_ends.has(3)), (3, true, false));
        front_ends.told(1, clients(&["a"]));
        front_ends.connection_closed(2);
        assert_eq!(ids(&front_ends.producers("T")), ["a"]);
        front_ends.expire(Instant::now() + CLIENT_EXPIRY);
        assert!(front_ends.has(1));
        front_ends.expire(Instant::now() + CLIENT_EXPIRY * 2);
        assert_eq!(front_ends.clients(), 0);
    }
}
