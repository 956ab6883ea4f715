//! Measures the time from a send to the listener. Messages are sent at a steady rate and received by a push consumer
//! in the same process.
//!
//! All times come from one clock. A message carries the time at which its send began, so its latency is the difference
//! of two readings in this process and does not depend on the brokers' clocks.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftmq_cli_common::progress;
use raftmq_cli_common::sign_in;
use raftmq_client::{
    Client, ClientError, ClientOptions, ClientSecurity, ConsumeFrom, ConsumeResult,
    ConsumerOptions, PopConsumer, PopOptions, PushConsumer, ReceivedMessage,
};
use serde::Serialize;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::BenchError;
use super::arguments::PushArgs;
use super::directory::Directory;
use super::frame::UniqueId;
use super::produce::{LoadOptions, ProduceReport, drive};
use super::recorder::LatencySummary;
use super::report::{ReportData, grouped};
use super::timeline::Timeline;

/// How long to wait for the last messages.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a pop may wait for messages.
const POP_WAIT: Duration = Duration::from_secs(15);
/// A pop returns at most 32 messages, and waits for a commit. The number of pops in flight so limits the rate: with
/// commits of 5 ms, each carries 6,400 messages a second.
const POPS_IN_FLIGHT: usize = 48;
const POLL_PERIOD: Duration = Duration::from_millis(20);
const UNIQUE_KEY: &str = "UNIQ_KEY";

/// Report of `bench push`.
#[derive(Debug, Serialize)]
pub(super) struct PushReport {
    /// Producer results, with latency measured from send to acknowledgement.
    send: ProduceReport,
    group: String,
    /// Messages that reached the listener and were sent within the measured time.
    received: u64,
    /// Acknowledged messages of the run, warm-up included, minus the received ones. At least this many messages are
    /// missing.
    pub missing: u64,
    /// The time from the start of a send to the listener.
    push: LatencySummary,
}

impl PushReport {
    pub(super) fn exit_code(&self) -> ExitCode {
        if self.missing > 0 { ExitCode::FAILURE } else { self.send.exit_code() }
    }
}

impl std::fmt::Display for PushReport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        writeln!(f, "{}", self.send)?;
        writeln!(
            f,
            "received     {} by group {}, {} missing",
            self.received, self.group, self.missing
        )?;
        write!(f, "push         {}", self.push)
    }
}

/// The messages that the listener received.
struct Received {
    /// Origin of the timestamps encoded in message ids.
    start: Instant,
    timeline: Timeline,
    /// All messages of this run, including those outside the measured time.
    all: u64,
    end: Instant,
}

/// Runs `bench push`.
pub(super) async fn run(arguments: &PushArgs) -> Result<(PushReport, ReportData), BenchError> {
    let directory = Directory::new(&arguments.target)?;
    let looking = || format!("bench: looking for the brokers of topic {}", directory.topic());
    let brokers = progress::during(directory.ensure_topic(), looking).await?;
    let name_servers = arguments.target.namesrv.as_deref().ok_or(BenchError::PushNeedsRoutes)?;
    let options = ClientOptions::new(name_servers).with_instance_name("bench");
    let security = ClientSecurity::default().with_credentials(sign_in::credentials()?);
    let client = Client::start_secured(options, security).await?;
    let run = super::run_id();
    let received = Arc::new(Mutex::new(Received::from(Instant::now(), arguments)));
    let listener = listen(&client, arguments, run, received.clone()).await?;
    // The start of the consumer does not belong to the measured time. No message has been sent yet.
    let start = Instant::now();
    *received.lock() = Received::from(start, arguments);
    let drive_by = LoadOptions {
        batch: 1,
        connections: brokers.len(),
        window: brokers.len(),
        rate: Some(arguments.rate),
        clients: 0,
        tags: 0,
        run,
        start,
        endpoints: Vec::new(),
    };
    let (send, _) = drive(&arguments.target, &arguments.load, &drive_by).await?;
    let arrived = async {
        while received.lock().all < send.acknowledged {
            sleep(POLL_PERIOD).await;
        }
    };
    // A message that arrives after this wait counts as missing.
    let coming = || {
        let left = send.acknowledged.saturating_sub(received.lock().all);
        format!("bench: {left} messages are on their way to the listener")
    };
    let _ = progress::during(timeout(DELIVERY_TIMEOUT, arrived), coming).await;
    match listener {
        Listener::Push(consumer) => consumer.shutdown().await,
        Listener::Pop(popping) => drop(popping),
    }
    let mut received = received.lock();
    let end = received.end;
    received.timeline.end_at(end);
    let total = received.timeline.total();
    let missing = send.acknowledged.saturating_sub(received.all);
    let group = arguments.group.clone();
    let report =
        PushReport { send, group, received: total.count(), missing, push: total.summary() };
    let mut report_data = ReportData::of(&received.timeline);
    report_data.title =
        format!("{} messages a second, from send to listener", grouped(arguments.rate));
    report_data.set("topic", &arguments.target.topic);
    report_data.set_brokers(&brokers);
    report_data.set("latency", "from a send's begin to the listener");
    Ok((report, report_data))
}

/// The consumer that receives the messages.
enum Listener {
    Push(PushConsumer),
    /// The tasks end when this is dropped.
    Pop(JoinSet<()>),
}

async fn listen(
    client: &Client,
    arguments: &PushArgs,
    run: u64,
    received: Arc<Mutex<Received>>,
) -> Result<Listener, ClientError> {
    let take = move |message: &ReceivedMessage, now: Instant| {
        let id = message.property(UNIQUE_KEY).and_then(|id| UniqueId::parse(id.as_bytes()));
        if let Some(id) = id.filter(|id| id.run == run) {
            received.lock().take(id.begun(), now);
        }
    };
    if arguments.pop {
        return pop(client, arguments, take).await;
    }
    let mut options =
        ConsumerOptions::new(&arguments.group).subscribe(&arguments.target.topic, "*");
    // Starting at the end of the queues would skip messages that are sent before the group has its offsets.
    options.consume_from = ConsumeFrom::Timestamp(raftmq_base::clock::now_ms());
    let listener = move |messages: Arc<[ReceivedMessage]>| {
        let now = Instant::now();
        messages.iter().for_each(|message| take(message, now));
        std::future::ready(ConsumeResult::Success)
    };
    PushConsumer::start(client, options, listener).await.map(Listener::Push)
}

/// Pops until the run ends. Acknowledgements do not hold up the next pop.
async fn pop(
    client: &Client,
    arguments: &PushArgs,
    take: impl Fn(&ReceivedMessage, Instant) + Clone + Send + 'static,
) -> Result<Listener, ClientError> {
    let mut options = PopOptions::new(&arguments.group).subscribe(&arguments.target.topic, "*");
    options.consumer.consume_from = ConsumeFrom::Last;
    let consumer = Arc::new(PopConsumer::start(client, options).await?);
    // The first pop initializes the group's offsets, so no later message is missed.
    consumer.pop(Duration::ZERO).await?;
    let mut popping = JoinSet::new();
    for _ in 0..POPS_IN_FLIGHT {
        popping.spawn(keep_popping(Arc::clone(&consumer), take.clone()));
    }
    Ok(Listener::Pop(popping))
}

async fn keep_popping(consumer: Arc<PopConsumer>, take: impl Fn(&ReceivedMessage, Instant)) {
    loop {
        let popped = match consumer.pop(POP_WAIT).await {
            Ok(popped) => popped,
            Err(error) => return tracing::warn!(%error, "the consumer ended"),
        };
        let now = Instant::now();
        popped.iter().for_each(|popped| take(&popped.message, now));
        let consumer = Arc::clone(&consumer);
        tokio::spawn(async move {
            if let Err(error) = consumer.acknowledge_all(&popped).await {
                tracing::warn!(%error, "messages are not acknowledged");
            }
        });
    }
}

impl Received {
    fn from(start: Instant, arguments: &PushArgs) -> Received {
        let measure_from = start + arguments.load.warmup;
        let names = vec![arguments.target.topic.clone()];
        Received {
            start,
            timeline: Timeline::new(measure_from, arguments.load.duration, names),
            all: 0,
            end: measure_from + arguments.load.duration,
        }
    }

    /// Counts a message. It is measured if its send began within the measured time.
    fn take(&mut self, begun: Duration, now: Instant) {
        self.all += 1;
        let begun = self.start + begun;
        // The message counts in the interval of its send, even if it arrives later.
        if begun < self.end
            && let Some(interval) = self.timeline.at(begun)
        {
            interval.by_broker[0] += 1;
            interval.latency.record(now.saturating_duration_since(begun));
        }
    }
}
