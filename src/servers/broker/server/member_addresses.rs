//! Keeps the addresses of the group's members and standbys in the broker's trusted networks.
//!
//! Invariant: nothing waits for the resolver. A host name has at most one lookup under way, and its failure or delay
//! affects no other name.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use raft_log::GroupMembers;
use raftmq_config::BrokerConfig;
use raftmq_net::trusted_networks::TrustedNetworks;
use raftmq_replication::ReplicaStatus;
use tokio::sync::watch;
use tokio::time::{Duration, Instant, sleep};

/// How often a host name is resolved.
const RESOLVE_PERIOD: Duration = Duration::from_secs(5);
/// How soon it is resolved again if it has no address, or if a refused client may be a member that has moved.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How long the addresses of a name that stops resolving stay trusted. Another machine may get them afterwards.
const UNCONFIRMED_MAX: Duration = Duration::from_secs(60);
/// The shortest time between two looks at the replica's status, which changes with each entry.
const STATUS_PAUSE: Duration = Duration::from_millis(20);

/// IP addresses and host names.
type Hosts = BTreeSet<String>;

/// The source of the members' hosts. They are resolved for as long as this exists.
pub(super) struct MemberAddresses {
    /// The Raft addresses in `dLegerPeers`, by Raft id.
    of_file: BTreeMap<u64, String>,
    hosts: watch::Sender<Hosts>,
}

impl MemberAddresses {
    /// Trusts the hosts in `dLegerPeers`: IP addresses at once, and names as soon as they resolve.
    pub fn of_file(config: &BrokerConfig, networks: &Arc<TrustedNetworks>) -> MemberAddresses {
        let peers = config.dleger_peers.iter().map(|peer| (peer.raft_id(), peer.address()));
        let of_file = BTreeMap::from_iter(peers);
        let first = hosts(&of_file, &GroupMembers::default(), &ReplicaStatus::default());
        networks.set_members(first.iter().filter_map(|host| host.parse().ok()));
        let (hosts, changes) = watch::channel(first);
        tokio::spawn(keep_resolved(Arc::clone(networks), changes, resolve));
        MemberAddresses { of_file, hosts }
    }

    /// Follows the membership and the addresses that peers announce, until the replica has stopped.
    pub async fn follow(
        self,
        mut members: watch::Receiver<Arc<GroupMembers>>,
        mut status: watch::Receiver<ReplicaStatus>,
    ) {
        loop {
            let group = Arc::clone(&members.borrow_and_update());
            let now = hosts(&self.of_file, &group, &status.borrow_and_update());
            if now != *self.hosts.borrow() {
                self.hosts.send_replace(now);
            }
            sleep(STATUS_PAUSE).await;
            let changed = tokio::select! {
                biased;
                changed = members.changed() => changed,
                changed = status.changed() => changed,
            };
            if changed.is_err() {
                return;
            }
        }
    }
}

/// The file's address of a member overrides the log's, as for a member that was moved. Members call each other's client
/// ports too, which may be in another network than their Raft ports.
fn hosts(of_file: &BTreeMap<u64, String>, members: &GroupMembers, status: &ReplicaStatus) -> Hosts {
    let of_log = members.addresses.iter().filter(|(id, _)| !of_file.contains_key(id));
    let announced = status.peers.iter().filter_map(|it| Some((&it.id, it.client_addr.as_ref()?)));
    let all = of_file.iter().chain(of_log).chain(announced);
    let present = all.filter(|(id, _)| !members.has_removed(**id));
    let hosts = present.filter_map(|(_, address)| Some(address.rsplit_once(':')?.0));
    hosts.map(|host| host.trim_matches(['[', ']']).to_owned()).collect()
}

/// Returns the addresses of a host name, or none if the lookup fails.
async fn resolve(name: String) -> Vec<IpAddr> {
    let found = tokio::net::lookup_host((name.as_str(), 0)).await;
    found.into_iter().flatten().map(|address| address.ip()).collect()
}

/// What is known of a host name.
#[derive(Default)]
struct Name {
    /// The result of the last lookup that succeeded, and its time.
    found: Option<(Vec<IpAddr>, Instant)>,
    asked_at: Option<Instant>,
    is_pending: bool,
}

impl Name {
    fn is_due(&self, networks: &TrustedNetworks) -> bool {
        let has_waited = |asked_at: Instant| {
            let is_urgent = self.found.is_none() || networks.has_refused_since(asked_at);
            asked_at.elapsed() >= if is_urgent { RETRY_PAUSE } else { RESOLVE_PERIOD }
        };
        !self.is_pending && self.asked_at.is_none_or(has_waited)
    }
}

/// Passes the addresses of the hosts to `networks`, until their sender is dropped.
async fn keep_resolved<Found: Future<Output = Vec<IpAddr>>>(
    networks: Arc<TrustedNetworks>,
    mut hosts: watch::Receiver<Hosts>,
    resolve: impl Fn(String) -> Found,
) {
    let (mut names, mut lookups) = (BTreeMap::<String, Name>::new(), FuturesUnordered::new());
    loop {
        let (wanted, mut addresses) = (hosts.borrow_and_update().clone(), Vec::new());
        names.retain(|host, name| name.is_pending || wanted.contains(host));
        for host in wanted {
            if let Ok(address) = host.parse() {
                addresses.push(address);
                continue;
            }
            let name = names.entry(host.clone()).or_default();
            name.found.take_if(|(_, at)| at.elapsed() >= UNCONFIRMED_MAX);
            addresses.extend(name.found.iter().flat_map(|(found, _)| found.iter().copied()));
            if name.is_due(&networks) {
                (name.asked_at, name.is_pending) = (Some(Instant::now()), true);
                let found = resolve(host.clone());
                lookups.push(async move { (host, found.await) });
            }
        }
        networks.set_members(addresses);
        tokio::select! {
            biased;
            changed = hosts.changed() => if changed.is_err() {
                return;
            },
            Some((host, found)) = lookups.next() => {
                let name = names.entry(host).or_default();
                name.is_pending = false;
                if !found.is_empty() {
                    name.found = Some((found, Instant::now()));
                }
            }
            () = sleep(RETRY_PAUSE), if !names.is_empty() => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;
    use raftmq_config::Configuration as _;
    use raftmq_net::networks::Networks;
    use raftmq_replication::PeerStatus;

    use super::*;

    fn ip(last: u8) -> IpAddr {
        [192, 0, 2, last].into()
    }

    /// Returns the last bytes of the trusted addresses.
    fn trusted(networks: &TrustedNetworks) -> Vec<u8> {
        (101..110).filter(|last| networks.trusts(ip(*last))).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn the_files_members_are_trusted_at_once_and_then_those_of_the_group() {
        let text = "brokerName=a\ndLegerGroup=a\ndLegerSelfId=n0\ntrustedNetworks=127.0.0.1\n\
                    dLegerPeers=n0-127.0.0.1:1;n1-192.0.2.101:1;n2-192.0.2.102:1";
        let networks = TrustedNetworks::new(Networks::default());
        let addresses =
            MemberAddresses::of_file(&BrokerConfig::from_text(text).unwrap(), &networks);
        assert_eq!(trusted(&networks), [101, 102]);

        let (members, status) = (watch::Sender::default(), watch::Sender::default());
        tokio::spawn(addresses.follow(members.subscribe(), status.subscribe()));
        // n1 was moved from 109, n3 has replaced n2, and n4 is a standby.
        let of_log = [(2, 109), (3, 102), (4, 103), (5, 104)];
        let of_log = of_log.map(|(id, last)| (id, format!("{}:1", ip(last))));
        let mut group = GroupMembers::first([1, 2, 4].into(), of_log.into());
        (group.version, group.standbys) = (3, [5].into());
        members.send_replace(Arc::new(group));
        sleep(2 * STATUS_PAUSE).await;
        assert_eq!(trusted(&networks), [101, 103, 104]);

        let peer = |id, last| PeerStatus {
            id,
            client_addr: Some(format!("{}:10911", ip(last))),
            ..PeerStatus::default()
        };
        let peers = vec![peer(2, 105), peer(3, 106)];
        status.send_replace(ReplicaStatus { peers, ..ReplicaStatus::default() });
        sleep(2 * STATUS_PAUSE).await;
        assert_eq!(trusted(&networks), [101, 103, 104, 105]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_name_is_followed_while_other_lookups_fail_or_hang() {
        let networks = TrustedNetworks::new(Networks::default());
        let (pod, hung) = (Arc::new(Mutex::new(vec![ip(101)])), Arc::new(Mutex::new(0)));
        let (answer, count) = (Arc::clone(&pod), Arc::clone(&hung));
        let resolve = move |name: String| {
            let found = if name == "pod" { answer.lock().clone() } else { Vec::new() };
            *count.lock() += usize::from(name == "hangs");
            async move { if name == "hangs" { std::future::pending().await } else { found } }
        };
        let hosts = ["fails", "hangs", "pod", "192.0.2.109"].map(str::to_owned);
        let hosts = watch::Sender::new(hosts.into());
        let task = tokio::spawn(keep_resolved(Arc::clone(&networks), hosts.subscribe(), resolve));
        sleep(RETRY_PAUSE / 2).await;
        assert_eq!(trusted(&networks), [101, 109]);

        *pod.lock() = vec![ip(102)];
        assert!(networks.check(ip(102)).is_err());
        sleep(RETRY_PAUSE).await;
        assert_eq!(trusted(&networks), [102, 109], "a refusal brings the lookup forward");

        *pod.lock() = vec![ip(103)];
        sleep(RESOLVE_PERIOD + RETRY_PAUSE).await;
        assert_eq!(trusted(&networks), [103, 109]);

        pod.lock().clear();
        sleep(UNCONFIRMED_MAX / 2).await;
        assert_eq!(trusted(&networks), [103, 109], "the resolver may be away for a while");
        sleep(UNCONFIRMED_MAX).await;
        assert_eq!(trusted(&networks), [109]);

        assert_eq!(*hung.lock(), 1);
        drop(hosts);
        task.await.unwrap();
    }
}
