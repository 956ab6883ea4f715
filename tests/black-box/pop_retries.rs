//! Popped messages that are not acknowledged: who gets them again, and how they show in a group's progress.

use std::time::Duration;

use serde_json::json;

use crate::support::cluster::Cluster;
use crate::support::poll;
use crate::support::pop::{PopGroup, Popped};
use crate::support::wire::{SUCCESS, Wire};

const LIMIT: Duration = Duration::from_secs(60);
const DELETE_TOPIC: i32 = 215;
const GET_TOPIC: i32 = 351;
const SHARED: &str = "%RETRY%pay_eu_Orders";

fn group(group: &'static str, topic: &'static str, invisible_ms: i64) -> PopGroup<'static> {
    PopGroup { group, topic, invisible_ms, poll_ms: 0, attempt_id: None }
}

fn send(wire: &mut Wire, topic: &str, body: &str) {
    wire.request_send(topic, 0, body.as_bytes()).unwrap();
    wire.receive().unwrap().succeeded().unwrap();
}

fn bodies(popped: Vec<Popped>) -> Vec<String> {
    popped.into_iter().map(|message| message.body).collect()
}

fn await_copies(wire: &mut Wire, topic: &str, count: i64) {
    poll::until("the messages wait for their next attempt", LIMIT, || {
        wire.max_offset(topic, 0).is_ok_and(|end| end == count).then_some(())
    });
}

/// Makes both groups pop one message of their topic without acking it.
fn fail_both(wire: &mut Wire) {
    for (name, topic) in [("pay_eu", "Orders"), ("pay", "eu_Orders")] {
        wire.create_topic(topic, 1).unwrap();
        send(wire, topic, name);
        assert_eq!(bodies(group(name, topic, 200).pop(wire, 5)), [name]);
    }
    await_copies(wire, SHARED, 2);
}

#[test]
fn groups_with_colliding_retry_topic_names_get_only_their_own_messages() {
    let cluster = Cluster::start();
    let mut wire = cluster.connect(cluster.await_leader(None).0);
    fail_both(&mut wire);
    assert_eq!(bodies(group("pay", "eu_Orders", 60_000).pop(&mut wire, 5)), ["pay"]);
    assert_eq!(bodies(group("pay_eu", "Orders", 60_000).pop(&mut wire, 5)), ["pay_eu"]);
    assert_eq!(group("pay_eu_Orders", SHARED, 60_000).pop(&mut wire, 5), []);
}

#[test]
fn deleting_a_topic_drops_only_its_retries_from_a_shared_retry_topic() {
    let cluster = Cluster::start();
    let mut wire = cluster.connect(cluster.await_leader(None).0);
    fail_both(&mut wire);
    wire.call(DELETE_TOPIC, json!({"topic": "Orders"}), b"").unwrap().succeeded().unwrap();
    wire.create_topic("Orders", 1).unwrap();
    assert_eq!(group("pay_eu", "Orders", 60_000).pop(&mut wire, 5), []);
    assert_eq!(bodies(group("pay", "eu_Orders", 60_000).pop(&mut wire, 5)), ["pay"]);
}

#[test]
fn a_deletion_that_is_repeated_at_a_new_leader_drops_the_retry_that_was_being_written() {
    // The leader must outlast the pause of its followers.
    let mut cluster = Cluster::start_with("raftElectionTimeoutMs=30000");
    let (old, _) = cluster.await_leader(None);
    let (mut wire, followers) = (cluster.connect(old), [(old + 1) % 3, (old + 2) % 3]);
    wire.create_topic("Work", 1).unwrap();
    send(&mut wire, "Work", "old");
    assert_eq!(bodies(group("workers", "Work", 2_000).pop(&mut wire, 5)), ["old"]);
    followers.iter().for_each(|it| cluster.process_mut(*it).pause());
    poll::until("the retry is proposed", LIMIT, || {
        let status = cluster.raft_status_of(old);
        // On a very slow machine it is committed before the pause.
        let is_stored = wire.call(GET_TOPIC, json!({"topic": "%RETRY%workers_Work"}), b"");
        (status["lastIndex"] != status["commit"] || is_stored.unwrap().code == SUCCESS)
            .then_some(())
    });
    wire.request(DELETE_TOPIC, json!({"topic": "Work"}), b"").unwrap();
    assert_eq!(cluster.raft_status_of(old)["role"], "Leader");
    // The followers read what it has proposed when they resume.
    cluster.process_mut(old).kill();
    followers.iter().for_each(|it| cluster.process_mut(*it).resume());

    let mut wire = cluster.connect(cluster.await_leader(Some(old)).0);
    wire.call(DELETE_TOPIC, json!({"topic": "Work"}), b"").unwrap().succeeded().unwrap();
    wire.create_topic("Work", 1).unwrap();
    assert_eq!(group("workers", "Work", 60_000).pop(&mut wire, 5), []);
}

#[test]
fn a_message_is_backlog_until_it_is_acknowledged() {
    let cluster = Cluster::start();
    let mut wire = cluster.connect(cluster.await_leader(None).0);
    let (dead, alive) = (group("workers", "Work", 200), group("workers", "Work", 60_000));
    let figures = |wire: &mut Wire| (alive.backlog(wire), alive.in_flight(wire));
    wire.create_topic("Work", 1).unwrap();
    (0..3).for_each(|_| send(&mut wire, "Work", "job"));
    assert_eq!(dead.pop(&mut wire, 5).len(), 3);
    await_copies(&mut wire, "%RETRY%workers_Work", 3);
    assert_eq!(figures(&mut wire), (3, 0));
    let again = alive.pop(&mut wire, 2);
    assert_eq!(figures(&mut wire), (3, 2));
    assert_eq!(alive.ack(&mut wire, &again[1]).unwrap(), 0);
    assert_eq!(figures(&mut wire), (2, 1));
}
