//! Exactly-once outputs, per-topic retention, static topics and stream jobs.

mod database;
mod dedup_keys;
mod kept_topics;
mod moved_queues;
mod outputs;
mod stages;
mod static_topics;
mod streams;

use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::poll;
use crate::support::wire::{Answer, Wire};

const LIMIT: Duration = Duration::from_secs(300);

/// Runs `raftmq admin` with the words of a line, for the whole cluster.
fn order(cluster: &Cluster, line: &str) -> String {
    cluster.admin(&Vec::from_iter(line.split(' ').chain(["-c", "RaftCluster"])))
}

/// A cluster at the newest feature level.
fn start(settings: &str) -> Cluster {
    let cluster = Cluster::start_with(settings);
    poll::until("the group has the newest feature level", LIMIT, || {
        cluster.ask_admin(&["raiseFeatureLevel", "-c", "RaftCluster"]).success().then_some(())
    });
    cluster
}

fn leader(cluster: &Cluster) -> Wire {
    cluster.connect(cluster.await_leader(None).0)
}

/// Kills the leader, and starts it again when another member leads.
fn fail_over(cluster: &mut Cluster) {
    let leader = cluster.await_leader(None).0;
    cluster.kill(leader);
    cluster.await_leader(Some(leader));
    cluster.restart(leader);
}

fn send(wire: &mut Wire, topic: &str, properties: &[(&str, &str)], body: &str) -> Answer {
    wire.request_send_with(topic, 0, properties, body.as_bytes()).unwrap();
    wire.receive().unwrap()
}

/// The bodies that a topic has now, queue after queue.
fn bodies(wire: &mut Wire, topic: &str, queues: i32) -> Vec<String> {
    let of_queue = |queue| {
        let first = wire.min_offset(topic, queue).unwrap();
        wire.pull_all(topic, queue, first).unwrap()
    };
    (0..queues).flat_map(of_queue).map(|record| String::from_utf8(record.body).unwrap()).collect()
}

fn await_no_lag(cluster: &Cluster, group: &str, topic: &str) {
    poll::until(&format!("{group} has consumed all"), LIMIT, || {
        let printed = cluster.ask_admin(&["consumerProgress", "-g", group]).printed;
        (printed.contains(topic) && printed.contains("Diff Total: 0\n")).then_some(())
    });
}

fn position_of(sent: &Answer) -> u64 {
    u64::from_str_radix(&sent.ext["msgId"][16..], 16).unwrap()
}
