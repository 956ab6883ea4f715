//! Light queues while leaders are killed: on all members, each message appears once in each of its target queues, at
//! its reported offset.

use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::poll;
use crate::support::wire::{Answer, SUCCESS, Wire};
use serde_json::json;

const TOPIC: &str = "Sensors";
const SETTINGS: &str = "enableLmq=true\nenableMultiDispatch=true\nmaxLmqConsumeQueueNum=11\n";
const QUEUES: usize = 10;
const STRIKES: usize = 3;
const SENT_EACH: usize = 300;
const UPDATE_CONSUMER_OFFSET: i32 = 15;
const QUERY_CONSUMER_OFFSET: i32 = 14;
const LIMIT: Duration = Duration::from_secs(90);

fn request(wire: &mut Wire, queues: &str, number: usize) {
    let (queue, body) = ((number % 3) as i32, number.to_string());
    let properties = [("INNER_MULTI_DISPATCH", queues)];
    wire.request_send_with(TOPIC, queue, &properties, body.as_bytes()).unwrap();
}

fn send(wire: &mut Wire, queues: &str) -> Answer {
    request(wire, queues, 0);
    wire.receive().unwrap()
}

/// The queue of one sensor. Every message is in the queue of all sensors too.
fn queue(number: usize) -> String {
    format!("%LMQ%sensor%{}", number % QUEUES)
}

/// The numbers of the messages in a light queue. The log has them in another order than they were sent.
fn numbers(wire: &mut Wire, queue: &str) -> Vec<usize> {
    let records = wire.pull_all(queue, 0, 0).unwrap();
    assert!(records.is_sorted_by_key(|record| record.position));
    let number = |body: Vec<u8>| String::from_utf8(body).unwrap().parse().unwrap();
    let mut numbers: Vec<usize> = records.into_iter().map(|record| number(record.body)).collect();
    numbers.sort_unstable();
    numbers
}

#[test]
fn lmq_queues_lose_no_message_on_any_replica_across_failovers() {
    let mut cluster = Cluster::start_with(SETTINGS);
    let (mut leader, _) = cluster.await_leader(None);
    cluster.connect(leader).create_topic(TOPIC, 3).unwrap();
    // A new group supports light queues once all its members are up.
    poll::until("light queues are there", LIMIT, || {
        let answer = send(&mut cluster.connect(leader), "%LMQ%all");
        assert!(answer.code == SUCCESS || answer.remark.contains("feature level"), "{answer:?}");
        (answer.code == SUCCESS).then_some(())
    });
    let mut sent = 1;
    for _ in 0..STRIKES {
        let mut wire = cluster.connect(leader);
        for number in sent..sent + SENT_EACH {
            request(&mut wire, &format!("{},%LMQ%all", queue(number)), number);
        }
        for _ in 0..SENT_EACH {
            assert_eq!(wire.receive().unwrap().code, SUCCESS);
        }
        sent += SENT_EACH;
        cluster.kill(leader);
        let killed = leader;
        (leader, _) = cluster.await_leader(Some(killed));
        cluster.restart(killed);
    }
    cluster.await_equal_logs(LIMIT);
    for member in 0..3 {
        let mut wire = cluster.connect(member);
        let all: Vec<usize> = (0..sent).collect();
        assert_eq!(numbers(&mut wire, "%LMQ%all"), all, "member {member}");
        for first in 0..QUEUES {
            let of_queue: Vec<usize> =
                (1..sent).filter(|number| number % QUEUES == first).collect();
            assert_eq!(numbers(&mut wire, &queue(first)), of_queue, "member {member}");
        }
    }

    let mut wire = cluster.connect(leader);
    offsets_of_a_client_that_no_one_created(&mut wire, sent as i64);
    let refused = send(&mut wire, "%LMQ%one-too-many");
    assert!(refused.remark.contains("maxLmqConsumeQueueNum"), "{refused:?}");
    let refused = send(&mut wire, "%LMQ%all,Sensors");
    assert!(refused.remark.contains("a light queue's name"), "{refused:?}");
    let refused = send(&mut wire, "%LMQ%$Chats$ann");
    assert!(refused.remark.contains("a lite topic of another topic"), "{refused:?}");
    wire.request_send("%LMQ%all", 0, b"x").unwrap();
    let refused = wire.receive().unwrap();
    assert!(refused.remark.contains("INNER_MULTI_DISPATCH=%LMQ%all"), "{refused:?}");
    assert_eq!(wire.max_offset("%LMQ%all", 0).unwrap(), sent as i64, "nothing was stored");
}

/// RocketMQ's MQTT proxy keeps the progress of each of its clients as a group of its own.
fn offsets_of_a_client_that_no_one_created(wire: &mut Wire, end: i64) {
    let of_client = |offset: Option<i64>| {
        let mut ext = json!({
            "consumerGroup": "%LMQ%GID_a@@@client", "topic": "%LMQ%all", "queueId": "0",
        });
        if let Some(offset) = offset {
            ext["commitOffset"] = json!(offset.to_string());
        }
        ext
    };
    let commit = wire.call(UPDATE_CONSUMER_OFFSET, of_client(Some(end)), b"").unwrap();
    assert_eq!(commit.code, SUCCESS, "{commit:?}");
    let known = wire.call(QUERY_CONSUMER_OFFSET, of_client(None), b"").unwrap();
    assert_eq!(known.succeeded().unwrap().number("offset"), end);
}
