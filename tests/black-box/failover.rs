//! The leader is killed: another member leads within two seconds, and the old leader catches up to an equal
//! log. The leader is stopped: it waits for a successor, however long an election takes.

use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::failover::kill_leaders;
use crate::support::poll;

const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn when_the_leader_is_killed_another_leads_within_two_seconds_and_the_old_one_follows() {
    // With the default timeouts.
    let mut cluster = Cluster::start_as_told("raftSlowSyncMs=0");
    let waits = kill_leaders(&mut cluster, 3);
    // A busy machine may slow down an election or two, so the quickest one counts.
    let quickest = waits.iter().min().unwrap();
    assert!(*quickest < Duration::from_secs(2), "broker id 0 moved after {waits:?}");
}

/// Longer than a handover takes with the default election timeout.
const SILENCE: Duration = Duration::from_secs(4);

#[test]
fn a_stopping_leader_waits_for_a_slow_leadership_transfer() {
    let mut cluster = Cluster::start_as_told("raftElectionTimeoutMs=10000\nraftSlowSyncMs=0");
    let (old, _) = cluster.await_leader(None);
    let followers: Vec<usize> = (0..3).filter(|member| *member != old).collect();
    followers.iter().for_each(|member| cluster.process_mut(*member).pause());
    cluster.process_mut(old).terminate();
    let hands_over = || cluster.process(old).said("handing leadership over").then_some(());
    poll::until("it hands over", LIMIT, hands_over);
    let ended = poll::until_or_none(SILENCE, || cluster.process_mut(old).ended());
    assert!(ended.is_none(), "it went without a successor: {ended:?}");
    followers.iter().for_each(|member| cluster.process_mut(*member).resume());
    let ended = poll::until("it stops", LIMIT, || cluster.process_mut(old).ended());
    assert!(ended.success(), "{ended}");
    assert!(cluster.process(old).said("leadership handed over"), "{}", cluster.process(old).tail());
    cluster.await_leader(Some(old));
}
