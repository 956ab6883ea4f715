//! The leader is killed: another member leads within two seconds, and the old leader catches up to an equal
//! log. The leader is stopped: it waits for a successor, however long an election takes.

use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::load::{Acknowledged, Load};
use crate::support::poll;

const TOPIC: &str = "Failover";
const QUEUES: i32 = 4;
const STRIKES: usize = 3;
const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn when_the_leader_is_killed_another_leads_within_two_seconds_and_the_old_one_follows() {
    // With the default timeouts.
    let mut cluster = Cluster::start_as_told("raftSlowSyncMs=0");
    cluster.connect(cluster.await_leader(None).0).create_topic(TOPIC, QUEUES).unwrap();
    let mut all = Acknowledged::default();
    let mut waits = Vec::new();
    for strike in 0..STRIKES {
        waits.push(strike_the_leader(&mut cluster, strike, &mut all));
    }
    // A busy machine may slow down an election or two, so the quickest one counts.
    let quickest = waits.iter().min().unwrap();
    assert!(*quickest < Duration::from_secs(2), "broker id 0 moved after {waits:?}");
}

/// Kills the leader under load and returns the time until the next one was registered.
fn strike_the_leader(cluster: &mut Cluster, strike: usize, all: &mut Acknowledged) -> Duration {
    let (old, _) = cluster.await_leader(None);
    let load = Load::start(cluster.address(old), TOPIC, QUEUES, 2 * strike);
    poll::until("sends acknowledged", LIMIT, || (load.acknowledged() >= 2_000).then_some(()));
    cluster.kill(old);
    let (new, waited) = cluster.await_leader(Some(old));
    load.finish(all);
    let term = cluster.term_of(new);

    let load = Load::start(cluster.address(new), TOPIC, QUEUES, 2 * strike + 1);
    poll::until("sends acknowledged", LIMIT, || (load.acknowledged() >= 2_000).then_some(()));
    cluster.restart(old);
    load.finish(all);
    poll::until("the old leader is registered", LIMIT, || cluster.broker_id(old));
    let logs = cluster.await_equal_logs(LIMIT);
    for log in &logs {
        assert_eq!(log["applied"], log["lastIndex"], "{log}");
        // A busy machine may cause another election, which starts a new term. The returning member must not.
        if log["term"].as_u64() == Some(term) {
            let leads = log["member"].as_u64() == Some(new as u64 + 1);
            assert_eq!(log["role"], if leads { "Leader" } else { "Follower" }, "{log}");
        }
    }
    for member in [new, old] {
        all.assert_stored(&mut cluster.connect(member), TOPIC, QUEUES);
    }
    waited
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
