//! The demo: it kills the leader while messages are sent, and then accounts for every message.

use std::io::{IsTerminal as _, Write as _};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftmq_base::output;
use raftmq_client::{
    Admin, ConsumeFrom, ConsumeResult, ConsumerOptions, Message, Producer, ProducerOptions,
    PushConsumer,
};
use raftmq_protocol::topic::TopicConfig;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::QuickstartError;
use super::group::Group;
use super::layout::Layout;
use super::report::{Ledger, Summary};

const TOPIC: &str = "QuickstartDemo";
const QUEUES: i32 = 8;
/// Slow enough that the leader dies while messages are sent.
const SENDS_PER_SECOND: u32 = 2000;
const BODY_BYTES: usize = 256;
/// How long the consumer may be idle before the missing messages count as lost.
const CONSUMER_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const ROUTE_LIMIT: Duration = Duration::from_secs(60);

/// The data that the tasks of the demo share.
struct DemoState {
    ledger: Mutex<Ledger>,
    /// Notified when a message was acknowledged, given up or consumed.
    progress: Notify,
}

/// Runs the demo and prints its table.
pub(super) async fn run(layout: Layout, messages: u32) -> Result<ExitCode, QuickstartError> {
    output::remark(format_args!(
        "starting a NameServer and three brokers in {}",
        layout.dir.display()
    ));
    let mut group = Group::start(layout).await?;
    let roles = group.await_leader().await?;
    output::remark(roles.describe(&group.layout).trim_end());
    let summary = exchange(&mut group, messages).await;
    group.stop().await;
    let summary = summary?;
    output::announce(&summary);
    // Zero loss is not a success if the group rejected every send.
    let is_refused = summary.acknowledged == 0 && messages > 0;
    Ok(if summary.lost == 0 && !is_refused { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn exchange(group: &mut Group, messages: u32) -> Result<Summary, QuickstartError> {
    create_topic(group).await?;
    let demo_state = Arc::new(DemoState { ledger: Mutex::default(), progress: Notify::new() });
    let consumer = consume(group, &demo_state).await?;
    let options = ProducerOptions::new("quickstart_producer");
    let producer = Producer::start(&group.client, options)?;
    let sending = tokio::spawn(send_all(producer.clone(), demo_state.clone(), messages));
    watch(group, &demo_state, messages).await?;
    if let Err(error) = sending.await {
        tracing::warn!(%error, "the sending task ended abnormally");
    }
    await_consumer(&demo_state, messages).await;
    let summary = demo_state.ledger.lock().summary(u64::from(messages));
    let leave = async {
        consumer.shutdown().await;
        producer.shutdown().await;
    };
    if timeout(Duration::from_secs(5), leave).await.is_err() {
        tracing::warn!("clients did not leave in time");
    }
    Ok(summary)
}

async fn create_topic(group: &Group) -> Result<(), QuickstartError> {
    let admin = Admin::new(&group.client);
    let started = Instant::now();
    let topic = TopicConfig::new(TOPIC, QUEUES, 6);
    loop {
        if let Some(leader) = leader(group).await {
            let address = group.layout.client_address(leader);
            match admin.update_topic(&address, &topic, None).await {
                Ok(()) if admin.route(TOPIC).await.is_ok() => return Ok(()),
                Ok(()) => {}
                Err(error) => tracing::debug!(%error, "topic not created yet"),
            }
        }
        if started.elapsed() > ROUTE_LIMIT {
            return Err(QuickstartError::NoRoute(TOPIC.to_owned()));
        }
        sleep(Duration::from_millis(50)).await;
    }
}

/// The port of the leader that the NameServer knows; none if it does not answer at once.
async fn leader(group: &Group) -> Option<u16> {
    group.roles().await.ok()?.leader()
}

async fn consume(
    group: &Group,
    demo_state: &Arc<DemoState>,
) -> Result<PushConsumer, QuickstartError> {
    let mut options = ConsumerOptions::new("quickstart_consumer").subscribe(TOPIC, "*");
    options.consume_from = ConsumeFrom::First;
    options.consume_batch_max = 32;
    let demo_state = demo_state.clone();
    let consumer = PushConsumer::start(&group.client, options, move |messages| {
        let demo_state = demo_state.clone();
        async move {
            let mut ledger = demo_state.ledger.lock();
            messages.iter().for_each(|message| ledger.consumed(&message.message_id()));
            drop(ledger);
            demo_state.progress.notify_waiters();
            ConsumeResult::Success
        }
    });
    Ok(consumer.await?)
}

/// Sends at a steady pace. Returns when every send has its outcome.
async fn send_all(producer: Producer, demo_state: Arc<DemoState>, messages: u32) {
    let start = Instant::now();
    let body = vec![b'x'; BODY_BYTES];
    let (done, mut all_done) = tokio::sync::mpsc::channel::<()>(1);
    for number in 0..messages {
        sleep_until(start + Duration::from_secs(1) * number / SENDS_PER_SECOND).await;
        let message = Message::new(TOPIC, body.clone()).with_key(&number.to_string());
        let (demo_state, done) = (demo_state.clone(), done.clone());
        producer
            .send_async(message, move |outcome| {
                {
                    let mut ledger = demo_state.ledger.lock();
                    match outcome {
                        Ok(result) => ledger.acknowledged(&result.message_id, Instant::now()),
                        Err(error) => {
                            tracing::warn!(%error, "send given up");
                            ledger.failed += 1;
                        }
                    }
                }
                demo_state.progress.notify_waiters();
                drop(done);
            })
            .await;
    }
    // No task sends on this channel. It closes when the last callback has run.
    drop(done);
    all_done.recv().await;
}

/// Shows the progress, and kills the leader after half of the messages.
async fn watch(
    group: &mut Group,
    demo_state: &DemoState,
    messages: u32,
) -> Result<(), QuickstartError> {
    let mut killed = false;
    let mut line = ProgressLine::new();
    let messages = u64::from(messages);
    loop {
        let progress = demo_state.progress.notified();
        let (summary, failed) = {
            let ledger = demo_state.ledger.lock();
            (ledger.summary(messages), ledger.failed)
        };
        line.show(&summary, killed);
        if summary.acknowledged + failed >= messages {
            line.end(&summary, killed);
            return Ok(());
        }
        if !killed
            && summary.acknowledged >= messages * 2 / 5
            && let Some(leader) = leader(group).await
        {
            group.kill_broker(leader)?;
            demo_state.ledger.lock().killed(Instant::now());
            killed = true;
            line.interrupt(&format!("kill -9 of the leader, broker n{leader}"));
        }
        // Throttle the updates, because each summary scans the whole ledger.
        let _ = timeout(Duration::from_millis(100), progress).await;
        sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until every acknowledged message was consumed, or the consumer receives nothing any more.
async fn await_consumer(demo_state: &DemoState, messages: u32) {
    let mut line = ProgressLine::new();
    loop {
        let progress = demo_state.progress.notified();
        tokio::pin!(progress);
        progress.as_mut().enable();
        let summary = demo_state.ledger.lock().summary(u64::from(messages));
        line.show(&summary, true);
        if summary.lost == 0 || timeout(CONSUMER_IDLE_TIMEOUT, progress).await.is_err() {
            line.end(&summary, true);
            return;
        }
    }
}

/// A progress line. On a terminal it is rewritten in place; elsewhere a new line is printed each second.
struct ProgressLine {
    terminal: bool,
    next: Instant,
}

impl ProgressLine {
    fn new() -> ProgressLine {
        ProgressLine { terminal: std::io::stderr().is_terminal(), next: Instant::now() }
    }

    fn show(&mut self, summary: &Summary, killed: bool) {
        let now = Instant::now();
        if now < self.next {
            return;
        }
        let pause = if self.terminal { 100 } else { 1000 };
        self.next = now + Duration::from_millis(pause);
        let leader = if killed { ", leader killed" } else { "" };
        let (acknowledged, sent) = (summary.acknowledged, summary.sent);
        let text =
            format!("{acknowledged}/{sent} acknowledged, {} consumed{leader}", summary.consumed);
        if self.terminal {
            let _ = write!(std::io::stderr(), "\r{text:<70}");
        } else {
            output::remark(text);
        }
    }

    fn interrupt(&mut self, text: &str) {
        let clear = if self.terminal { "\r" } else { "" };
        output::remark(format_args!("{clear}{text:<70}"));
    }

    fn end(&mut self, summary: &Summary, killed: bool) {
        if self.terminal {
            self.next = Instant::now();
            self.show(summary, killed);
            output::remark("");
        }
    }
}
