//! Tests of members that support different feature levels.

use std::sync::Arc;

use super::app::{Shared, State};
use super::cluster::{Cluster, Settings};

fn knowing(level: u32) -> Shared {
    Arc::new(State { level, ..State::default() }.into())
}

/// Waits until member `id` has learned that `peer` supports this feature level.
async fn hears(cluster: &Cluster, id: u64, peer: u64, level: u32) {
    let what = format!("member {id} to hear that {peer} knows level {level}");
    cluster
        .wait_status(id, &what, |status| {
            status.peers.iter().any(|p| p.id == peer && p.connected && p.level == level)
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_learn_peer_feature_levels_across_upgrade_and_downgrade() {
    let mut cluster = Cluster::prepare(Settings::default()).await;
    // The first member sends no level, like a program older than feature levels.
    for (id, level) in [(1, 0), (2, 1), (3, 2)] {
        cluster.start_with(id, knowing(level)).await;
    }
    cluster.leader().await;
    for (id, peer, level) in [(1, 2, 1), (1, 3, 2), (2, 1, 0), (2, 3, 2), (3, 1, 0), (3, 2, 1)] {
        hears(&cluster, id, peer, level).await;
    }
    // An upgrade, and a downgrade.
    for level in [2, 0] {
        let state = cluster.kill(1).await;
        state.lock().level = level;
        cluster.start_with(1, state).await;
        hears(&cluster, 2, 1, level).await;
        hears(&cluster, 3, 1, level).await;
    }
    let leader = cluster.leader().await;
    assert!(cluster.append(leader, 7, 10).await.is_ok());
}
