//! Tests that members whose disk reads hang still respond and append.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::time::{Duration, Instant, timeout};

use super::app::Shared;
use super::cluster::{Cluster, Settings, within};
use super::held_disk::HeldDisk;
use super::{append_many, compact_without, values};

const ELECTION_TIMEOUT: Duration = Duration::from_secs(2);
/// Time for several elections, which would happen if the members waited for reads.
const HELD_FOR: Duration = Duration::from_secs(6);

/// Little of the log stays in memory, and there are many segments.
fn settings() -> Settings {
    Settings {
        segment_bytes: 64 << 10,
        entry_bytes_target: 4 << 10,
        tail_bytes_max: 64 << 10,
        election_timeout_ms: ELECTION_TIMEOUT.as_millis() as u64,
        ..Settings::default()
    }
}

/// Asserts, over several election timeouts, that heartbeats are acknowledged, entries are stored and no member
/// campaigns.
async fn expect_calm(cluster: &Cluster<HeldDisk>, leader: u64, value: &mut u64) {
    let term = cluster.handle(leader).status().borrow().term;
    let (began, mut slowest) = (Instant::now(), Duration::ZERO);
    while began.elapsed() < HELD_FOR {
        let at = Instant::now();
        // This read needs a round of heartbeats to a majority.
        let heard = timeout(ELECTION_TIMEOUT, cluster.handle(leader).read_index()).await;
        std::assert_matches!(heard, Ok(Ok(_)), "no answer to a heartbeat: {heard:?}");
        let stored = timeout(ELECTION_TIMEOUT, cluster.append(leader, *value, 100)).await;
        std::assert_matches!(stored, Ok(Ok(_)), "not stored: {stored:?}");
        *value += 1;
        slowest = slowest.max(at.elapsed());
        for (id, member) in &cluster.members {
            let status = member.handle.status().borrow().clone();
            assert!(status.term <= term, "member {id} stood for election: {status:?}");
        }
    }
    println!("a heartbeat and a send took {slowest:?} at most");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_catch_up_read_does_not_block_the_leader() {
    let mut cluster = Cluster::prepare_on(settings(), |_| HeldDisk::default()).await;
    cluster.start_all().await;
    let leader = cluster.leader().await;
    append_many(&cluster, leader, 0, 100, 100).await;
    cluster.converge(leader).await;
    let behind = cluster.others(leader)[0];
    cluster.kill(behind).await;
    append_many(&cluster, leader, 100, 2_000, 500).await;

    let held = cluster.disk(leader).hold_reads();
    cluster.start_member(behind).await;
    within("the leader to need what only its disk has", held.met()).await;
    let mut next = 2_100;
    expect_calm(&cluster, leader, &mut next).await;
    assert!(values(&cluster, behind).len() <= 100, "nothing was read");
    drop(held);
    cluster.converge(leader).await;
    assert_eq!(values(&cluster, behind), (0..next).collect::<Vec<_>>());
    assert_eq!(cluster.leader().await, leader);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_snapshot_read_does_not_block_the_leader() {
    let mut cluster = Cluster::prepare_on(settings(), |_| HeldDisk::default()).await;
    cluster.start_all().await;
    let leader = cluster.leader().await;
    append_many(&cluster, leader, 0, 10, 100).await;
    cluster.converge(leader).await;
    let behind = cluster.others(leader)[0];
    cluster.kill(behind).await;
    append_many(&cluster, leader, 10, 1_000, 500).await;
    compact_without(&cluster, leader, behind, 1_010).await;

    let held = cluster.disk(leader).hold_reads();
    cluster.start_member(behind).await;
    within("the leader to need its snapshot", held.met()).await;
    let mut next = 1_020;
    expect_calm(&cluster, leader, &mut next).await;
    drop(held);
    cluster.converge(leader).await;
    assert_eq!(values(&cluster, behind), (0..next).collect::<Vec<_>>());
    assert_eq!(cluster.members[&behind].state.lock().restored, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_with_stalled_replay_still_acknowledges_appends() {
    let mut cluster = Cluster::prepare_on(settings(), |_| HeldDisk::default()).await;
    cluster.start_all().await;
    let leader = cluster.leader().await;
    append_many(&cluster, leader, 0, 1_000, 500).await;
    cluster.converge(leader).await;
    let [replays, dies] = cluster.others(leader)[..] else { unreachable!("three members") };
    cluster.kill(replays).await;
    let (log, options) = cluster.mended_log(replays).await.unwrap();
    let held = cluster.disk(replays).hold_reads();
    let state = Shared::default();
    cluster.start_on(replays, Arc::clone(&state), log, options).await;
    within("it to need what only its disk has", held.met()).await;
    let whole = |status: &super::super::ReplicaStatus| status.leader == Some(leader);
    cluster.wait_status(replays, "it to hear the leader", whole).await;
    // From now on no entry is committed without the replaying member.
    cluster.kill(dies).await;
    let mut next = 1_000;
    expect_calm(&cluster, leader, &mut next).await;
    assert!(state.lock().values.is_empty(), "nothing was read");
    drop(held);
    cluster.converge(leader).await;
    let replayed: BTreeSet<u64> = state.lock().values.iter().copied().collect();
    assert_eq!(replayed, (0..next).collect());
}
