//! Message tracing: clients record who sent and who consumed a message, and operators query the trace with
//! `queryMsgTraceById`.
//!
//! Invariant: tracing never blocks or fails the traced operation. While brokers do not accept trace records, a bounded
//! number is queued and the rest are dropped.

pub mod record;

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use raftmq_base::clock;
use raftmq_protocol::names::{self, TRACE_TOPIC};
use raftmq_protocol::properties;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

use self::record::{Record, TraceContext};
use super::consumer::{ConsumeResult, ListenerFuture};
use super::error::ClientError;
use super::instance::Client;
use super::message::{Message, ReceivedMessage, SendResult};
use super::producer::{Producer, ProducerOptions};

/// The producer group of traces, as Java's clients name it.
const GROUP: &str = "_INNER_TRACE_PRODUCER";
/// Maximum number of trace records queued for the sending task.
const WAITING_MAX: usize = 2_048;
/// Maximum number of trace records per message.
const RECORDS_MAX: usize = 20;
/// Maximum body size of a trace message.
const BODY_BYTES_MAX: usize = 128_000;
/// Maximum size of a trace message's keys, which must fit in a property.
const KEYS_BYTES_MAX: usize = 16_384;
/// Maximum time that a trace record is buffered before it is sent.
const SEND_AFTER: Duration = Duration::from_secs(5);

/// Records traces of sent and consumed messages. Cheap to clone.
///
/// ```no_run
/// use raftmq_client::{
///     Client, ClientOptions, ConsumeResult, ConsumerOptions, Producer, ProducerOptions, PushConsumer,
///     Tracer,
/// };
///
/// # async fn example() -> Result<(), raftmq_client::ClientError> {
/// let client = Client::start(ClientOptions::new("127.0.0.1:9876")).await?;
/// let tracer = Tracer::start(&client)?;
/// let producer = Producer::start(&client, ProducerOptions::new("orders"))?.with_tracer(&tracer);
/// let listener = tracer.listener("billing", |messages| async move {
///     println!("{} messages", messages.len());
///     ConsumeResult::Success
/// });
/// let options = ConsumerOptions::new("billing").subscribe("Orders", "*");
/// let consumer = PushConsumer::start(&client, options, listener).await?;
/// # consumer.shutdown().await;
/// # producer.shutdown().await;
/// // Sends what is not sent yet.
/// tracer.flush().await?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Tracer {
    client: Client,
    events: mpsc::Sender<Event>,
}

enum Event {
    Record(Record),
    /// Sends all earlier records immediately.
    Flush(oneshot::Sender<Result<(), ClientError>>),
}

impl Tracer {
    /// Starts a tracer that writes to the brokers' default trace topic.
    ///
    /// # Errors
    /// As [`Tracer::start_in`].
    pub fn start(client: &Client) -> Result<Tracer, ClientError> {
        Self::start_in(client, TRACE_TOPIC)
    }

    /// Starts to write traces to another topic: see the broker's `msgTraceTopicName`.
    ///
    /// # Errors
    /// When the topic's name is invalid.
    pub fn start_in(client: &Client, topic: &str) -> Result<Tracer, ClientError> {
        names::validate_topic(topic)
            .map_err(|error| ClientError::IllegalArgument(error.to_string()))?;
        let producer = Producer::start(client, ProducerOptions::new(GROUP))?;
        let (events, waiting) = mpsc::channel(WAITING_MAX);
        tokio::spawn(send_all(producer, topic.to_owned(), waiting));
        Ok(Tracer { client: client.clone(), events })
    }

    /// Wraps the listener of a consumer in `group` so that its messages are traced.
    pub fn listener<L, F>(
        &self,
        group: &str,
        listener: L,
    ) -> impl Fn(Arc<[ReceivedMessage]>) -> ListenerFuture + Send + Sync + use<L, F>
    where
        L: Fn(Arc<[ReceivedMessage]>) -> F + Send + Sync + 'static,
        F: Future<Output = ConsumeResult> + Send + 'static,
    {
        let (tracer, group, listener) = (self.clone(), Arc::<str>::from(group), Arc::new(listener));
        move |messages| {
            let (tracer, group, listener) = (tracer.clone(), group.clone(), listener.clone());
            Box::pin(async move {
                let traced = || messages.iter().filter(|message| is_traced(message));
                let call = tracer.client.unique_id();
                let (at_ms, began) = (clock::now_ms(), Instant::now());
                let mut begun = TraceContext { group: &group, at_ms, took: Duration::ZERO };
                traced().for_each(|message| tracer.add(record::offered(message, &call, &begun)));
                let result = listener(messages.clone()).await;
                begun.took = began.elapsed();
                begun.at_ms = clock::now_ms();
                traced().for_each(|message| {
                    tracer.add(record::consumed(message, &call, result, &begun));
                });
                result
            })
        }
    }

    /// Sends the records that are not sent yet.
    ///
    /// # Errors
    /// When some records could not be sent since the last flush. Those records are lost.
    pub async fn flush(&self) -> Result<(), ClientError> {
        let (done, sent) = oneshot::channel();
        let asked = self.events.send(Event::Flush(done)).await;
        // The sending task outlives its tracers except at runtime shutdown, when the result no longer matters.
        if asked.is_err() { Ok(()) } else { sent.await.unwrap_or(Ok(())) }
    }

    /// Records traces of sent messages. A batch's result contains one id per message.
    pub(super) fn sent(
        &self,
        group: &str,
        messages: &[Message],
        result: &SendResult,
        (at_ms, took): (i64, Duration),
    ) {
        let begun = TraceContext { group, at_ms, took };
        let ids = result.message_id.split(',').zip(result.offset_message_id.split(','));
        for (message, ids) in messages.iter().zip(ids) {
            self.add(record::sent(message, ids, result, &begun));
        }
    }

    fn add(&self, record: Record) {
        if self.events.try_send(Event::Record(record)).is_err() {
            tracing::debug!("trace record dropped: the queue is full");
        }
    }
}

/// Returns false if the broker disabled tracing for the message.
fn is_traced(message: &ReceivedMessage) -> bool {
    message.property(properties::TRACE_ON) != Some("false")
}

/// The batch of records for the next trace message.
#[derive(Default)]
struct TraceBatch {
    records: usize,
    text: String,
    /// Deduplicated keys, because a query returns a message once per occurrence of the key.
    keys: BTreeSet<String>,
    keys_bytes: usize,
}

impl TraceBatch {
    fn has_room_for(&self, record: &Record) -> bool {
        self.records < RECORDS_MAX
            && self.text.len() + record.text.len() <= BODY_BYTES_MAX
            && self.keys_bytes + record.keys.len() < KEYS_BYTES_MAX
    }

    fn add(&mut self, record: &Record) {
        self.records += 1;
        self.text.push_str(&record.text);
        self.keys_bytes += record.keys.len() + 1;
        let keys = record.keys.split(' ').filter(|key| !key.is_empty());
        self.keys.extend(keys.map(str::to_owned));
    }

    async fn send(&mut self, producer: &Producer, topic: &str) -> Result<(), ClientError> {
        if self.records == 0 {
            return Ok(());
        }
        let TraceBatch { text, keys, records, .. } = std::mem::take(self);
        let keys = Vec::from_iter(keys).join(" ");
        let sent = producer.send(&Message::new(topic, text).with_key(&keys)).await;
        if let Err(error) = &sent {
            tracing::warn!(topic, records, %error, "trace records lost");
        }
        sent.map(drop)
    }
}

/// Sends records until all tracers are dropped.
async fn send_all(producer: Producer, topic: String, mut events: mpsc::Receiver<Event>) {
    let mut next = TraceBatch::default();
    let mut due = Instant::now();
    let mut all_sent = Ok(());
    loop {
        let event = tokio::select! {
            event = events.recv() => event,
            () = sleep_until(due), if next.records > 0 => {
                all_sent = all_sent.and(next.send(&producer, &topic).await);
                continue;
            }
        };
        match event {
            Some(Event::Record(record)) => {
                if !next.has_room_for(&record) {
                    all_sent = all_sent.and(next.send(&producer, &topic).await);
                }
                if next.records == 0 {
                    due = Instant::now() + SEND_AFTER;
                }
                next.add(&record);
            }
            Some(Event::Flush(done)) => {
                all_sent = all_sent.and(next.send(&producer, &topic).await);
                // The caller of `flush` may have stopped waiting.
                let _ = done.send(std::mem::replace(&mut all_sent, Ok(())));
            }
            None => break,
        }
    }
    // `send` has already logged any failure.
    let _ = next.send(&producer, &topic).await;
    producer.shutdown().await;
}
