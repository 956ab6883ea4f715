//! Kills leaders under load, and checks that the group keeps every acknowledged message.

use std::time::Duration;

use super::cluster::Cluster;
use super::load::{Acknowledged, Load};
use super::poll;

const TOPIC: &str = "Failover";
const QUEUES: i32 = 4;
const LIMIT: Duration = Duration::from_secs(60);

/// Returns how long each of `kills` failovers took.
pub fn kill_leaders(cluster: &mut Cluster, kills: usize) -> Vec<Duration> {
    cluster.connect(cluster.await_leader(None).0).create_topic(TOPIC, QUEUES).unwrap();
    let mut all = Acknowledged::default();
    (0..kills).map(|round| kill_leader(cluster, round, &mut all)).collect()
}

/// Kills the leader under load and returns the time until the next one was registered.
fn kill_leader(cluster: &mut Cluster, round: usize, all: &mut Acknowledged) -> Duration {
    let (old, _) = cluster.await_leader(None);
    let load = Load::start(cluster.address(old), TOPIC, QUEUES, 2 * round);
    poll::until("sends acknowledged", LIMIT, || (load.acknowledged() >= 2_000).then_some(()));
    cluster.kill(old);
    let (new, waited) = cluster.await_leader(Some(old));
    load.finish(all);
    let term = cluster.term_of(new);

    let load = Load::start(cluster.address(new), TOPIC, QUEUES, 2 * round + 1);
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
