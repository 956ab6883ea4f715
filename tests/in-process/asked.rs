//! Admin queries about a consumer group: its offsets, timestamps and subscriptions.

use std::sync::Arc;

use raftmq_net::remoting::{ClientOptions, Connection, RemotingClient, Request, RequestHandler};
use raftmq_protocol::body::{ConsumeTimeSpanBody, ConsumerStatusBody, SubscriptionBody};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::queue::{MessageQueue, QueueMap};

use super::ask::{Ask, heartbeat};
use super::cluster::{Cluster, LIMIT};

/// A mock consumer that reports its offset, if it has one.
struct Consumer(Option<i64>);

fn queue(topic: &str) -> MessageQueue {
    MessageQueue { broker_name: "broker-a".into(), queue_id: 0, topic: topic.into() }
}

impl RequestHandler for Consumer {
    fn handle(&self, request: Request) {
        if request.command.code == request::NOTIFY_CONSUMER_IDS_CHANGED {
            return;
        }
        assert_eq!(request.command.code, request::GET_CONSUMER_STATUS_FROM_CLIENT);
        assert_eq!(request.command.ext_fields.get("group"), Some("g1"));
        let topic = request.command.ext_fields.get("topic").unwrap();
        let Some(offset) = self.0 else {
            let code = response::REQUEST_CODE_NOT_SUPPORTED;
            return request.responder.respond_error(code, "not here");
        };
        let message_queue_table = QueueMap([(queue(topic), offset)].into());
        let status = ConsumerStatusBody { message_queue_table, ..ConsumerStatusBody::default() };
        request.responder.respond_body(response::SUCCESS, status.encode());
    }

    fn connection_closed(&self, _connection: &Arc<Connection>) {}
}

#[tokio::test]
async fn admin_queries_return_offsets_and_subscriptions_of_online_consumers() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    ask.send(at, "Orders", "x").await;
    let of_group = [("topic", "Orders"), ("group", "g1")];
    const STATUS: i32 = request::INVOKE_BROKER_TO_GET_CONSUMER_STATUS;
    let nobody = ask.fields(at, STATUS, &of_group).await;
    assert_eq!(nobody.code, response::CONSUMER_NOT_ONLINE, "{nobody:?}");

    let mut consumers = Vec::new();
    for (client_id, offset) in [("one", Some(1)), ("two", Some(2)), ("silent", None)] {
        let handler: Arc<dyn RequestHandler> = Arc::new(Consumer(offset));
        let client = RemotingClient::new(ClientOptions::default(), Some(handler));
        client.invoke(at, heartbeat(client_id, "*"), LIMIT).await.unwrap();
        consumers.push(client);
    }
    let told = async |fields: &[(&str, &str)]| {
        let answer = ask.fields(at, STATUS, fields).await;
        let table = ConsumerStatusBody::decode(&answer.body).unwrap().consumer_table;
        let offset = |(id, offsets): (String, QueueMap<i64>)| (id, offsets.0[&queue("Orders")]);
        table.into_iter().map(offset).collect::<Vec<_>>()
    };
    assert_eq!(told(&of_group).await, [("one".to_owned(), 1), ("two".to_owned(), 2)]);
    let of_one = [&of_group[..], &[("clientAddr", "two")]].concat();
    assert_eq!(told(&of_one).await, [("two".to_owned(), 2)]);
    let of_nobody = [&of_group[..], &[("clientAddr", "three")]].concat();
    assert_eq!(ask.fields(at, STATUS, &of_nobody).await.code, response::CONSUMER_NOT_ONLINE);

    const SUBSCRIPTION: i32 = request::QUERY_SUBSCRIPTION_BY_CONSUMER;
    let answer = ask.fields(at, SUBSCRIPTION, &of_group).await;
    let body = SubscriptionBody::decode(&answer.body).unwrap();
    assert_eq!((body.group.as_str(), body.topic.as_str()), ("g1", "Orders"));
    assert_eq!(body.subscription_data.unwrap().sub_string, "*");
    let other = ask.fields(at, SUBSCRIPTION, &[("topic", "Other"), ("group", "g1")]).await;
    assert_eq!(SubscriptionBody::decode(&other.body).unwrap().subscription_data, None);
}

#[tokio::test]
async fn the_consume_time_span_query_reports_queue_and_consumer_timestamps() {
    let cluster = Cluster::start(1, "").await;
    cluster.leader().await;
    let (ask, at) = (Ask::new(), cluster.node(0).address.as_str());
    for _ in 0..3 {
        assert_eq!(ask.send(at, "Orders", "x").await.code, 0);
    }
    ask.pull(at, "Orders", 0, 0).await;
    let of_group = [("topic", "Orders"), ("group", "consumers")];
    let spans = async || {
        let answer = ask.fields(at, request::QUERY_CONSUME_TIME_SPAN, &of_group).await;
        ConsumeTimeSpanBody::decode(&answer.body).unwrap().consume_time_span_set
    };
    let begun = spans().await;
    assert_eq!(begun.len(), 4);
    let first = &begun[0];
    assert_eq!(first.message_queue, queue("Orders"));
    assert!(first.min_time_stamp > 0 && first.min_time_stamp <= first.max_time_stamp);
    assert_eq!(first.consume_time_stamp, first.min_time_stamp);
    let empty = &begun[1];
    assert_eq!((empty.min_time_stamp, empty.max_time_stamp, empty.delay_time), (-1, -1, 0));

    let commit = [("consumerGroup", "consumers"), ("topic", "Orders"), ("queueId", "0")];
    let commit = [&commit[..], &[("commitOffset", "3")]].concat();
    assert_eq!(ask.fields(at, request::UPDATE_CONSUMER_OFFSET, &commit).await.code, 0);
    let done = &spans().await[0];
    assert_eq!((done.consume_time_stamp, done.delay_time), (first.max_time_stamp, 0));

    let unknown = [("topic", "Nothing"), ("group", "consumers")];
    let answer = ask.fields(at, request::QUERY_CONSUME_TIME_SPAN, &unknown).await;
    assert_eq!(answer.code, response::TOPIC_NOT_EXIST);
}
