//! Settings that belong to the group: one member's file does not decide, and an operator's change lasts.

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::{request, response};
use tokio::time::timeout;

use super::ask::Ask;
use super::cluster::{Cluster, LIMIT};

async fn until_all_show(cluster: &Cluster, line: &str) {
    let ask = Ask::new();
    for member in 0..3 {
        let shows = async || {
            let answer =
                ask.fields(&cluster.node(member).address, request::GET_BROKER_CONFIG, &[]).await;
            String::from_utf8_lossy(&answer.body).lines().any(|it| it == line)
        };
        timeout(LIMIT, async { while !shows().await {} }).await.expect(line);
    }
}

#[tokio::test]
async fn a_change_reaches_all_members_and_lasts_until_all_files_change() {
    let mut cluster = Cluster::start_with(3, "", "fileReservedTime=500").await;
    cluster.restart_with(0, "fileReservedTime=1\n").await;
    until_all_show(&cluster, "fileReservedTime=500").await;

    // Member 0 has shown the group's value, so it knows the feature level.
    cluster.leader().await;
    let change =
        RemotingCommand::request(request::UPDATE_BROKER_CONFIG).with_body("fileReservedTime=300");
    assert_eq!(Ask::new().request(&cluster.node(0).address, change).await.code, response::SUCCESS);
    cluster.restart_with(1, "fileReservedTime=1\n").await;
    until_all_show(&cluster, "fileReservedTime=300").await;

    cluster.restart_with(2, "fileReservedTime=1\n").await;
    until_all_show(&cluster, "fileReservedTime=1").await;
}

#[tokio::test]
async fn a_leader_without_the_groups_archive_hands_over_although_it_is_preferred() {
    let archive = tempfile::tempdir().unwrap();
    let lines =
        format!("preferredLeaderId=n0;n1\ntieredStoreFilePath={}", archive.path().display());
    let mut cluster = Cluster::start_with(3, "", &lines).await;
    cluster.restart_with(0, "tieredStoreFilePath=\n").await;
    let until_leads = async |member: usize| {
        let mut status = cluster.node(member).status.clone();
        timeout(LIMIT, status.wait_for(|status| status.serving)).await.unwrap().unwrap();
    };
    until_leads(1).await;
    let moved = Ask::new()
        .fields(&cluster.node(1).address, request::TRANSFER_LEADER, &[("target", "1")])
        .await;
    assert_eq!(moved.code, response::SUCCESS, "{moved:?}");
    until_leads(0).await;
    until_leads(1).await;
}
