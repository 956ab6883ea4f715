//! A new group reaches the highest feature level however its first minutes go.

use raftmq_protocol::code::response;
use tokio::time::timeout;

use super::ask::{Ask, send_command};
use super::cluster::{Cluster, LIMIT};

#[tokio::test]
async fn sends_and_restarts_before_the_last_member_arrives_do_not_keep_the_level_down() {
    let (mut cluster, ask) = (Cluster::start_some(2, 3).await, Ask::new());
    let leader = cluster.leader().await;
    ask.send_in_the_end(&cluster.node(leader).address, "Orders", "early").await;
    for member in 0..2 {
        cluster.stop(member).await;
        cluster.restart(member).await;
    }
    cluster.leader().await;
    cluster.restart(2).await;
    let timer = send_command("Orders", 0, "timer", "TIMER_DELAY_SEC\u{1}60\u{2}");
    let address = &cluster.node(0).address;
    let taken =
        async { while ask.request(address, timer.clone()).await.code != response::SUCCESS {} };
    timeout(LIMIT, taken).await.expect("timers are taken");
}
