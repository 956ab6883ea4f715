//! The Rust client's producer against real processes: traces of its messages, delivery times, and recalls.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::wire::SUCCESS;
use raftmq_base::clock;
use raftmq_client::{
    Client, ClientOptions, ConsumeFrom, ConsumeResult, ConsumerOptions, Message, Producer,
    ProducerOptions, PushConsumer, ReceivedMessage, Tracer,
};
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::timeout;

const TOPIC: &str = "Produced";
const LIMIT: Duration = Duration::from_secs(60);
const INVOKE_BROKER_TO_GET_CONSUMER_STATUS: i32 = 223;

/// Type, group and status of each record, in the order of the table.
fn traces(cluster: &Cluster, id: &str) -> Vec<[String; 3]> {
    let words = ["queryMsgTraceById", "-i", id, "-o", "json"];
    let listed: Value = serde_json::from_str(&cluster.admin(&words)).unwrap();
    let text = |record: &Value, key: &str| record[key].as_str().unwrap().to_owned();
    let record = |record| ["type", "group", "status"].map(|key| text(record, key));
    let mut records: Vec<_> = listed.as_array().unwrap().iter().map(record).collect();
    records.sort();
    records
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn producer_and_consumer_traces_are_recorded_and_survive_failover() {
    let mut cluster = Cluster::start();
    let leader = cluster.await_leader(None).0;
    let mut wire = cluster.connect(leader);
    wire.create_topic(TOPIC, 1).unwrap();
    let client = Client::start(ClientOptions::new(&cluster.name_servers())).await.unwrap();
    let tracer = Tracer::start(&client).unwrap();
    let producer = Producer::start(&client, ProducerOptions::new("Sending")).unwrap();
    let producer = producer.with_tracer(&tracer);
    let one = producer.send(&Message::new(TOPIC, "one").with_key("a b")).await.unwrap();
    let batch = ["two", "three"].map(|body| Message::new(TOPIC, body));
    let batch = producer.send_batch(&batch).await.unwrap();
    let ids: Vec<&str> =
        [&*one.message_id].into_iter().chain(batch.message_id.split(',')).collect();

    let (tell, mut told) = mpsc::channel(8);
    let refused = Arc::new(AtomicBool::new(false));
    let listener = tracer.listener("Reading", move |messages: Arc<[ReceivedMessage]>| {
        let (tell, refused) = (tell.clone(), refused.clone());
        async move {
            let wanted_later = messages[0].body == "one" && !refused.swap(true, Relaxed);
            tell.send(()).await.unwrap();
            if wanted_later { ConsumeResult::Later } else { ConsumeResult::Success }
        }
    });
    let mut options = ConsumerOptions::new("Reading").subscribe(TOPIC, "*");
    options.consume_from = ConsumeFrom::First;
    options.send_back = false;
    options.later_pause = Duration::from_millis(5);
    let consumer = PushConsumer::start(&client, options, listener).await.unwrap();
    for _ in 0..4 {
        timeout(LIMIT, told.recv()).await.unwrap().unwrap();
    }
    let asked = json!({"topic": TOPIC, "group": "Reading"});
    let status = wire.call(INVOKE_BROKER_TO_GET_CONSUMER_STATUS, asked, b"").unwrap();
    assert_eq!(status.code, SUCCESS);
    let text = String::from_utf8(status.body).unwrap();
    let queue = format!(r#""queueId":0,"topic":"{TOPIC}"}}:"#);
    assert!(text.contains(client.client_id()) && text.contains(&queue), "{text}");
    consumer.shutdown().await;
    tracer.flush().await.unwrap();

    let expect = |records: &[[&str; 3]]| records.iter().map(|r| r.map(str::to_owned)).collect();
    let sent = ["Pub", "Sending", "success"];
    let consumed = ["Sub", "Reading", "success"];
    let (once, twice): (Vec<_>, Vec<_>) =
        (expect(&[sent, consumed]), expect(&[sent, ["Sub", "Reading", "failed"], consumed]));
    let check = |cluster: &Cluster| {
        assert_eq!(traces(cluster, ids[0]), twice);
        assert_eq!(traces(cluster, ids[1]), once);
        assert_eq!(traces(cluster, ids[2]), once);
    };
    check(&cluster);
    cluster.kill(leader);
    cluster.await_leader(Some(leader));
    check(&cluster);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_timer_message_is_delivered_when_due_unless_recalled() {
    /// The message's delay, long enough for an election.
    const DELAY: Duration = Duration::from_secs(15);
    let mut cluster = Cluster::start_with("recallMessageEnable=true\n");
    let leader = cluster.await_leader(None).0;
    cluster.connect(leader).create_topic(TOPIC, 1).unwrap();
    let client = Client::start(ClientOptions::new(&cluster.name_servers())).await.unwrap();
    let producer = Producer::start(&client, ProducerOptions::new("Sending")).unwrap();
    let (tell, mut told) = mpsc::channel(8);
    let listener = move |messages: Arc<[ReceivedMessage]>| {
        let tell = tell.clone();
        async move {
            let body = String::from_utf8(messages[0].body.to_vec()).unwrap();
            tell.send((body, clock::now_ms())).await.unwrap();
            ConsumeResult::Success
        }
    };
    let mut options = ConsumerOptions::new("Reading").subscribe(TOPIC, "*");
    options.consume_from = ConsumeFrom::First;
    let consumer = PushConsumer::start(&client, options, listener).await.unwrap();

    let at_once = producer.send_timed(&Message::new(TOPIC, "at once")).await.unwrap();
    assert_eq!(at_once.recall_handle, None);
    let sent_ms = clock::now_ms();
    let due_ms = sent_ms + i64::try_from(DELAY.as_millis()).unwrap();
    let recalled = Message::new(TOPIC, "recalled").with_delivery_at(due_ms);
    let recalled = producer.send_timed(&recalled).await.unwrap();
    let late = Message::new(TOPIC, "late").with_delivery_at(due_ms);
    let late = late.with_delivery_after(DELAY + Duration::from_millis(100));
    producer.send(&late).await.unwrap();
    // A different leader handles the recall than the one that issued the handle.
    cluster.kill(leader);
    let handle = recalled.recall_handle.unwrap();
    for _ in 0..2 {
        let id = producer.recall(TOPIC, &handle).await.unwrap();
        assert_eq!(id, recalled.sent.message_id);
    }
    let mut next = async || timeout(LIMIT, told.recv()).await.unwrap().unwrap();
    assert_eq!(next().await.0, "at once");
    let (body, came_ms) = next().await;
    assert!(body == "late" && came_ms >= due_ms, "{body} came after {} ms", came_ms - sent_ms);
    let refused = producer.recall(TOPIC, "no handle").await.unwrap_err().to_string();
    assert!(refused.contains("recall handle is invalid"), "{refused}");
    let batch = [late.with_tag("a")];
    assert!(producer.send_batch(&batch).await.is_err());
    consumer.shutdown().await;
}
