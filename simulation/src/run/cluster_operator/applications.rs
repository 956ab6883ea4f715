//! The applications that run while the operator changes the cluster: one with an ordered topic, and one whose consumer
//! group begins at the end of its queues.
//!
//! Invariant: a message is owed to a consumer group if it was acknowledged after the group had subscribed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftmq_client::{
    Client, ClientOptions, ConsumeFrom, ConsumeResult, ConsumerOptions, Message, Producer,
    ProducerOptions, PushConsumer, ReceivedMessage,
};
use tokio::time::{Instant, sleep, sleep_until};

use super::{POLL_INTERVAL, until};
use crate::cluster::{Cluster, NAME_SERVER};

pub const ORDERS: &str = "site-orders";
pub const REFUNDS: &str = "site-refunds";
pub const ORDERED: &str = "site-bookings";
const NO_SKIP: &str = "a consumer group gets all that was sent after it subscribed";
const IN_ORDER: &str = "a key's messages are consumed in the order of their sends";
const SERVED: &str = "the applications are served while the cluster changes";
/// More than the topic has queues.
const KEYS: usize = 12;
/// How long the ordered consumer stalls to build a backlog. A retirement that does not drain ends sooner.
const STALL: Duration = Duration::from_secs(8);

/// What was sent and consumed.
#[derive(Default)]
struct Progress {
    /// The number of plain messages that were sent.
    sent: usize,
    /// The acknowledged plain messages that are not consumed yet, with their broker groups.
    owed: BTreeMap<usize, String>,
    consumed: BTreeSet<usize>,
    /// By key, how many ordered messages were acknowledged, and how many consumed.
    keys: [(usize, usize); KEYS],
    is_ending: bool,
    /// The ordered consumer stalls at the next message of this broker group.
    stalls_in: Option<&'static str>,
    stalled: Option<(&'static str, Instant)>,
}

pub struct Applications {
    cluster: Arc<Cluster>,
    progress: Arc<Mutex<Progress>>,
    producer: Producer,
    consumers: Mutex<Vec<PushConsumer>>,
    _ordered_consumer: PushConsumer,
}

/// Starts a client that gets new routes well within `drainTimeoutMs`.
pub async fn client(instance: &str) -> Client {
    let mut options = ClientOptions::new(NAME_SERVER).with_instance_name(instance);
    options.route_interval = Duration::from_millis(500);
    crate::clients::start(options).await.expect("it has a name server")
}

async fn producer(name: &str) -> Producer {
    Producer::start(&client(name).await, ProducerOptions::new(name)).expect("the name is valid")
}

fn number_of(message: &ReceivedMessage) -> usize {
    usize::from_be_bytes(message.body[..].try_into().expect("only this file sends to its topics"))
}

impl Applications {
    /// Starts the ordered application, which runs to the end.
    pub async fn start(cluster: &Arc<Cluster>) -> Applications {
        let progress = Arc::<Mutex<Progress>>::default();
        drop(tokio::spawn(send_in_order(
            Arc::clone(cluster),
            producer("bookers").await,
            Arc::clone(&progress),
        )));
        let mut options = ConsumerOptions::new("accountants").subscribe(ORDERED, "*");
        (options.in_order, options.consume_from) = (true, ConsumeFrom::First);
        options.commit_interval = Duration::from_secs(1);
        let shared = (Arc::clone(cluster), Arc::clone(&progress));
        let listener = move |messages: Arc<[ReceivedMessage]>| {
            let (cluster, progress) = shared.clone();
            async move {
                for message in messages.iter() {
                    consume_in_order(&cluster, &progress, message).await;
                }
                ConsumeResult::Success
            }
        };
        let consumer = PushConsumer::start(&client("accountant").await, options, listener).await;
        Applications {
            cluster: Arc::clone(cluster),
            progress,
            producer: producer("shop").await,
            consumers: Mutex::default(),
            _ordered_consumer: consumer.expect("the options are valid"),
        }
    }

    /// Plays a rolling deployment: for a while, only one of a group's two instances subscribes to a further topic.
    pub async fn deploy_new_subscription(&self) -> Option<()> {
        let old = self.consume("clerk-1", &[ORDERS]).await;
        self.send(ORDERS, |_| true).await?;
        let first = self.consume("clerk-2", &[ORDERS, REFUNDS]).await;
        self.send(REFUNDS, |_| true).await?;
        // The first instance commits its queues, while nobody reads those of the old one.
        sleep(Duration::from_secs(6)).await;
        old.shutdown().await;
        let second = self.consume("clerk-1", &[ORDERS, REFUNDS]).await;
        *self.consumers.lock() = vec![first, second];
        self.all_are_consumed().await
    }

    pub async fn stop_consumers(&self) {
        let consumers = std::mem::take(&mut *self.consumers.lock());
        for consumer in consumers {
            consumer.shutdown().await;
        }
    }

    /// Sends until a broker group has got messages, and then starts the stopped consumer group.
    pub async fn resume_after_sends_to(&self, group: &str) -> Option<()> {
        self.send(ORDERS, |name| name == group).await?;
        let consumer = self.consume("clerk-1", &[ORDERS, REFUNDS]).await;
        self.consumers.lock().push(consumer);
        self.all_are_consumed().await
    }

    /// Lets the ordered consumer stall in a broker group, and returns when it does.
    pub async fn build_backlog_in(&self, group: &'static str) -> Option<()> {
        self.progress.lock().stalls_in = Some(group);
        let flows = async || self.progress.lock().stalls_in.map(|it| format!("no key is in {it}"));
        until(&self.cluster, SERVED, flows).await
    }

    /// Checks that every key still takes sends, and that all of them are consumed.
    pub async fn finish(&self) -> Option<()> {
        let before = self.progress.lock().keys;
        let stuck = async || {
            let now = self.progress.lock().keys;
            (0..KEYS)
                .find(|key| now[*key].0 < before[*key].0 + 2)
                .map(|key| format!("key {key} takes no sends"))
        };
        until(&self.cluster, SERVED, stuck).await?;
        self.progress.lock().is_ending = true;
        let lagging = async || {
            let keys = self.progress.lock().keys;
            let lags = keys.iter().any(|(acknowledged, consumed)| consumed < acknowledged);
            lags.then(|| format!("acknowledged and consumed by key: {keys:?}"))
        };
        until(&self.cluster, NO_SKIP, lagging).await
    }

    /// Starts an instance with the official clients' defaults, and returns when the brokers have its heartbeat.
    async fn consume(&self, instance: &str, topics: &[&str]) -> PushConsumer {
        let options = topics
            .iter()
            .fold(ConsumerOptions::new("clerks"), |it, topic| it.subscribe(*topic, "*"));
        let progress = Arc::clone(&self.progress);
        let listener = move |messages: Arc<[ReceivedMessage]>| {
            let mut progress = progress.lock();
            for number in messages.iter().map(number_of) {
                progress.owed.remove(&number);
                progress.consumed.insert(number);
            }
            async { ConsumeResult::Success }
        };
        let consumer = PushConsumer::start(&client(instance).await, options, listener).await;
        // A stock client commits nothing in its first seconds.
        sleep(Duration::from_secs(2)).await;
        consumer.expect("the options are valid")
    }

    /// Sends a message to each queue of a topic, until a broker group that `is_wanted` has acknowledged one.
    async fn send(&self, topic: &str, is_wanted: impl Fn(&str) -> bool) -> Option<()> {
        let missing = async || {
            let mut is_reached = false;
            for queue in self.producer.queues(topic).await.unwrap_or_default() {
                self.progress.lock().sent += 1;
                let number = self.progress.lock().sent;
                let message = Message::new(topic, number.to_be_bytes().to_vec());
                if self.producer.send_to(&message, &queue).await.is_ok() {
                    is_reached |= is_wanted(&queue.broker_name);
                    let mut progress = self.progress.lock();
                    if !progress.consumed.contains(&number) {
                        progress.owed.insert(number, queue.broker_name);
                    }
                }
            }
            (!is_reached).then(|| format!("{topic} takes no sends in the wanted group"))
        };
        until(&self.cluster, SERVED, missing).await
    }

    async fn all_are_consumed(&self) -> Option<()> {
        let owed = async || {
            let owed = &self.progress.lock().owed;
            (!owed.is_empty()).then(|| format!("these never arrive: {owed:?}"))
        };
        until(&self.cluster, NO_SKIP, owed).await
    }
}

/// Sends each key's messages one after the other, and repeats a message until it is acknowledged.
async fn send_in_order(cluster: Arc<Cluster>, producer: Producer, progress: Arc<Mutex<Progress>>) {
    for key in (0..KEYS).cycle().take_while(|_| !progress.lock().is_ending) {
        let number = progress.lock().keys[key].0 * KEYS + key;
        let message = Message::new(ORDERED, number.to_be_bytes().to_vec());
        if let Ok(sent) = producer.send_selected(&message, |queues| key % queues.len()).await {
            cluster.trace.note(format_args!(
                "booking {number} is at {:?}:{}",
                sent.queue, sent.queue_offset
            ));
            progress.lock().keys[key].0 += 1;
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn consume_in_order(
    cluster: &Cluster,
    progress: &Mutex<Progress>,
    message: &ReceivedMessage,
) {
    let stalled = {
        let mut progress = progress.lock();
        if let Some(group) = progress.stalls_in.take_if(|it| *it == message.broker_name) {
            progress.stalled = Some((group, Instant::now() + STALL));
        }
        progress.stalled.filter(|(group, _)| *group == message.broker_name)
    };
    if let Some((_, end)) = stalled {
        sleep_until(end).await;
    }
    cluster.trace.note(format_args!("booking {} is consumed", number_of(message)));
    let (turn, key) = (number_of(message) / KEYS, number_of(message) % KEYS);
    let consumed = &mut progress.lock().keys[key].1;
    if turn > *consumed {
        let what = format!(
            "message {turn} of key {key} overtakes message {consumed} in {}",
            message.broker_name
        );
        cluster.findings.report(IN_ORDER, what);
    }
    *consumed = (turn + 1).max(*consumed);
}
