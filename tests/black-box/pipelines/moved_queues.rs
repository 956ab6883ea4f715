//! A logical queue that has moved is still one queue.

use raftmq_protocol::code::{request, response};
use serde_json::{Value, json};

use super::*;
use crate::support::fleet::Fleet;

/// The logical offset at which the queue goes on in the second group.
const MOVED_AT: i64 = 1_000;

/// The groups `a` and `b`, each with a connection.
fn two_groups() -> (Fleet, [Wire; 2]) {
    let fleet = Fleet::bootstrap(&["a", "b"], 1);
    let wires = ["a", "b"].map(|group| {
        let address = fleet.address(group, 0);
        poll::until("the group has the newest feature level", LIMIT, || {
            fleet.admin(&format!("raiseFeatureLevel -b {address}")).success().then_some(())
        });
        fleet.order(&format!("updateSubGroup -g reader -b {address}"));
        Wire::connect(address).unwrap()
    });
    (fleet, wires)
}

/// Gives a group the mapping of a queue that began in `a`, and may have moved to `b`.
fn map(
    wire: &mut Wire,
    group: &str,
    topic: &str,
    moved_at: Option<i64>,
    attributes: &str,
) -> Answer {
    let mut items = vec![json!({"bname": "a"})];
    items.extend(moved_at.map(|offset| json!({"bname": "b", "gen": 1, "logicOffset": offset})));
    let header = json!({
        "topic": topic, "readQueueNums": "1", "writeQueueNums": "1", "perm": "6", "attributes": attributes,
    });
    let mapping = json!({
        "bname": group, "epoch": items.len(), "scope": "__global__", "topic": topic, "totalQueues": 1,
        "hostedQueues": {"0": items},
    });
    wire.call(request::UPDATE_AND_CREATE_STATIC_TOPIC, header, mapping.to_string().as_bytes())
        .unwrap()
}

/// The steps of `mqadmin remappingStaticTopic`.
fn move_queue(a: &mut Wire, b: &mut Wire, topic: &str) {
    for moved_at in [-1, MOVED_AT] {
        map(b, "b", topic, Some(moved_at), "").succeeded().unwrap();
        map(a, "a", topic, Some(moved_at), "").succeeded().unwrap();
    }
}

fn queue() -> Value {
    json!({"consumerGroup": "reader", "topic": "Orders", "queueId": "0"})
}

fn commit(wire: &mut Wire, offset: i64) {
    let mut header = queue();
    header["commitOffset"] = json!(offset.to_string());
    wire.call(request::UPDATE_CONSUMER_OFFSET, header, b"").unwrap().succeeded().unwrap();
}

fn committed(wire: &mut Wire) -> i64 {
    wire.call(request::QUERY_CONSUMER_OFFSET, queue(), b"").unwrap().number("offset")
}

fn reset(wire: &mut Wire, time_ms: i64, force: bool) {
    let header = json!({
        "group": "reader", "topic": "Orders", "timestamp": time_ms.to_string(), "isForce": force.to_string(),
    });
    wire.call(request::INVOKE_BROKER_TO_RESET_OFFSET, header, b"").unwrap().succeeded().unwrap();
}

/// Pulls, and returns the response code and the next offset.
fn pull(wire: &mut Wire, offset: i64) -> (i32, i64) {
    wire.request_pull("Orders", 0, offset, 32).unwrap();
    let answer = wire.receive().unwrap();
    (answer.code, answer.number("nextBeginOffset"))
}

#[test]
fn an_offset_reset_skips_no_backlog_after_a_static_topic_queue_moves_between_brokers() {
    let (_fleet, [ref mut a, ref mut b]) = two_groups();
    map(a, "a", "Orders", None, "").succeeded().unwrap();
    for _ in 0..10 {
        send(a, "Orders", &[], "old").succeeded().unwrap();
    }
    commit(a, 2);
    move_queue(a, b, "Orders");
    send(b, "Orders", &[], "new").succeeded().unwrap();
    reset(b, -1, false);
    assert_eq!(committed(b), 2, "only a forced reset skips messages");
    commit(b, MOVED_AT);
    assert_eq!(committed(b), MOVED_AT);
    assert_eq!(pull(b, MOVED_AT), (response::SUCCESS, MOVED_AT + 1));

    reset(b, 1, true);
    assert_eq!(committed(b), 0);
    assert_eq!(pull(b, MOVED_AT + 1), (response::PULL_OFFSET_MOVED, MOVED_AT));
    // The Java client commits the offset to which the broker redirects it.
    commit(b, MOVED_AT);
    assert_eq!(pull(b, MOVED_AT), (response::PULL_OFFSET_MOVED, 0));
    assert_eq!(pull(b, 0), (response::SUCCESS, 10));
    assert_eq!(pull(b, 10), (response::PULL_RETRY_IMMEDIATELY, MOVED_AT));
    assert_eq!(pull(b, MOVED_AT), (response::SUCCESS, MOVED_AT + 1));
}

#[test]
fn the_lag_of_a_moved_queue_follows_the_logical_offset() {
    let (fleet, [ref mut a, ref mut b]) = two_groups();
    let lag = || {
        let of = |group| {
            fleet.order(&format!("brokerConsumeStats -b {} -o json", fleet.address(group, 0)))
        };
        ["a", "b"].map(|it| {
            serde_json::from_str::<Value>(&of(it)).unwrap()["diffTotal"].as_i64().unwrap()
        })
    };
    let await_lag =
        |wanted| poll::until("the lag is right", LIMIT, || (lag() == wanted).then_some(()));
    map(a, "a", "Orders", None, "").succeeded().unwrap();
    (0..10).for_each(|_| drop(send(a, "Orders", &[], "old").succeeded().unwrap()));
    commit(a, 7);
    move_queue(a, b, "Orders");
    (0..5).for_each(|_| drop(send(b, "Orders", &[], "new").succeeded().unwrap()));
    await_lag([3, 5]);
    assert_eq!(committed(b), 7);

    // A client that knows only physical queues reads both side by side.
    let mut physical = queue();
    (physical["lo"], physical["commitOffset"]) = (json!("false"), json!("1"));
    b.call(request::UPDATE_CONSUMER_OFFSET, physical, b"").unwrap().succeeded().unwrap();
    assert_eq!(lag(), [3, 4]);

    commit(b, MOVED_AT + 5);
    await_lag([0, 0]);
}

#[test]
fn a_static_queue_move_preserves_topic_attributes_or_is_rejected() {
    let (_fleet, [ref mut a, ref mut b]) = two_groups();
    let settings = |wire: &mut Wire, topic: &str| {
        wire.call(request::GET_TOPIC_CONFIG, json!({"topic": topic}), b"").unwrap()
    };
    for (topic, there, here, reason) in [
        ("Balances", "+cleanup.policy=COMPACTION", "", "compacted"),
        ("Payments", "+dedup=true", "", "deduplication"),
        ("Audit", "+reserve.time=1000", "+reserve.time=1", "reserve.time"),
    ] {
        map(a, "a", topic, None, there).succeeded().unwrap();
        let refusal = map(b, "b", topic, Some(-1), here);
        assert!(refusal.remark.contains(reason), "{refusal:?}");
        assert_eq!(settings(b, topic).code, response::TOPIC_NOT_EXIST);
    }
    move_queue(a, b, "Audit");
    let moved = String::from_utf8(settings(b, "Audit").body).unwrap();
    assert!(moved.contains(r#""reserve.time":"1000""#), "{moved}");
    let attributes = "+cleanup.policy=COMPACTION,-reserve.time";
    let compacted = json!({
        "topic": "Audit", "readQueueNums": "1", "writeQueueNums": "1", "perm": "6",
        "attributes": attributes,
    });
    for (wire, group) in [(a, "a"), (b, "b")] {
        let refusal = map(wire, group, "Audit", Some(MOVED_AT), attributes);
        assert!(refusal.remark.contains("has moved"), "{refusal:?}");
        let refusal = wire.call(request::UPDATE_AND_CREATE_TOPIC, compacted.clone(), b"").unwrap();
        assert!(refusal.remark.contains("has moved"), "{refusal:?}");
    }
}
