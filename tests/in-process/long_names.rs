//! Groups whose names have the greatest length that clients allow.

use raftmq_client::{
    Client, ClientOptions, ConsumeFrom, ConsumeResult, ConsumerOptions, Message, Producer,
    ProducerOptions, PushConsumer,
};
use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::ask::{Ask, bodies_of, heartbeat_data, number, pull_command, records_of};
use super::cluster::{Cluster, LIMIT};
use super::routes::{name_server, wait_for_leader};

/// Short delays, so that retries come after a second.
const LEVELS: &str = "messageDelayLevel=1s 1s 1s 1s\n";

/// The heartbeat and the pulls are like those of an official client.
#[tokio::test]
async fn retry_and_dead_letter_topics_work_with_a_255_character_group_name() {
    let (_server, name_server, _directory) = name_server().await;
    let cluster = Cluster::start_with(1, &name_server, LEVELS).await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    let group = "g".repeat(255);
    let (retry, dead) = (format!("%RETRY%{group}"), format!("%DLQ%{group}"));
    ask.send(at, "Orders", "fails").await;
    let data = heartbeat_data(&group, "client-1", &["Orders", &retry]);
    let beat = RemotingCommand::request(request::HEART_BEAT).with_body(data.encode());
    let beat = ask.request(at, beat).await;
    assert_eq!(beat.code, response::SUCCESS);
    wait_for_leader(&ask, &name_server, &retry, at).await;

    let pull = async |topic: &str| {
        let mut pull = pull_command(topic, 0, 0, 15_000);
        pull.ext_fields.insert("consumerGroup", &group);
        // The pull waits for messages, and the broker uses the group's subscription from the heartbeat.
        pull.ext_fields.insert("sysFlag", "2");
        let pulled = ask.request(at, pull).await;
        assert_eq!(pulled.code, response::SUCCESS, "{topic}: {pulled:?}");
        pulled
    };
    let send_back = async |offset: i64, level: &str| {
        let offset = offset.to_string();
        let fields = [
            ("offset", &*offset),
            ("group", &group),
            ("delayLevel", level),
            ("originTopic", "Orders"),
        ];
        let taken = ask.fields(at, request::CONSUMER_SEND_MSG_BACK, &fields).await;
        assert_eq!(taken.code, response::SUCCESS, "{taken:?}");
    };
    let first = pull("Orders").await;
    send_back(records_of(&first.body)[0].physical_offset, "1").await;
    let again = pull(&retry).await;
    let record = records_of(&again.body)[0];
    assert_eq!((record.topic, record.body, record.reconsume_times), ("Orders", &b"fails"[..], 1));
    send_back(record.physical_offset, "-1").await;

    let queue = [("topic", &*dead), ("queueId", "0")];
    assert_eq!(number(&ask.fields(at, request::GET_MAX_OFFSET, &queue).await, "offset"), 1);
    let dead = ask.pull(at, &dead, 0, 0).await;
    assert_eq!(bodies_of(&dead.body), ["fails"]);
    let commit =
        [("consumerGroup", &*group), ("topic", &retry), ("queueId", "0"), ("commitOffset", "1")];
    let committed = ask.fields(at, request::UPDATE_CONSUMER_OFFSET, &commit).await;
    assert_eq!(committed.code, response::SUCCESS);
    let stats = ask.fields(at, request::GET_CONSUME_STATS, &[("consumerGroup", &group)]).await;
    assert!(String::from_utf8_lossy(&stats.body).contains(&retry), "tools see the whole name");
}

#[tokio::test]
async fn the_rust_client_consumes_and_retries_with_a_255_character_group_name() {
    let (_server, name_server, _directory) = name_server().await;
    let cluster = Cluster::start_with(1, &name_server, LEVELS).await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    wait_for_leader(&ask, &name_server, "TBW102", at).await;
    let client = Client::start(ClientOptions::new(&name_server)).await.unwrap();
    let group = "g".repeat(255);
    let producer = Producer::start(&client, ProducerOptions::new(&*group)).unwrap();
    producer.send(&Message::new("Orders", "fails once")).await.unwrap();

    let (tell, mut told) = mpsc::channel(10);
    let mut options = ConsumerOptions::new(&*group).subscribe("Orders", "*");
    options.consume_from = ConsumeFrom::First;
    let consumer = PushConsumer::start(&client, options, move |messages| {
        let message = &messages[0];
        tell.try_send((message.topic.clone(), message.reconsume_times)).unwrap();
        let fails = message.reconsume_times == 0;
        async move { if fails { ConsumeResult::LaterAtLevel(1) } else { ConsumeResult::Success } }
    });
    let consumer = consumer.await.unwrap();
    for times in [0, 1] {
        let given = timeout(LIMIT, told.recv()).await.unwrap().unwrap();
        assert_eq!(given, ("Orders".to_owned(), times));
    }
    consumer.shutdown().await;
}
