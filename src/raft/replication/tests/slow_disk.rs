//! A leader on a disk that is slower than its followers'.

use raft::eraftpb::{Entry, Message, MessageType};
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Duration, Instant, timeout};

use super::cluster::{Cluster, Settings};
use super::held_disk::HeldDisk;
use super::{append_many, knock};
use crate::Role;
use crate::machine::Refusal;
use crate::wire::FrameBuffer;

/// Proposes once, to a member that may not lead, and waits for the outcome.
async fn load(cluster: &Cluster<HeldDisk>, leader: u64, value: &mut u64) {
    let (proposal, answer) = super::app::Append::new(*value, 100);
    *value += 1;
    match cluster.handle(leader).propose(proposal) {
        // The outcome does not matter here.
        Ok(()) => drop(answer.await),
        Err((_, Refusal::NotLeader { .. } | Refusal::Overloaded)) => tokio::task::yield_now().await,
        Err((_, refusal)) => panic!("refused: {refusal}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_a_slow_disk_transfers_leadership_and_is_not_picked_again() {
    // Use a long election timeout, so that a leadership transfer has enough time. A busy follower counts as fast while
    // it needs less than a quarter of the leader's 1.5 s.
    let settings =
        Settings { election_timeout_ms: 20_000, slow_sync_ms: 100, ..Settings::default() };
    let mut cluster = Cluster::prepare_on(settings, |_| HeldDisk::default()).await;
    cluster.start_all().await;
    let slow = cluster.leader().await;
    assert_eq!(append_many(&cluster, slow, 0, 100, 100).await.len(), 100);
    cluster.disk(slow).delay(1_500);
    let (began, mut value) = (Instant::now(), 100);
    while cluster.handle(slow).status().borrow().serving {
        assert!(began.elapsed() < Duration::from_secs(60), "it goes on leading");
        load(&cluster, slow, &mut value).await;
    }
    println!("leadership given away after {:?}", began.elapsed());
    let next = cluster.leader_except(slow).await;
    let reluctant = |status: &super::super::ReplicaStatus| {
        status.peers.iter().any(|peer| peer.id == slow && !peer.may_lead)
    };
    cluster.wait_status(next, "to hear that it would rather not lead", reluctant).await;
    // When the new leader picks a successor, it skips the member with the slow disk.
    let third = (1..=3).find(|&id| id != slow && id != next).unwrap();
    assert_eq!(cluster.handle(next).transfer_leader(None).await, Ok(third));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_does_not_move_when_all_disks_are_slow() {
    let settings = Settings { slow_sync_ms: 100, ..Settings::default() };
    let mut cluster = Cluster::prepare_on(settings, |_| HeldDisk::default()).await;
    cluster.start_all().await;
    let leader = cluster.leader().await;
    assert_eq!(append_many(&cluster, leader, 0, 100, 100).await.len(), 100);
    let term = cluster.handle(leader).status().borrow().term;
    (1..=3).for_each(|id| cluster.disk(id).delay(200));
    let (began, mut value) = (Instant::now(), 100);
    while began.elapsed() < Duration::from_secs(4) {
        load(&cluster, leader, &mut value).await;
    }
    let status = cluster.handle(leader).status().borrow().clone();
    assert!(status.serving && status.term == term, "{status:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_shutdown_waits_until_a_slow_successor_is_elected() {
    let settings = Settings { election_timeout_ms: 20_000, ..Settings::default() };
    let mut cluster = Cluster::prepare_on(settings, |_| HeldDisk::default()).await;
    cluster.start_all().await;
    let leader = cluster.leader().await;
    assert_eq!(append_many(&cluster, leader, 0, 100, 100).await.len(), 100);
    cluster.converge(leader).await;
    let others: Vec<u64> = (1..=3).filter(|&id| id != leader).collect();
    // The new leader has to store its vote first, and needs the old leader's vote: the third member's comes later.
    others.iter().for_each(|&id| cluster.disk(id).delay(3_000));
    cluster.stop(leader).await;
    let leads = others.iter().map(|&id| {
        let mut status = cluster.handle(id).status();
        Box::pin(async move { status.wait_for(|status| status.role == Role::Leader).await.is_ok() })
    });
    let leads = timeout(Duration::from_secs(1), futures_util::future::select_all(leads)).await;
    assert!(leads.is_ok_and(|(leads, ..)| leads), "it went before anybody led");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deposed_leader_stops_serving_while_its_disk_stalls() {
    // Longer than the test waits, so only the successor's message can end the leadership.
    const STALL_MS: u64 = 600_000;
    let settings = Settings { election_timeout_ms: STALL_MS, ..Settings::default() };
    let mut cluster = Cluster::running_on(settings, |_| HeldDisk::default()).await;
    let first = cluster.leader().await;
    cluster.converge(first).await;
    if first != 1 {
        assert_eq!(cluster.handle(first).transfer_leader(Some(1)).await, Ok(1));
    }
    cluster.wait_status(1, "it to serve", |status| status.serving).await;
    cluster.append(1, 0, 10).await.unwrap();
    let (committed, term) = (cluster.converge(1).await, cluster.handle(1).status().borrow().term.0);
    let history = cluster.handle(2).lineage().report_to(1);
    cluster.kill(2).await;
    cluster.kill(3).await;
    let _unanswered = cluster.propose(1, 1, 10).await;
    let is_alone = |status: &super::super::ReplicaStatus| {
        status.last_index > committed && status.peers.iter().all(|peer| !peer.connected)
    };
    cluster.wait_status(1, "an entry that only it has", is_alone).await;

    // The successor's first entry overwrites the old leader's uncommitted one, so the new term must be durable first.
    cluster.disk(1).delay(STALL_MS);
    let (from, to, index) = (2, 1, committed.0);
    let mut append =
        Message { from, to, index, term: term + 1, log_term: term, ..Message::default() };
    append.set_msg_type(MessageType::MsgAppend);
    append.set_entries(vec![Entry { index: index + 1, term: term + 1, ..Entry::default() }].into());
    let mut frames = FrameBuffer::default();
    frames.put_message(append);
    // The leader may not have seen the end of the killed member's own connection yet. A real peer retries too.
    let began = Instant::now();
    let mut successor = loop {
        match knock(&cluster, |hello| hello.history = Some(history.clone())).await {
            Err(reason)
                if reason.contains("another process")
                    && began.elapsed() < Duration::from_secs(10) => {}
            connected => break connected.unwrap(),
        }
    };
    successor.write_all(&frames.take_chunks().concat()).await.unwrap();
    cluster.wait_status(1, "it to step down", |it| !it.serving && it.leader == Some(2)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_resigns_only_if_the_others_are_a_majority() {
    for is_whole in [true, false] {
        let settings = Settings { election_timeout_ms: 600_000, ..Settings::default() };
        let mut cluster = Cluster::running_on(settings, |_| HeldDisk::default()).await;
        let leader = cluster.leader().await;
        cluster.converge(leader).await;
        if !is_whole {
            cluster.kill(leader % 3 + 1).await;
        }
        cluster
            .wait_status(leader, "its connections", |it| {
                it.peers.iter().all(|peer| peer.connected) == is_whole
            })
            .await;
        cluster.handle(leader).resign().await;
        assert_eq!(cluster.handle(leader).confirm_lead().await.is_err(), is_whole);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_election_ends_although_a_vote_takes_longer_to_store_than_its_timeout() {
    for slow_survivors in [1, 2] {
        let settings = Settings { election_timeout_ms: 300, ..Settings::default() };
        let mut cluster = Cluster::running_on(settings, |_| HeldDisk::default()).await;
        let first = cluster.leader().await;
        cluster.converge(first).await;
        let survivors = (1..=3).filter(|id| *id != first);
        survivors.take(slow_survivors).for_each(|id| cluster.disk(id).delay(900));
        cluster.kill(first).await;
        cluster.leader_except(first).await;
    }
}
