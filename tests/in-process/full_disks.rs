//! Members whose disks are full while others have room.

mod waiting;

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
async fn a_preferred_leader_with_a_full_disk_does_not_stop_the_group() {
    let machines = [95, 50, 50].map(|used_percent| Machine { used_percent, ..Machine::default() });
    let cluster = Cluster::start_on_each(machines.to_vec(), "", "preferredLeaderId=n0\n").await;
    let ask = Ask::new();
    make_leader(&cluster, &ask).await;
    let mut status = cluster.node(0).status.clone();
    let steps_down = async { status.wait_for(|status| !status.serving).await.is_ok() };
    assert_eq!(timeout(LIMIT, steps_down).await, Ok(true));
    ask.send_in_the_end(&cluster.node(1).address, "Orders", "stored").await;
}

#[tokio::test]
async fn nearly_full_follower_disks_trigger_deletion_of_the_oldest_segment() {
    // At 86 % disk usage, full segments are deleted immediately, regardless of age.
    let machines = [50, 86, 86].map(|used_percent| Machine { used_percent, ..Machine::default() });
    let lines = "mappedFileSizeCommitLog=1048576\ncleanResourceInterval=100\n";
    let cluster = Cluster::start_on_each(machines.to_vec(), "", lines).await;
    let ask = Ask::new();
    make_leader(&cluster, &ask).await;
    let at = cluster.node(0).address.as_str();
    let filler = "-".repeat(100_000);
    ask.send_in_the_end(at, "Orders", "first").await;
    let gone = async {
        while ask.pull(at, "Orders", 0, 0).await.code == 0 {
            ask.send_in_the_end(at, "Filler", &filler).await;
            tokio::task::yield_now().await;
        }
    };
    timeout(LIMIT, gone).await.expect("the oldest segment is given up");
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
