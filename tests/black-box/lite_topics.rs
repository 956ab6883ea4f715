//! Lite topics over the wire: subscriptions and unacked messages survive a failover.

use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::poll;
use crate::support::wire::{Answer, SUCCESS, Wire};
use serde_json::json;

pub const PARENT: &str = "Chats";
pub const GROUP: &str = "Agents";
const CLIENT: &str = "agent-1";
const SETTINGS: &str = "maxLmqConsumeQueueNum=3\n";
const POP_LITE_MESSAGE: i32 = 200_070;
pub const LITE_SUBSCRIPTION_CTL: i32 = 200_071;
const ACK_MESSAGE: i32 = 200_051;
const UPDATE_AND_CREATE_TOPIC: i32 = 17;
const DELETE_TOPIC: i32 = 215;
const POLLING_TIMEOUT: i32 = 210;
const LMQ_QUOTA_EXCEEDED: i32 = 2017;
const INVISIBLE_MS: i64 = 3_000;
const LIMIT: Duration = Duration::from_secs(60);

pub fn create_parent(wire: &mut Wire) {
    let ext = json!({
        "topic": PARENT, "defaultTopic": "TBW102", "readQueueNums": "4", "writeQueueNums": "4",
        "perm": "6", "topicFilterType": "SINGLE_TAG", "topicSysFlag": "0", "order": "false",
        "attributes": "+message.type=LITE",
    });
    wire.call(UPDATE_AND_CREATE_TOPIC, ext, b"").unwrap().succeeded().unwrap();
}

fn send(wire: &mut Wire, lite_topic: &str, queue: i32, body: &str) -> Answer {
    let properties = [("__LITE_TOPIC", lite_topic)];
    wire.request_send_with(PARENT, queue, &properties, body.as_bytes()).unwrap();
    wire.receive().unwrap()
}

pub fn subscription(lite_topics: &[&str]) -> String {
    let change = json!({
        "action": "COMPLETE_ADD", "clientId": CLIENT, "group": GROUP, "topic": PARENT,
        "liteTopicSet": lite_topics, "version": 0,
    });
    json!({ "subscriptionSet": [change] }).to_string()
}

pub fn subscribe(wire: &mut Wire, lite_topics: &[&str]) -> Answer {
    wire.call(LITE_SUBSCRIPTION_CTL, json!({}), subscription(lite_topics).as_bytes()).unwrap()
}

/// A popped message: its body, its lite topic and its offset there, and how often it was handed out before.
type Popped = (String, String, i64, i32);

/// Pops once, long polling for up to `poll_ms`. Returns the pop time and the messages.
fn pop(wire: &mut Wire, poll_ms: i64) -> (i64, Vec<Popped>) {
    let ext = json!({
        "clientId": CLIENT, "consumerGroup": GROUP, "topic": PARENT, "maxMsgNum": "32",
        "invisibleTime": INVISIBLE_MS.to_string(), "pollTime": poll_ms.to_string(), "bornTime": "0",
    });
    let answer = wire.call(POP_LITE_MESSAGE, ext, b"").unwrap();
    if answer.code == POLLING_TIMEOUT {
        return (0, Vec::new());
    }
    assert_eq!((answer.code, &*answer.ext["reviveQid"]), (SUCCESS, "999"), "{}", answer.remark);
    let mut attempts = answer.ext["orderCountInfo"].split(';').map(|count| count.parse().unwrap());
    let (mut popped, mut rest) = (Vec::new(), &answer.body[..]);
    while !rest.is_empty() {
        let number = |at: usize| i32::from_be_bytes(rest[at..at + 4].try_into().unwrap()) as usize;
        let (record, body_end) = (&rest[..number(0)], 88 + number(84));
        let topic_end = body_end + 1 + usize::from(record[body_end]);
        let properties = String::from_utf8(record[topic_end + 2..].to_vec()).unwrap();
        let property = |name: &str| {
            let pairs = properties.split('\u{2}').filter_map(|pair| pair.split_once('\u{1}'));
            pairs.into_iter().find(|(key, _)| *key == name).unwrap().1.to_owned()
        };
        let body = String::from_utf8(record[88..body_end].to_vec()).unwrap();
        let offset = property("INNER_MULTI_QUEUE_OFFSET").parse().unwrap();
        popped.push((body, property("__LITE_TOPIC"), offset, attempts.next().unwrap()));
        rest = &rest[record.len()..];
    }
    assert_eq!(attempts.next(), None);
    popped.sort_by(|a, b| (&a.1, a.2).cmp(&(&b.1, b.2)));
    (answer.number("popTime"), popped)
}

fn ack(wire: &mut Wire, pop_time_ms: i64, (_, lite_topic, offset, _): &Popped) {
    let ext = json!({
        "consumerGroup": GROUP, "topic": format!("%LMQ%${PARENT}${lite_topic}"), "queueId": "0",
        "extraInfo": format!("{offset} {pop_time_ms} {INVISIBLE_MS} 999 0 broker 0 {offset}"),
        "offset": offset.to_string(),
    });
    wire.call(ACK_MESSAGE, ext, b"").unwrap().succeeded().unwrap();
}

fn popped(body: &str, lite_topic: &str, offset: i64, attempts: i32) -> Popped {
    (body.to_owned(), lite_topic.to_owned(), offset, attempts)
}

#[test]
fn lite_topic_subscriptions_and_in_flight_messages_survive_failover() {
    let mut cluster = Cluster::start_with(SETTINGS);
    let (old, _) = cluster.await_leader(None);
    let mut wire = cluster.connect(old);
    create_parent(&mut wire);
    // A new group supports lite topics once all its members are up.
    poll::until("lite topics are there", LIMIT, || {
        let answer = send(&mut wire, "a", 0, "a0");
        assert!(answer.code == SUCCESS || answer.remark.contains("feature level"), "{answer:?}");
        (answer.code == SUCCESS).then_some(())
    });
    for member in 0..3 {
        subscribe(&mut cluster.connect(member), &["a", "b"]).succeeded().unwrap();
    }
    for (lite_topic, queue, body) in
        [("b", 1, "b0"), ("a", 2, "a1"), ("c", 0, "c0"), ("a", 3, "a2")]
    {
        send(&mut wire, lite_topic, queue, body).succeeded().unwrap();
    }
    let (time, first) = pop(&mut wire, 0);
    let expected = [("a0", "a", 0), ("a1", "a", 1), ("a2", "a", 2), ("b0", "b", 0)];
    assert_eq!(
        first,
        expected.map(|(body, lite_topic, offset)| popped(body, lite_topic, offset, 0))
    );
    ack(&mut wire, time, &first[0]);
    ack(&mut wire, time, &first[3]);
    send(&mut wire, "a", 0, "a3").succeeded().unwrap();
    assert_eq!(pop(&mut wire, 0).1, [], "two messages before it are in flight");
    let refused = send(&mut wire, "one-too-many", 0, "x");
    assert_eq!(refused.code, LMQ_QUOTA_EXCEEDED, "{refused:?}");

    cluster.kill(old);
    let (new, _) = cluster.await_leader(Some(old));
    let mut wire = cluster.connect(new);
    ack(&mut wire, time, &first[1]);
    let (again_at, again) = poll::until("the invisible time is over", LIMIT, || {
        Some(pop(&mut wire, 5_000)).filter(|(_, messages)| !messages.is_empty())
    });
    assert!(again_at >= time + INVISIBLE_MS);
    assert_eq!(again, [popped("a2", "a", 2, 1), popped("a3", "a", 3, 0)]);
    again.iter().for_each(|message| ack(&mut wire, again_at, message));

    // A client that waits hears of new messages at once.
    let mut waiting = cluster.connect(new);
    let waits = std::thread::spawn(move || pop(&mut waiting, 15_000).1);
    send(&mut wire, "c", 0, "unwanted").succeeded().unwrap();
    send(&mut wire, "b", 0, "b1").succeeded().unwrap();
    assert_eq!(waits.join().unwrap(), [popped("b1", "b", 1, 0)]);

    let refused = subscribe(&mut wire, &["no blanks"]);
    assert!(refused.remark.contains("lite topic"), "{refused:?}");
    wire.call(DELETE_TOPIC, json!({ "topic": PARENT }), b"").unwrap().succeeded().unwrap();
    create_parent(&mut wire);
    assert_eq!(pop(&mut wire, 0).1, [], "what was sent before is gone");
    send(&mut wire, "b", 0, "anew").succeeded().unwrap();
    assert_eq!(pop(&mut wire, 5_000).1, [popped("anew", "b", 4, 0)]);
}
