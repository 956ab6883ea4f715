//! A leader that is heard only in bursts, as one that is starved of processor time is.

use tokio::time::{Duration, sleep};

use super::append_many;
use super::cluster::{Cluster, Settings};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followers_replace_a_leader_whose_bursts_keep_their_election_timeouts_from_ending() {
    let settings = Settings::with_short_election_timeout();
    let silence = Duration::from_millis(settings.election_timeout_ms * 3 / 4);
    let cluster = Cluster::start(settings).await;
    let leader = cluster.leader().await;
    let from_leader = || cluster.links.iter().filter(|(ends, _)| ends.0 == leader);
    let bursts = async {
        loop {
            from_leader().for_each(|(_, link)| link.hold(true));
            sleep(silence).await;
            from_leader().for_each(|(_, link)| link.hold(false));
            sleep(silence / 20).await;
        }
    };
    let successor = tokio::select! {
        successor = cluster.leader_except(leader) => successor,
        never = bursts => never,
    };
    assert_eq!(append_many(&cluster, successor, 0, 10, 100).await.len(), 10);
}
