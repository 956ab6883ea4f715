//! Members with accounts admit only peers that prove the servers' secret, and no step towards that splits a group.

use raft_log::LogIndex;
use raftmq_protocol::credentials::{Credentials, Secret, ServerCredentials};

use super::app::Shared;
use super::cluster::{Cluster, Settings, within};
use super::{knock, values};
use crate::wire::{Hello, Purpose};
use crate::{PeerStatus, ReplicaOptions, Role, forced};

/// A member's secrets, the signing one first, and whether it has accounts.
type Access = (&'static [&'static str], bool);

const OPEN: Access = (&[], false);
const PREPARED: Access = (&["old"], false);
const SECURED: Access = (&["old"], true);
const MISTAKEN: Access = (&["wrong"], true);

fn apply((secrets, has_accounts): Access, options: &mut ReplicaOptions) {
    options.has_accounts = has_accounts;
    options.credentials = secrets.first().map(|signing| ServerCredentials {
        signing: Credentials::new("servers", *signing),
        accepted_secret_key: secrets.get(1).map(|it| Secret::new(*it)),
    });
}

/// Starts a member with an empty state, which it rebuilds from its log.
async fn start(cluster: &mut Cluster, id: u64, access: Access) {
    let (log, mut options) = cluster.mended_log(id).await.unwrap();
    apply(access, &mut options);
    cluster.start_on(id, Shared::default(), log, options).await;
}

async fn restart(cluster: &mut Cluster, id: u64, access: Access) {
    cluster.stop(id).await;
    start(cluster, id, access).await;
}

async fn replace_disk(cluster: &mut Cluster, id: u64, access: Access) {
    cluster.stop(id).await;
    std::fs::remove_dir_all(cluster.log_dir(id)).unwrap();
    start(cluster, id, access).await;
}

/// Waits until all three members are connected to each other, and have a new value.
async fn works(cluster: &Cluster) {
    for id in 1..=3 {
        cluster
            .wait_status(id, "the whole group", |it| {
                it.role != Role::Recovering && it.peers.iter().all(|peer| peer.connected)
            })
            .await;
    }
    let leader = cluster.leader().await;
    cluster.append(leader, 7, 10).await.unwrap();
    cluster.converge(leader).await;
}

async fn group(access: Access) -> Cluster {
    let mut cluster = Cluster::prepare(Settings::default()).await;
    for id in 1..=3 {
        start(&mut cluster, id, access).await;
    }
    works(&cluster).await;
    cluster
}

async fn sees(cluster: &Cluster, id: u64, peer: u64, is: impl Fn(&PeerStatus) -> bool) {
    let what = format!("what member {id} knows of {peer}");
    cluster.wait_status(id, &what, |it| it.peers.iter().any(|p| p.id == peer && is(p))).await;
}

fn is_refused(peer: &PeerStatus) -> bool {
    !peer.connected && peer.has_proved_secret == Some(false)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stranger_at_a_members_address_learns_nothing_of_a_group_that_began_with_accounts() {
    let mut cluster = group(SECURED).await;
    for access in [OPEN, MISTAKEN] {
        replace_disk(&mut cluster, 3, access).await;
        for id in [1, 2] {
            restart(&mut cluster, id, SECURED).await;
            sees(&cluster, id, 3, is_refused).await;
        }
        let leader = cluster.leader().await;
        cluster.append(leader, 8, 10).await.unwrap();
        let status = cluster.handle(3).status().borrow().clone();
        assert_eq!(status.last_index, LogIndex(0));
        assert!(status.peers.iter().all(|it| !it.connected && it.client_addr.is_none()));
        assert_eq!(cluster.handle(3).lineage().watch().borrow().history, None);
    }
    for purpose in [Purpose::Messages, Purpose::Snapshot, Purpose::Repair] {
        let change = |hello: &mut Hello| hello.purpose = purpose as i32;
        let refusal = within("an answer", knock(&cluster, change)).await.unwrap_err();
        assert!(refusal.contains("innerClientAuthenticationCredentials"), "{refusal}");
    }
    replace_disk(&mut cluster, 3, SECURED).await;
    works(&cluster).await;
    assert_eq!(values(&cluster, 3), [7, 8, 8, 7]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_member_with_accounts_founds_no_group_with_strangers() {
    let mut cluster = Cluster::prepare(Settings::default()).await;
    start(&mut cluster, 1, SECURED).await;
    start(&mut cluster, 2, OPEN).await;
    sees(&cluster, 1, 2, is_refused).await;
    assert!(within("an answer", knock(&cluster, |_| ())).await.is_err());
    assert!(!cluster.log_dir(1).join("proofs-required").exists(), "release 0.1.2 may still come");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accounts_are_switched_on_and_the_secret_is_rotated_one_member_at_a_time() {
    let mut cluster = group(OPEN).await;
    (1..=3).for_each(|id| cluster.handle(id).require_proofs());
    for access in
        [PREPARED, SECURED, (&["old", "new"], true), (&["new", "old"], true), (&["new"], true)]
    {
        for id in 1..=3 {
            restart(&mut cluster, id, access).await;
            works(&cluster).await;
        }
        sees(&cluster, 1, 2, |it| it.has_proved_secret == Some(true)).await;
    }
    restart(&mut cluster, 3, SECURED).await;
    sees(&cluster, 1, 3, is_refused).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_without_a_proof_are_admitted_only_until_proofs_are_required() {
    let mut cluster = group(OPEN).await;
    restart(&mut cluster, 1, SECURED).await;
    works(&cluster).await;
    replace_disk(&mut cluster, 2, SECURED).await;
    works(&cluster).await;
    sees(&cluster, 1, 3, |it| it.connected && it.has_proved_secret == Some(false)).await;

    // Member 2 learns it from member 1.
    cluster.stop(2).await;
    cluster.handle(1).require_proofs();
    sees(&cluster, 1, 3, is_refused).await;
    sees(&cluster, 3, 1, |it| !it.connected).await;
    start(&mut cluster, 2, SECURED).await;
    sees(&cluster, 2, 1, |it| it.connected).await;
    sees(&cluster, 2, 3, is_refused).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_finds_running_members_even_with_the_wrong_secret() {
    let mut cluster = group(SECURED).await;
    cluster.stop(3).await;
    for access in [SECURED, MISTAKEN, OPEN] {
        let mut options = cluster.options(3).await;
        apply(access, &mut options);
        let running = forced::running_configured_peers(&options).await;
        assert_eq!(Vec::from_iter(running.iter().map(|it| it.id)), [1, 2], "{access:?}");
    }
}
