//! Messages with a delivery time while leaders are killed: each comes once, and none before its time.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::poll;
use crate::support::wire::{Record, SUCCESS, Wire};
use raftmq_base::clock::now_ms;
use serde_json::json;

const TOPIC: &str = "Reminders";
const QUEUES: i32 = 2;
const SEND_MESSAGE_V2: i32 = 310;
const STRIKES: i64 = 3;
const SENT_EACH: i64 = 400;
/// Maximum timer delay, chosen so that some timers fall due while there is no leader.
const AHEAD_MAX_MS: i64 = 6_000;
const LIMIT: Duration = Duration::from_secs(90);

/// Sends a message that is due at a time. The body says when.
fn send(wire: &mut Wire, number: i64, due_ms: i64) -> i32 {
    let (queue, body) = (number % i64::from(QUEUES), format!("{number} {due_ms}"));
    let ext = json!({
        "a": "timers", "b": TOPIC, "c": "TBW102", "d": "4", "e": queue.to_string(), "f": "0",
        "g": "1700000000000", "h": "0", "i": format!("TIMER_DELIVER_MS\u{1}{due_ms}\u{2}"), "j": "0",
        "k": "false",
    });
    let answer = wire.call(SEND_MESSAGE_V2, ext, body.as_bytes()).unwrap();
    assert!(answer.code == SUCCESS || answer.remark.contains("feature level"), "{answer:?}");
    answer.code
}

fn stored(cluster: &Cluster, member: usize) -> Vec<Record> {
    let mut wire = cluster.connect(member);
    (0..QUEUES).flat_map(|queue| wire.pull_all(TOPIC, queue, 0).unwrap()).collect()
}

#[test]
fn each_timer_message_is_delivered_once_and_not_early_across_failovers() {
    let mut cluster = Cluster::start();
    let (mut leader, _) = cluster.await_leader(None);
    cluster.connect(leader).create_topic(TOPIC, QUEUES).unwrap();
    // A new group accepts timers once all its members are up.
    poll::until("timers are taken", LIMIT, || {
        (send(&mut cluster.connect(leader), 0, now_ms() + 1) == SUCCESS).then_some(())
    });
    let mut number = 0;
    for _ in 0..STRIKES {
        let mut wire = cluster.connect(leader);
        for n in 0..SENT_EACH {
            number += 1;
            // Scatter the delays, so that due times are out of order.
            let ahead_ms = 1 + n * 7_919 % AHEAD_MAX_MS;
            assert_eq!(send(&mut wire, number, now_ms() + ahead_ms), SUCCESS);
        }
        cluster.kill(leader);
        let killed = leader;
        (leader, _) = cluster.await_leader(Some(killed));
        cluster.restart(killed);
    }
    let all = number as usize + 1;
    poll::until("all are delivered", LIMIT, || {
        (stored(&cluster, leader).len() >= all).then_some(())
    });
    let mut delivered: BTreeMap<i64, usize> = BTreeMap::new();
    for record in stored(&cluster, leader) {
        let body = String::from_utf8(record.body).unwrap();
        let (number, due_ms) = body.split_once(' ').unwrap();
        let due_ms: i64 = due_ms.parse().unwrap();
        assert!(record.store_timestamp_ms >= due_ms, "{body} at {}", record.store_timestamp_ms);
        *delivered.entry(number.parse().unwrap()).or_default() += 1;
    }
    let once: BTreeMap<i64, usize> = (0..=number).map(|number| (number, 1)).collect();
    assert_eq!(delivered, once);
    cluster.await_equal_logs(LIMIT);
}
