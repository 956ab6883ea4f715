//! Exactly-once sends that reference an input message or carry an application's deduplication key.

use std::sync::Arc;

use raftmq_client::{
    Client, ClientOptions, ConsumeFrom, ConsumeResult, ConsumerOptions, Message, Producer,
    ProducerOptions, PushConsumer, ReceivedMessage,
};
use serde_json::json;

use super::*;
use crate::support::cluster::BROKER_NAME;

const MESSAGE_ILLEGAL: i32 = 13;
const CONSUMER_SEND_MSG_BACK: i32 = 36;
const OUTPUT_OF: &str = "RAFTMQ_OUTPUT_OF";

fn with_topics(settings: &str) -> Cluster {
    let cluster = start(&format!("messageDelayLevel=1s 1s 1s 1s\n{settings}"));
    ["In", "Out"]
        .iter()
        .for_each(|topic| drop(order(&cluster, &format!("updateTopic -t {topic} -r 1 -w 1"))));
    order(&cluster, "updateSubGroup -g g");
    cluster
}

/// Returns the input reference for a topic's newest message, whose id is `id`.
fn newest(wire: &mut Wire, topic: &str) -> String {
    let position = poll::until("the message is there", LIMIT, || {
        let first = wire.min_offset(topic, 0).ok()?;
        Some(wire.pull_all(topic, 0, first).ok()?.pop()?.position)
    });
    format!("g:{BROKER_NAME}:{position}:id")
}

fn input(wire: &mut Wire) -> String {
    send(wire, "In", &[("UNIQ_KEY", "id")], "input").succeeded().unwrap();
    newest(wire, "In")
}

fn offset_of_output(wire: &mut Wire, name: &str) -> i64 {
    send(wire, "Out", &[(OUTPUT_OF, name)], "output").succeeded().unwrap().number("queueOffset")
}

#[track_caller]
fn assert_refused(answer: &Answer, part: &str) {
    assert!(answer.code == MESSAGE_ILLEGAL && answer.remark.contains(part), "{answer:?}");
}

#[test]
fn invalid_or_over_quota_exactly_once_sends_are_rejected_and_not_stored() {
    let cluster = with_topics("exactlyOnceBytesMax=1048576\n");
    let mut wire = leader(&cluster);
    let name = input(&mut wire);
    for (wrong, part) in [
        ("g:7".to_owned(), "group:brokerName"),
        (name.replace(BROKER_NAME, "other"), "send to a queue of that group"),
        (name.replace(":id", ":other"), "no message with this id"),
        (name.replace(":id", "0:id"), "no message with this id"),
        (format!("g:{BROKER_NAME}:{}:id", u64::MAX), "no message with this id"),
        (format!("no{name}"), "no consumer group nog"),
    ] {
        assert_refused(&send(&mut wire, "Out", &[(OUTPUT_OF, &wrong)], "x"), part);
    }
    for (more, part) in [
        (("RAFTMQ_OUTPUT_NUMBER", "256"), "0 to 255"),
        (("TRAN_MSG", "true"), "transaction"),
        (("RAFTMQ_DEDUP_KEY", "key"), "no effect"),
    ] {
        assert_refused(
            &send(&mut wire, "Out", &[(OUTPUT_OF, &name), more, ("PGROUP", "p")], "x"),
            part,
        );
    }
    assert_eq!(offset_of_output(&mut wire, &name), 0);

    let numbered = |(topic, number): (usize, u8)| {
        let properties = [(OUTPUT_OF, &*name), ("RAFTMQ_OUTPUT_NUMBER", &number.to_string())];
        send(&mut wire, &format!("Many{topic}"), &properties, "x")
    };
    let pipelines = (0..4).flat_map(|topic| (0..=u8::MAX).map(move |number| (topic, number)));
    assert_refused(
        &pipelines.map(numbered).find(|answer| answer.code != 0).unwrap(),
        "exactlyOnceBytesMax",
    );
    assert_eq!(offset_of_output(&mut wire, &name), -1, "known inputs are still answered");
    order(&cluster, "deleteTopic -t In");
    order(&cluster, "updateTopic -t In -r 1 -w 1");
    assert_refused(&send(&mut wire, "Out", &[(OUTPUT_OF, &name)], "x"), OUTPUT_OF);
    let name = input(&mut wire);
    assert_eq!(offset_of_output(&mut wire, &name), 1, "the deletion has made room");
}

#[test]
fn exactly_once_sends_for_a_redelivered_message_are_deduplicated_until_an_offset_reset() {
    let mut cluster = with_topics("");
    let mut wire = leader(&cluster);
    let name = input(&mut wire);
    assert_eq!(offset_of_output(&mut wire, &name), 0);
    let back = json!({"group": "g", "offset": name.split(':').nth(2), "delayLevel": "1", "maxReconsumeTimes": "16"});
    wire.call(CONSUMER_SEND_MSG_BACK, back, b"").unwrap().succeeded().unwrap();
    let by_broker = newest(&mut wire, "%RETRY%g");
    // Java's client makes such a copy when its send-back fails.
    send(&mut wire, "%RETRY%g", &[("UNIQ_KEY", "id"), ("RETRY_TOPIC", "In")], "input")
        .succeeded()
        .unwrap();
    let by_client = newest(&mut wire, "%RETRY%g");
    fail_over(&mut cluster);
    let mut wire = leader(&cluster);
    assert_eq!(
        [&name, &by_broker, &by_client].map(|name| offset_of_output(&mut wire, name)),
        [-1; 3]
    );
    cluster.admin(&["resetOffsetByTime", "-g", "g", "-t", "In", "-s", "0"]);
    assert_eq!([&by_broker, &name].map(|name| offset_of_output(&mut wire, name)), [1, -1]);
}

#[test]
fn an_explicit_dedup_key_takes_precedence_over_the_message_id() {
    let cluster = start("");
    order(&cluster, "updateTopic -t Outbox -r 1 -w 1 -a +dedup=true");
    let mut wire = leader(&cluster);
    let offsets = [("1", "row-1"), ("2", "row-1"), ("2", "row-2"), ("3", "2")].map(|(id, key)| {
        send(&mut wire, "Outbox", &[("UNIQ_KEY", id), ("RAFTMQ_DEDUP_KEY", key)], "x")
            .number("queueOffset")
    });
    assert_eq!(offsets, [0, 0, 1, 2]);
    assert_eq!(
        send(&mut wire, "Outbox", &[("UNIQ_KEY", "2")], "x").number("queueOffset"),
        3,
        "an id is no key"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rust_consume_transform_produce_loop_stores_no_duplicates_on_redelivery() {
    let cluster = with_topics("");
    input(&mut leader(&cluster));
    let client = Client::start(ClientOptions::new(&cluster.name_servers())).await.unwrap();
    let producer = Arc::new(Producer::start(&client, ProducerOptions::new("p")).unwrap());
    let (told, mut offsets) = tokio::sync::mpsc::channel(8);
    let listener = move |inputs: Arc<[ReceivedMessage]>| {
        let (producer, told) = (Arc::clone(&producer), told.clone());
        async move {
            let output =
                |number| Message::new("Out", "output").as_output_of("g", &inputs[0], number);
            let sent = producer.send_batch(&[output(0), output(1)]).await.unwrap();
            told.send(sent.queue_offset).await.unwrap();
            if sent.queue_offset == 0 { ConsumeResult::Later } else { ConsumeResult::Success }
        }
    };
    let mut options = ConsumerOptions::new("g").subscribe("In", "*");
    options.consume_from = ConsumeFrom::First;
    let _consumer = PushConsumer::start(&client, options, listener).await.unwrap();
    for expected in [0, -1] {
        assert_eq!(tokio::time::timeout(LIMIT, offsets.recv()).await, Ok(Some(expected)));
    }
    assert_eq!(bodies(&mut leader(&cluster), "Out", 1), ["output"; 2]);
}

#[test]
fn a_retired_broker_group_rejects_plain_sends_but_accepts_exactly_once_pipeline_sends() {
    let cluster = with_topics("drainTimeoutMs=0\n");
    let wire = &mut leader(&cluster);
    for (topic, attribute) in
        [("State", "+cleanup.policy=COMPACTION"), ("Audit", "+reserve.time=365d")]
    {
        order(&cluster, &format!("updateTopic -t {topic} -a {attribute}"));
        send(wire, topic, &[("KEYS", "k")], "x").succeeded().unwrap();
    }
    let [done, waiting] = [input(wire), input(wire)];
    assert_eq!(offset_of_output(wire, &done), 0);
    let retire = ["retireBrokerGroup", "-g", BROKER_NAME, "--force", "--ignoreUnread"];
    cluster.admin(&[&retire[..], &["--wait", "--ignoreKept"]].concat());
    assert_eq!(offset_of_output(wire, &waiting), 1);
    assert!(send(wire, "Out", &[], "plain").remark.contains("is retired"));
    for (topic, perm) in [("In", 4), ("Out", 6)] {
        let route: serde_json::Value =
            serde_json::from_str(&cluster.admin(&["topicRoute", "-t", topic])).unwrap();
        assert_eq!(route["queueDatas"][0]["perm"], perm, "{topic}");
    }
    let held = cluster.ask_admin(&retire);
    assert!(
        !held.success() && ["of State", "of Audit"].iter().all(|it| held.printed.contains(it)),
        "{held:?}"
    );
}
