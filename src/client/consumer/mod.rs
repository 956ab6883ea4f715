//! A push consumer. It delivers each message at least once, concurrently or in order. The members of a group share
//! the messages, or each member receives all of them (broadcast).
//!
//! A consumer has three kinds of tasks. The coordinator distributes the group's queues and commits offsets. Each
//! queue has a puller, which keeps a bounded number of messages in flight. Listener calls run in tasks of their own,
//! limited by permits.
//!
//! If the listener wants a message later, the consumer sends it back. The broker stores it again in the group's
//! retry topic, to which every consumer of the group subscribes, and delivers it after a delay. Until then the
//! queue's committed offset stays before the message. While no broker takes the message back, this process offers it
//! again after a pause. A consumer in order sends back only messages that it gives up: every other message blocks
//! its queue.
//!
//! Instead of using a listener, the application may poll, see [`LitePullConsumer`], or acknowledge each message, see
//! [`PopConsumer`].
//!
//! A broadcast consumer consumes every queue, keeps its offsets in a file, and skips messages that its listener
//! refuses.

mod allocate;
mod assigned;
mod buffer;
mod control;
mod coordinator;
mod deliver;
mod describe;
mod in_order;
mod lite_pull;
mod local_offsets;
mod locks;
mod pop;
mod process_queue;
mod puller;
mod rates;
mod subscriptions;
mod unused_locks;

use std::collections::BTreeMap;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use raftmq_base::clock;
use raftmq_protocol::heartbeat::{
    ConsumeFromWhere, ConsumeType, ConsumerData, MessageModel, SubscriptionData,
};
use tokio::sync::{Semaphore, mpsc, oneshot};

pub use self::lite_pull::{LitePullConsumer, LitePullOptions};
pub use self::pop::{PopConsumer, PopOptions, PoppedMessage};
pub use allocate::averagely as allocate_averagely;

use self::assigned::Assigned;
use self::buffer::Buffer;
use self::control::Control;
use self::in_order::Turns;
use self::local_offsets::LocalOffsets;
use self::puller::Puller;
use self::rates::Rates;
use self::subscriptions::{SQL92_MARK, check_with_brokers, subscriptions};
use self::unused_locks::UnusedLocks;
use super::error::ClientError;
use super::instance::{Client, Inquiry};
use super::message::ReceivedMessage;

/// The listener's result for its messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsumeResult {
    /// The messages are consumed.
    Success,
    /// The messages are to be offered again later. The delay grows with each attempt, and the group's settings limit
    /// the number of attempts.
    Later,
    /// As [`ConsumeResult::Later`], with the delay of this level of the broker.
    LaterAtLevel(i32),
    /// The messages go to the group's dead letter topic.
    GiveUp,
}

impl ConsumeResult {
    /// The delay level with which messages are sent back; none if they are consumed.
    fn delay_level(self) -> Option<i32> {
        match self {
            ConsumeResult::Success => None,
            ConsumeResult::Later => Some(0),
            ConsumeResult::LaterAtLevel(level) => Some(level.max(0)),
            ConsumeResult::GiveUp => Some(-1),
        }
    }
}

/// The offset at which a group begins a queue for which it has none yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsumeFrom {
    /// At the end of the queue. A young queue is consumed from its first message: otherwise the group would skip
    /// messages that were sent to a new topic, or to new queues, before it noticed them.
    Last,
    /// At the oldest message that is kept.
    First,
    /// At the first message that was stored at or after this time, in milliseconds since 1970.
    Timestamp(i64),
}

/// Settings of a push consumer.
#[derive(Debug, Clone)]
pub struct ConsumerOptions {
    /// The consumer group.
    pub group: String,
    /// Topics with their tag expressions: `*`, or `TagA || TagB`. For SQL92 expressions see
    /// [`ConsumerOptions::subscribe_sql`].
    pub subscriptions: BTreeMap<String, String>,
    /// Where a group without offsets begins.
    pub consume_from: ConsumeFrom,
    /// Whether each message goes to one member of the group or to all.
    pub model: MessageModel,
    /// Whether the listener gets the messages of a queue one after the other. A message wanted later blocks its
    /// queue until it is consumed, or has used up its attempts and is in the dead letter topic.
    pub in_order: bool,
    /// The folder in which broadcast consumers keep their offsets, by instance name and group. Each process needs
    /// its own, permanent instance name.
    pub offsets_directory: PathBuf,
    /// The most concurrent listener calls.
    pub concurrency: usize,
    /// The most messages in one listener call.
    pub consume_batch_max: usize,
    /// The most messages in one pull.
    pub pull_batch_max: u32,
    /// The most messages in flight from one queue. Its puller waits when they are reached.
    pub queue_messages_max: usize,
    /// The most bytes in flight from one queue.
    pub queue_bytes_max: usize,
    /// The largest distance between the oldest and the newest offset in flight of one queue.
    pub queue_span_max: i64,
    /// Whether messages wanted later are sent back to the broker. Otherwise this process offers them again until
    /// they are consumed.
    pub send_back: bool,
    /// The number of attempts after the first one. If it is none, the group's settings apply, and a consumer in
    /// order has no limit.
    pub max_reconsume_times: Option<i32>,
    /// The pause before this process offers messages again.
    pub later_pause: Duration,
    /// The interval between commits of offsets.
    pub commit_interval: Duration,
    /// The interval between checks of the distribution of queues.
    pub rebalance_interval: Duration,
    /// How long a broker may hold a pull that finds no messages.
    pub suspend: Duration,
    /// How long a shutdown waits for running listener calls.
    pub shutdown_timeout: Duration,
}

impl ConsumerOptions {
    /// The official clients' defaults, for a group.
    pub fn new(group: impl Into<String>) -> ConsumerOptions {
        ConsumerOptions {
            group: group.into(),
            subscriptions: BTreeMap::new(),
            consume_from: ConsumeFrom::Last,
            model: MessageModel::Clustering,
            in_order: false,
            offsets_directory: default_offsets_directory(),
            concurrency: 20,
            consume_batch_max: 1,
            pull_batch_max: 32,
            queue_messages_max: 1000,
            queue_bytes_max: 100 * 1024 * 1024,
            queue_span_max: 2000,
            send_back: true,
            max_reconsume_times: None,
            later_pause: Duration::from_secs(1),
            commit_interval: Duration::from_secs(5),
            rebalance_interval: Duration::from_secs(20),
            suspend: Duration::from_secs(15),
            shutdown_timeout: Duration::from_secs(5),
        }
    }

    /// Subscribes to one more topic.
    #[must_use]
    pub fn subscribe(mut self, topic: impl Into<String>, expression: &str) -> ConsumerOptions {
        self.subscriptions.insert(topic.into(), expression.to_owned());
        self
    }

    /// Subscribes to one more topic, with an SQL92 expression over the messages' properties.
    ///
    /// ```
    /// use raftmq_client::ConsumerOptions;
    ///
    /// let options = ConsumerOptions::new("billing")
    ///     .subscribe_sql("Orders", "region IN ('north', 'east') AND amount BETWEEN 100 AND 999");
    /// assert!(options.subscriptions.contains_key("Orders"));
    /// ```
    #[must_use]
    pub fn subscribe_sql(mut self, topic: impl Into<String>, expression: &str) -> ConsumerOptions {
        self.subscriptions.insert(topic.into(), format!("{SQL92_MARK}{expression}"));
        self
    }
}

/// The control channel of a consumer with a listener, which never gets requests.
fn nobody_asks() -> mpsc::Receiver<Control> {
    mpsc::channel(1).1
}

fn default_offsets_directory() -> PathBuf {
    let home = std::env::var_os("HOME").unwrap_or_default();
    Path::new(&home).join(".rocketmq_offsets")
}

/// A running call of a listener.
pub(super) type Listening = Pin<Box<dyn Future<Output = ConsumeResult> + Send>>;
type Listener = dyn Fn(Arc<[ReceivedMessage]>) -> Listening + Send + Sync;

/// Data that the coordinator and the pullers share.
struct Shared {
    client: Client,
    options: ConsumerOptions,
    consume_type: ConsumeType,
    /// Subscriptions by topic, including the group's retry topic.
    subscriptions: BTreeMap<String, SubscriptionData>,
    /// Rates by topic, for every subscription.
    rates: BTreeMap<String, Arc<Rates>>,
    listener: Box<Listener>,
    /// Permits for concurrent listener calls.
    permits: Arc<Semaphore>,
    /// The right to call the listener, for each queue that is consumed in order.
    turns: Turns,
    unused_locks: UnusedLocks,
    /// Only in a broadcast consumer.
    local_offsets: Option<LocalOffsets>,
    /// The messages that wait for a poll; only in a consumer that is polled.
    buffer: Option<Arc<Buffer>>,
    /// Whether the consumer commits offsets by itself.
    auto_commit: bool,
    /// The queues to consume, if the application names them.
    assigned: Option<Assigned>,
    started_ms: i64,
}

impl Shared {
    /// Adds the group to the client's heartbeats. Returns the data that coordinator and pullers share, and the
    /// channel on which operators' questions arrive.
    fn join<L, F>(
        client: &Client,
        options: ConsumerOptions,
        consume_type: ConsumeType,
        listener: L,
    ) -> Result<(Shared, mpsc::Receiver<Inquiry>), ClientError>
    where
        L: Fn(Arc<[ReceivedMessage]>) -> F + Send + Sync + 'static,
        F: Future<Output = ConsumeResult> + Send + 'static,
    {
        let has_retry_topic =
            options.model == MessageModel::Clustering && consume_type == ConsumeType::Passively;
        let subscriptions = subscriptions(&options, has_retry_topic)?;
        let local_offsets = match options.model {
            MessageModel::Broadcasting => {
                let instance = &client.shared.options.instance_name;
                Some(LocalOffsets::open(&options.offsets_directory, instance, &options.group)?)
            }
            MessageModel::Clustering => None,
        };
        let data = ConsumerData {
            consume_from_where: match options.consume_from {
                ConsumeFrom::Last => ConsumeFromWhere::LastOffset,
                ConsumeFrom::First => ConsumeFromWhere::FirstOffset,
                ConsumeFrom::Timestamp(_) => ConsumeFromWhere::Timestamp,
            },
            consume_type,
            group_name: options.group.clone(),
            message_model: options.model,
            subscription_data_set: subscriptions.values().cloned().collect(),
            unit_mode: false,
        };
        let questions = client.add_consumer(data)?;
        let shared = Shared {
            client: client.clone(),
            consume_type,
            permits: Arc::new(Semaphore::new(options.concurrency.max(1))),
            listener: Box::new(move |messages| Box::pin(listener(messages))),
            rates: subscriptions
                .keys()
                .map(|topic| (topic.clone(), Arc::new(Rates::new())))
                .collect(),
            subscriptions,
            turns: Turns::default(),
            unused_locks: UnusedLocks::default(),
            local_offsets,
            buffer: None,
            auto_commit: true,
            assigned: None,
            started_ms: clock::now_ms(),
            options,
        };
        Ok((shared, questions))
    }

    /// Gives up the queue of a puller.
    fn abandon(&self, puller: &Arc<Puller>) {
        puller.abandon();
        self.buffer.iter().for_each(|buffer| buffer.forget(puller));
    }

    fn is_broadcast(&self) -> bool {
        self.options.model == MessageModel::Broadcasting
    }

    /// Whether this consumer must hold the lock of each queue that it consumes.
    fn locks(&self) -> bool {
        self.options.in_order && !self.is_broadcast()
    }
}

/// A push consumer. It stops when dropped; [`PushConsumer::shutdown`] also commits the offsets.
pub struct PushConsumer {
    stop: Option<oneshot::Sender<()>>,
    coordinator: tokio::task::JoinHandle<()>,
}

impl PushConsumer {
    /// Joins the group and begins to consume.
    ///
    /// # Errors
    /// When a name or an expression is invalid, or the client already has a consumer in this group.
    pub async fn start<L, F>(
        client: &Client,
        options: ConsumerOptions,
        listener: L,
    ) -> Result<PushConsumer, ClientError>
    where
        L: Fn(Arc<[ReceivedMessage]>) -> F + Send + Sync + 'static,
        F: Future<Output = ConsumeResult> + Send + 'static,
    {
        check_with_brokers(client, &options).await?;
        let (shared, questions) = Shared::join(client, options, ConsumeType::Passively, listener)?;
        let (stop, stopped) = oneshot::channel();
        let coordinator =
            tokio::spawn(coordinator::run(Arc::new(shared), stopped, nobody_asks(), questions));
        Ok(PushConsumer { stop: Some(stop), coordinator })
    }

    /// Stops pulling, waits for running listener calls, commits the offsets and leaves the group.
    pub async fn shutdown(mut self) {
        if let Some(stop) = self.stop.take() {
            // The coordinator may have ended by itself, and then there is nothing to stop.
            let _ = stop.send(());
        }
        if let Err(error) = self.coordinator.await {
            tracing::warn!(%error, "the consumer's coordinator ended abnormally");
        }
    }
}
