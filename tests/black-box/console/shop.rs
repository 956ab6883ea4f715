//! A sample application: `checkout` has sent 100 messages to `Orders`, and `billing` has dead-lettered 70 of them.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use raftmq_client::{
    Client, ClientOptions, ConsumeFrom, ConsumeResult, ConsumerOptions, Message, Producer,
    ProducerOptions, PushConsumer, ReceivedMessage,
};
use tokio::runtime::Runtime;

use super::LIMIT;
use crate::support::cluster::Cluster;
use crate::support::poll;

pub const ORDERS: usize = 100;
pub const DEAD_LETTERS: usize = 70;
pub const DEAD_LETTER_TOPIC: &str = "%DLQ%billing";

pub struct Shop {
    redelivered: Arc<AtomicUsize>,
    _clients: (Producer, PushConsumer),
    _runtime: Runtime,
}

impl Shop {
    pub fn open(cluster: &Cluster, in_order: bool) -> Shop {
        let has_route =
            |topic| cluster.ask_admin(&["topicRoute", "-t", topic]).success().then_some(());
        let mut wire = cluster.connect(cluster.await_leader(None).0);
        // Create the retry topic up front, so that the consumer need not wait for its next route refresh.
        for (topic, queues) in [("Orders", 4), ("%RETRY%billing", 1)] {
            wire.create_topic(topic, queues).unwrap();
            poll::until("the topic has a route", LIMIT, || has_route(topic));
        }
        let (runtime, redelivered) = (Runtime::new().unwrap(), Arc::default());
        let clients = runtime.block_on(async {
            let options = ClientOptions::new(&cluster.name_servers());
            let client = Client::start(options.with_instance_name("<i>shop</i>")).await.unwrap();
            (checkout(&client).await, billing(&client, in_order, Arc::clone(&redelivered)).await)
        });
        poll::until("the dead letters are there", LIMIT, || {
            let stored = wire.max_offset(DEAD_LETTER_TOPIC, 0).ok()?;
            (stored == DEAD_LETTERS as i64).then(|| has_route(DEAD_LETTER_TOPIC))?
        });
        Shop { redelivered, _clients: clients, _runtime: runtime }
    }

    /// How many messages `billing` got that it had seen before.
    pub fn redelivered(&self) -> usize {
        self.redelivered.load(Ordering::SeqCst)
    }
}

async fn checkout(client: &Client) -> Producer {
    let producer = Producer::start(client, ProducerOptions::new("checkout")).unwrap();
    for order in 0..ORDERS {
        let json =
            format!(r#"{{"order":{order},"account":12345678901234567890,"note":"a, b: {{c}}"}}"#);
        let in_gbk = vec![0xd6, 0xd0, 0xce, 0xc4];
        let body = if order + 1 < ORDERS { json.into_bytes() } else { in_gbk };
        let tag = if order < DEAD_LETTERS { "unpaid" } else { "paid" };
        let message =
            Message::new("Orders", body).with_tag(tag).with_key(&format!("order-{order}"));
        producer.send_selected(&message, |queues| order % queues.len()).await.unwrap();
    }
    producer
}

async fn billing(client: &Client, in_order: bool, redelivered: Arc<AtomicUsize>) -> PushConsumer {
    let mut options = ConsumerOptions::new("billing").subscribe("Orders", "*");
    options.consume_from = ConsumeFrom::First;
    options.consume_batch_max = 1;
    options.in_order = in_order;
    let seen = Mutex::new(BTreeSet::new());
    let listener = move |messages: Arc<[ReceivedMessage]>| {
        let message = &messages[0];
        let is_new = seen.lock().unwrap().insert((message.topic.clone(), message.body.to_vec()));
        redelivered.fetch_add(usize::from(!is_new), Ordering::SeqCst);
        let fails = is_new && message.tag() == Some("unpaid");
        std::future::ready(if fails { ConsumeResult::GiveUp } else { ConsumeResult::Success })
    };
    PushConsumer::start(client, options, listener).await.unwrap()
}
