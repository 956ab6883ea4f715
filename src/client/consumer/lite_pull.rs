//! A consumer that the application polls. Its queues are assigned by group rebalancing, or manually.
//!
//! Invariant: messages that a poll returned are committed only after the next poll began, or when the application
//! commits.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use raftmq_protocol::code::request;
use raftmq_protocol::front_end::ONLY_FORWARD;
use raftmq_protocol::heartbeat::ConsumeType;
use raftmq_protocol::queue::MessageQueue;
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::assigned::ManualAssignment;
use super::buffer::Buffer;
use super::control::Control;
use super::subscriptions::check_with_brokers;
use super::{ClientError, ConsumeResult, ConsumerOptions, Shared, coordinator, puller};
use crate::instance::Client;
use crate::leader::Timeouts;
use crate::message::ReceivedMessage;

/// Capacity of the channel for application requests to the coordinator.
const CONTROLS_MAX: usize = 16;
const COMMIT_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
/// Long enough for an election.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(10);

/// Settings of a polling consumer.
#[derive(Debug, Clone)]
pub struct LitePullOptions {
    /// Group, subscriptions and limits. Settings of listeners have no effect.
    pub consumer: ConsumerOptions,
    /// Maximum number of messages per poll.
    pub poll_messages_max: usize,
    /// Whether offsets are committed while the application continues to poll. Otherwise only
    /// [`LitePullConsumer::commit`] commits them.
    pub auto_commit: bool,
}

impl LitePullOptions {
    /// Returns the official clients' default settings for `group`.
    pub fn new(group: impl Into<String>) -> LitePullOptions {
        let mut consumer = ConsumerOptions::new(group);
        consumer.pull_batch_max = 10;
        consumer.suspend = Duration::from_secs(20);
        consumer.send_back = false;
        LitePullOptions { consumer, poll_messages_max: 10, auto_commit: true }
    }

    /// Subscribes to one more topic.
    #[must_use]
    pub fn subscribe(mut self, topic: impl Into<String>, expression: &str) -> LitePullOptions {
        self.consumer = self.consumer.subscribe(topic, expression);
        self
    }

    /// Subscribes to one more topic, as [`ConsumerOptions::subscribe_sql`].
    #[must_use]
    pub fn subscribe_sql(mut self, topic: impl Into<String>, expression: &str) -> LitePullOptions {
        self.consumer = self.consumer.subscribe_sql(topic, expression);
        self
    }
}

/// A consumer that is polled. Stops when dropped; [`LitePullConsumer::shutdown`] also commits.
pub struct LitePullConsumer {
    shared: Arc<Shared>,
    buffer: Arc<Buffer>,
    control: mpsc::Sender<Control>,
    stop: Option<oneshot::Sender<()>>,
    coordinator: tokio::task::JoinHandle<()>,
    options: LitePullOptions,
}

impl LitePullConsumer {
    /// Joins the group, whose members share the queues of the topics subscribed to.
    ///
    /// # Errors
    /// When a name or an expression is invalid, or the client already has a consumer in this group.
    pub async fn start(
        client: &Client,
        options: LitePullOptions,
    ) -> Result<LitePullConsumer, ClientError> {
        check_with_brokers(client, &options.consumer).await?;
        LitePullConsumer::begin(client, options, None)
    }

    /// Consumes these queues, regardless of the other members of the group. The subscriptions give the tag
    /// expressions for their topics. A topic without a subscription is consumed as a whole.
    ///
    /// # Errors
    /// As [`LitePullConsumer::start`].
    pub async fn start_assigned(
        client: &Client,
        mut options: LitePullOptions,
        queues: BTreeSet<MessageQueue>,
    ) -> Result<LitePullConsumer, ClientError> {
        for queue in &queues {
            let subscriptions = &mut options.consumer.subscriptions;
            subscriptions.entry(queue.topic.clone()).or_insert_with(|| "*".to_owned());
        }
        check_with_brokers(client, &options.consumer).await?;
        LitePullConsumer::begin(client, options, Some(queues))
    }

    fn begin(
        client: &Client,
        options: LitePullOptions,
        assigned: Option<BTreeSet<MessageQueue>>,
    ) -> Result<LitePullConsumer, ClientError> {
        let mut consumer = options.consumer.clone();
        // Without a retry topic no message can be sent back.
        (consumer.in_order, consumer.send_back) = (false, false);
        let buffer = Arc::new(Buffer::default());
        let nobody = |_| std::future::ready(ConsumeResult::Later);
        let (mut shared, questions) =
            Shared::join(client, consumer, ConsumeType::Actively, nobody)?;
        shared.buffer = Some(buffer.clone());
        shared.auto_commit = options.auto_commit;
        shared.assigned = assigned.map(ManualAssignment::new);
        let shared = Arc::new(shared);
        let (control, controls) = mpsc::channel(CONTROLS_MAX);
        let (stop, stopped) = oneshot::channel();
        let coordinator =
            tokio::spawn(coordinator::run(shared.clone(), stopped, controls, questions));
        Ok(LitePullConsumer { shared, buffer, control, stop: Some(stop), coordinator, options })
    }

    /// Returns the next messages of one queue, in order, or no messages if the time limit passes. Messages of the
    /// previous poll count as consumed.
    pub async fn poll(&self, limit: Duration) -> Vec<ReceivedMessage> {
        self.buffer.consumed();
        let taken = timeout(limit, self.buffer.take(self.options.poll_messages_max)).await;
        taken.unwrap_or_default()
    }

    /// Commits the offsets of all messages polled so far. A commit that fails at the broker is retried later.
    ///
    /// # Errors
    /// When the consumer has shut down.
    pub async fn commit(&self) -> Result<(), ClientError> {
        self.buffer.consumed();
        self.ask(Control::Commit).await
    }

    /// Takes the last error of the pulls, rebalances and commits that run in the background.
    #[doc(hidden)]
    pub fn take_error(&self) -> Option<ClientError> {
        self.shared.last_error.lock().take()
    }

    /// Commits an offset, unless the group has a higher one. Returns once the broker has stored it.
    #[doc(hidden)]
    pub async fn commit_at_least(
        &self,
        queue: &MessageQueue,
        offset: i64,
    ) -> Result<(), ClientError> {
        let ask = puller::queue_ask(request::UPDATE_CONSUMER_OFFSET, queue)
            .with("consumerGroup", &self.shared.options.group)
            .with("commitOffset", offset)
            .with(ONLY_FORWARD, true);
        let limits = Timeouts { attempt: COMMIT_ATTEMPT_TIMEOUT, whole: COMMIT_TIMEOUT };
        self.shared
            .client
            .ask_leader(&queue.topic, &queue.broker_name, &ask, limits)
            .await
            .map(drop)
    }

    /// Seeks an assigned queue to `offset`.
    ///
    /// # Errors
    /// When the queue is not assigned, or does not contain the offset.
    pub async fn seek(&self, queue: &MessageQueue, offset: i64) -> Result<(), ClientError> {
        let (first, end) = (self.first_offset(queue).await?, self.end_offset(queue).await?);
        if !(first..=end).contains(&offset) {
            let what = format!("offset {offset} of {queue:?} is not within {first} and {end}");
            return Err(ClientError::IllegalArgument(what));
        }
        self.ask(|done| Control::Seek(queue.clone(), offset, done)).await?
    }

    /// Stops pulling these queues until they are resumed. Messages that were pulled before are still returned by
    /// polls. Queues that are not assigned are ignored. A queue that goes to another member and comes back is no
    /// longer paused.
    ///
    /// # Errors
    /// When the consumer has shut down.
    pub async fn pause(&self, queues: BTreeSet<MessageQueue>) -> Result<(), ClientError> {
        self.ask(|done| Control::Pause(queues, true, done)).await
    }

    /// Resumes pulling these queues, at their last offset or at that of a later [`LitePullConsumer::seek`].
    ///
    /// # Errors
    /// When the consumer has shut down.
    pub async fn resume(&self, queues: BTreeSet<MessageQueue>) -> Result<(), ClientError> {
        self.ask(|done| Control::Pause(queues, false, done)).await
    }

    /// The queues that this consumer consumes now.
    ///
    /// # Errors
    /// When the consumer has shut down.
    pub async fn assignment(&self) -> Result<BTreeSet<MessageQueue>, ClientError> {
        self.ask(Control::Assignment).await
    }

    /// Replaces the set of queues to consume.
    ///
    /// # Errors
    /// When this consumer's queues are assigned by rebalancing, or a queue belongs to a topic that the consumer was not
    /// started with.
    pub async fn assign(&self, queues: BTreeSet<MessageQueue>) -> Result<(), ClientError> {
        let illegal = |what: String| Err(ClientError::IllegalArgument(what));
        let Some(assigned) = &self.shared.assigned else {
            return illegal(
                "this consumer gets its queues from its group; use start_assigned to choose them"
                    .to_owned(),
            );
        };
        let known = |queue: &&MessageQueue| self.shared.subscriptions.contains_key(&queue.topic);
        if let Some(queue) = queues.iter().find(|queue| !known(queue)) {
            return illegal(format!("this consumer was started without topic {}", queue.topic));
        }
        assigned.replace(queues);
        self.ask(Control::Reassigned).await
    }

    /// All queues of a topic.
    ///
    /// # Errors
    /// When the topic has no route.
    pub async fn queues(&self, topic: &str) -> Result<Vec<MessageQueue>, ClientError> {
        Ok(self.shared.client.shared.routes.for_reading(topic).await?.subscribe.clone())
    }

    /// The offset of a queue's oldest message.
    ///
    /// # Errors
    /// When the broker does not answer the request.
    pub async fn first_offset(&self, queue: &MessageQueue) -> Result<i64, ClientError> {
        puller::min_offset(&self.shared, queue).await
    }

    /// The offset that the queue's next message gets.
    ///
    /// # Errors
    /// When the broker does not answer the request.
    pub async fn end_offset(&self, queue: &MessageQueue) -> Result<i64, ClientError> {
        puller::max_offset(&self.shared, queue).await
    }

    /// The offset of a queue's first message at or after a time in milliseconds since 1970.
    ///
    /// # Errors
    /// When the broker does not answer the request.
    pub async fn offset_at(&self, queue: &MessageQueue, time_ms: i64) -> Result<i64, ClientError> {
        puller::offset_at(&self.shared, queue, time_ms).await
    }

    /// The group's committed offset for a queue.
    ///
    /// # Errors
    /// When the broker does not answer the request.
    pub async fn committed(&self, queue: &MessageQueue) -> Result<Option<i64>, ClientError> {
        puller::stored_offset(&self.shared, queue).await
    }

    /// Leaves the group. All polled messages count as consumed, and their offsets are committed unless the
    /// application commits itself.
    pub async fn shutdown(mut self) {
        self.buffer.consumed();
        if let Some(stop) = self.stop.take() {
            // The coordinator may have ended by itself, and then there is nothing to stop.
            let _ = stop.send(());
        }
        if let Err(error) = self.coordinator.await {
            tracing::warn!(%error, "the consumer's coordinator ended abnormally");
        }
    }

    async fn ask<T>(
        &self,
        control: impl FnOnce(oneshot::Sender<T>) -> Control,
    ) -> Result<T, ClientError> {
        let ended = || ClientError::IllegalArgument("this consumer has ended".to_owned());
        let (done, answer) = oneshot::channel();
        self.control.send(control(done)).await.map_err(|_| ended())?;
        answer.await.map_err(|_| ended())
    }
}
