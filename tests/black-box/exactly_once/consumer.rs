//! A consumer that records when it first received each message, and where each message is finally stored.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftmq_base::clock::now_ms;
use raftmq_client::{
    Client, ConsumeFrom, ConsumeResult, ConsumerOptions, Message, Producer, ProducerOptions,
    PushConsumer, ReceivedMessage,
};

use super::verdict::{Found, Place, Promises, Told};
use crate::support::nodes::{GROUPS, Nodes};
use crate::support::poll;
use crate::support::wire::Wire;

const LIMIT: Duration = Duration::from_secs(60);
/// Body prefix of probe messages, which only show that a queue is being consumed.
const PROBE: &str = "probe-";

/// Time of first delivery, by topic and body.
type Consumed = Arc<Mutex<BTreeMap<(String, String), i64>>>;

pub struct Consumer {
    consumed: Consumed,
    _running: PushConsumer,
}

impl Consumer {
    pub async fn start(client: &Client, topics: &[&str]) -> Consumer {
        let mut options = ConsumerOptions::new("readers");
        options.consume_from = ConsumeFrom::First;
        for topic in topics {
            options = options.subscribe(*topic, "*");
        }
        let consumed = Consumed::default();
        let noted = Arc::clone(&consumed);
        let listener = move |messages: Arc<[ReceivedMessage]>| {
            let now_ms = now_ms();
            let mut noted = noted.lock().unwrap();
            for message in &*messages {
                let key = (message.topic.clone(), text(&message.body));
                noted.entry(key).or_insert(now_ms);
            }
            async { ConsumeResult::Success }
        };
        let running = PushConsumer::start(client, options, listener).await.unwrap();
        let consumer = Consumer { consumed, _running: running };
        consumer.await_all_queues(client, topics).await;
        consumer
    }

    /// Sends a probe to each queue and waits for it, so that consumer startup does not count as delivery delay.
    async fn await_all_queues(&self, client: &Client, topics: &[&str]) {
        let producer = Producer::start(client, ProducerOptions::new("probes")).unwrap();
        let mut sent = BTreeSet::new();
        for topic in topics {
            for queue in producer.queues(topic).await.unwrap() {
                let body = format!("{PROBE}{}-{}", queue.broker_name, queue.queue_id);
                producer.send_to(&Message::new(*topic, body.clone()), &queue).await.unwrap();
                sent.insert(((*topic).to_owned(), body));
            }
        }
        let has_all = || {
            let consumed = self.consumed.lock().unwrap();
            sent.iter().all(|probe| consumed.contains_key(probe)).then_some(())
        };
        tokio::task::block_in_place(|| poll::until("the consumer has its queues", LIMIT, has_all));
    }

    /// Returns whether the consumer has received every acknowledged message.
    pub fn has_all(&self, topic: &str, promises: &Promises) -> bool {
        let consumed = self.consumed.lock().unwrap();
        let accepted = promises.iter().filter(|(_, promise)| promise.told == Told::Accepted);
        accepted
            .into_iter()
            .all(|(body, _)| consumed.contains_key(&(topic.to_owned(), body.clone())))
    }

    /// Every message of a topic, as it is stored and as it was consumed.
    pub fn found(&self, nodes: &Nodes, topic: &str, queues: i32) -> BTreeMap<String, Found> {
        let mut found: BTreeMap<String, Found> = BTreeMap::new();
        for ((_, body), consumed_ms) in
            self.consumed.lock().unwrap().iter().filter(|((of, _), _)| of == topic)
        {
            found.entry(body.clone()).or_default().consumed_ms = Some(*consumed_ms);
        }
        for (group, leader) in GROUPS.iter().zip(nodes.leader_addresses()) {
            let mut wire = Wire::connect(leader.parse().unwrap()).unwrap();
            for queue in 0..queues {
                for record in wire.pull_all(topic, queue, 0).unwrap() {
                    let place = Place { group, queue, offset: record.queue_offset };
                    let found = found.entry(text(&record.body)).or_default();
                    found.places.insert(place);
                    let stored_ms = record.store_timestamp_ms;
                    found.stored_ms =
                        Some(found.stored_ms.map_or(stored_ms, |ms| ms.min(stored_ms)));
                }
            }
        }
        found.retain(|body, _| !body.starts_with(PROBE));
        found
    }
}

fn text(body: &[u8]) -> String {
    String::from_utf8(body.to_vec()).unwrap()
}
