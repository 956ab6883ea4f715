//! Members whose disks are full while others have room.

mod waiting;

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::request;
use tokio::time::timeout;

use super::ask::Ask;
use super::cluster::{Cluster, LIMIT};
use super::machine::Machine;

/// Transfers leadership to n0.
async fn make_leader(cluster: &Cluster, ask: &Ask) {
    let leads = async {
        while !cluster.node(0).status.borrow().serving {
            let at = &cluster.node(cluster.leader().await).address;
            // Refused while another transfer is under way.
            ask.fields(at, request::TRANSFER_LEADER, &[("target", "1")]).await;
        }
    };
    timeout(LIMIT, leads).await.expect("n0 leads");
}

#[tokio::test]
async fn a_leader_that_alone_is_full_deletes_nothing_hands_over_and_is_not_handed_the_lead() {
    let lines =
        "preferredLeaderId=n0\nmappedFileSizeCommitLog=1048576\ncleanResourceInterval=100\n";
    let (mut cluster, ask) = (Cluster::start_with(3, "", lines).await, Ask::new());
    make_leader(&cluster, &ask).await;
    ask.send_in_the_end(&cluster.node(0).address, "Orders", "first").await;
    for _ in 0..25 {
        ask.send_in_the_end(&cluster.node(0).address, "Filler", &"-".repeat(100_000)).await;
    }
    cluster.set_disk_use(0, 95);
    let mut status = cluster.node(0).status.clone();
    let steps_down = async { status.wait_for(|status| !status.serving).await.is_ok() };
    assert_eq!(timeout(LIMIT, steps_down).await, Ok(true));
    let at = &cluster.node(cluster.leader().await).address;
    ask.send_in_the_end(at, "Orders", "second").await;
    assert_eq!(ask.bodies(at, "Orders").await, ["first", "second"]);
    let refused = ask.fields(at, request::TRANSFER_LEADER, &[("target", "1")]).await;
    assert!(refused.remark.unwrap().contains("the disk of n0 is full"));
}

#[tokio::test]
async fn nearly_full_follower_disks_cause_an_early_removal_that_names_the_groups_behind() {
    // At 86 % disk usage, full segments are deleted immediately, regardless of age.
    let machines = [50, 86, 86].map(|used_percent| Machine { used_percent, ..Machine::default() });
    let lines = "mappedFileSizeCommitLog=1048576\ncleanResourceInterval=100\n";
    let cluster = Cluster::start_on_each(machines.to_vec(), "", lines).await;
    let ask = Ask::new();
    make_leader(&cluster, &ask).await;
    let at = cluster.node(0).address.as_str();
    let filler = "-".repeat(100_000);
    ask.send_in_the_end(at, "Orders", "first").await;
    for (group, offset) in [("behind", "0"), ("done", "1")] {
        let commit = [
            ("consumerGroup", group),
            ("topic", "Orders"),
            ("queueId", "0"),
            ("commitOffset", offset),
        ];
        let create = RemotingCommand::request(request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP)
            .with_body(format!(r#"{{"groupName":"{group}"}}"#));
        assert_eq!(ask.request(at, create).await.code, 0);
        assert_eq!(ask.fields(at, request::UPDATE_CONSUMER_OFFSET, &commit).await.code, 0);
    }
    let gone = async {
        while ask.pull(at, "Orders", 0, 0).await.code == 0 {
            ask.send_in_the_end(at, "Filler", &filler).await;
            tokio::task::yield_now().await;
        }
    };
    timeout(LIMIT, gone).await.expect("the oldest segment is given up");
    let audit = ask.fields(at, request::GET_AUDIT_LOG, &[]).await;
    assert!(String::from_utf8_lossy(&audit.body).contains("unreadBy=behind\""), "{audit:?}");
}

#[tokio::test]
async fn without_forced_cleaning_a_full_disk_deletes_no_messages() {
    let machine = Machine { used_percent: 86, ..Machine::default() };
    let lines = "mappedFileSizeCommitLog=1048576\ncleanResourceInterval=100\n";
    let forcing = Cluster::start_on(machine, 1, "", lines).await;
    let keeping =
        Cluster::start_on(machine, 1, "", &format!("{lines}cleanFileForciblyEnable=false")).await;
    let (ask, filler) = (Ask::new(), "-".repeat(100_000));
    let [keeping_at, forcing_at] = [&keeping, &forcing].map(|cluster| &*cluster.node(0).address);
    // The broker with forced cleaning is the control: its three deletions show that the other had time to delete.
    for topic in ["First", "Second", "Third"] {
        ask.send_in_the_end(keeping_at, topic, "kept").await;
        ask.send_in_the_end(forcing_at, topic, "deleted").await;
        let gone = async {
            while ask.pull(forcing_at, topic, 0, 0).await.code == 0 {
                ask.send_in_the_end(keeping_at, "Filler", &filler).await;
                ask.send_in_the_end(forcing_at, "Filler", &filler).await;
            }
        };
        timeout(LIMIT, gone).await.expect("the oldest segment is given up");
    }
    assert_eq!(ask.bodies(keeping_at, "First").await, ["kept"]);
}
