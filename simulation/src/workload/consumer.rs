//! A consumer that records every delivery. Its listener accepts most messages, and retries or dead-letters some.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use raftmq_client::{ConsumeFrom, ConsumeResult, ConsumerOptions, PushConsumer};

use tokio::sync::Notify;

use super::{CONSUMER_GROUP, IN_ORDER_GROUP, TOPIC, client_options, message, polling_consumer};
use crate::clients;
use crate::cluster::group_of;
use crate::dice::Dice;
use crate::history::{Delivery, History, Queue};
use crate::invariants::Findings;
use crate::invariants::no_gap::NoGap;
use crate::invariants::sent_bytes::DELIVERED;
use crate::parameters::Parameters;
use crate::trace::Trace;

/// The kind of a consumer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// A push consumer whose listener handles many messages concurrently.
    Concurrent,
    /// An orderly consumer, which handles each queue's messages sequentially.
    InOrder,
    /// A consumer that the application polls.
    Polled,
}

/// The position below which retention has removed a group's log by now.
pub type RetentionPositions = Arc<dyn Fn(usize) -> i64 + Send + Sync>;

/// The context of a consumer.
#[derive(Clone)]
pub struct ConsumerWorkload {
    /// The number of the consumer.
    pub number: usize,
    /// The kind of the consumer.
    pub kind: Kind,
    /// The progress of the groups that must not skip a message.
    pub no_gap: NoGap,
    /// How far retention has removed the logs.
    pub given_up: RetentionPositions,
    /// The run's parameters.
    pub parameters: Arc<Parameters>,
    /// The name server's address.
    pub name_server: String,
    /// Records the deliveries.
    pub history: History,
    /// The events of the run.
    pub trace: Trace,
    /// Collects violations, such as a message that no producer sent.
    pub findings: Findings,
}

/// Consumes until it is asked to stop, then unregisters.
pub async fn consume(with: ConsumerWorkload, stop: &Notify) {
    match with.kind {
        Kind::Concurrent => consume_concurrently(with, stop).await,
        Kind::InOrder => consume_in_order(with, stop).await,
        Kind::Polled => polling_consumer::poll(with, stop).await,
    }
}

async fn consume_concurrently(with: ConsumerWorkload, stop: &Notify) {
    let options = client_options(&with.name_server, &format!("consumer-{}", with.number));
    let Ok(client) = clients::start(options).await else { return };
    let mut options = ConsumerOptions::new(CONSUMER_GROUP).subscribe(TOPIC, "*");
    options.consume_from = ConsumeFrom::First;
    options.commit_interval = Duration::from_secs(1);
    options.rebalance_interval = Duration::from_secs(5);
    options.send_back = with.parameters.attempts_max.is_some();
    options.max_reconsume_times = with.parameters.attempts_max;
    options.later_pause = Duration::from_millis(200);
    let dice = Dice::of(with.parameters.seed, &format!("consumer {}", with.number));
    let dice = Arc::new(Mutex::new(dice));
    let with = Arc::new(with);
    let listener = move |messages: Arc<[raftmq_client::ReceivedMessage]>| {
        let attempt = messages.iter().map(|message| message.reconsume_times).max().unwrap_or(0);
        let answer =
            answer(&with, attempt, &mut dice.lock().unwrap_or_else(PoisonError::into_inner));
        for message in messages.iter() {
            note(&with, message, answer);
        }
        async move { answer }
    };
    let Ok(consumer) = PushConsumer::start(&client, options, listener).await else { return };
    stop.notified().await;
    consumer.shutdown().await;
}

/// Runs an orderly consumer. A message that is to be retried blocks the later messages of its queue.
async fn consume_in_order(with: ConsumerWorkload, stop: &Notify) {
    let name = format!("in-order-{}", with.number);
    let Ok(client) = clients::start(client_options(&with.name_server, &name)).await else { return };
    let mut options = ConsumerOptions::new(IN_ORDER_GROUP).subscribe(TOPIC, "*");
    options.in_order = true;
    options.consume_from = ConsumeFrom::First;
    options.commit_interval = Duration::from_secs(1);
    options.rebalance_interval = Duration::from_secs(5);
    options.later_pause = Duration::from_millis(200);
    let dice = Arc::new(Mutex::new(Dice::of(with.parameters.seed, &name)));
    let listener = move |messages: Arc<[raftmq_client::ReceivedMessage]>| {
        let wants_later = dice.lock().unwrap_or_else(PoisonError::into_inner).one_in(50);
        let done = !wants_later || with.history.is_calm();
        for message in messages.iter() {
            let Some((queue, _)) = place_of(&with, message) else { continue };
            let offset = message.queue_offset;
            with.no_gap.given(IN_ORDER_GROUP, queue, offset, (with.given_up)(queue.group));
            if done {
                with.no_gap.consumed(IN_ORDER_GROUP, queue, offset);
            }
        }
        async move { if done { ConsumeResult::Success } else { ConsumeResult::Later } }
    };
    let Ok(consumer) = PushConsumer::start(&client, options, listener).await else { return };
    stop.notified().await;
    consumer.shutdown().await;
}

/// Chooses the listener's result for a message after `attempt` failed attempts.
fn answer(with: &ConsumerWorkload, attempt: i32, dice: &mut Dice) -> ConsumeResult {
    use ConsumeResult::{GiveUp, Later, LaterAtLevel, Success};
    let sends_back = with.parameters.attempts_max.is_some();
    let fails = dice.one_in(match (sends_back, attempt) {
        (false, _) => 50,
        (true, 0) => 12,
        (true, _) => 2,
    });
    let how = dice.pick(&[Later, Later, LaterAtLevel(1), LaterAtLevel(2), GiveUp]);
    match fails && !with.history.is_calm() {
        false => Success,
        true if sends_back => how,
        true => Later,
    }
}

/// Returns a message's queue and number. Reports a violation if either cannot be determined.
pub(super) fn place_of(
    with: &ConsumerWorkload,
    received: &raftmq_client::ReceivedMessage,
) -> Option<(Queue, u64)> {
    let queue = group_of(&received.broker_name).map(|group| Queue { group, id: received.queue_id });
    let Some(queue) = queue else {
        let what = format!("{received:?} comes from no group");
        with.findings.report("a delivery names its group", what);
        return None;
    };
    let Some(number) = message::number_of(&received.body, with.parameters.body_bytes_max) else {
        let place = format!("{queue}:{}", received.queue_offset);
        with.findings.report(DELIVERED, format!("at {place}: no such message"));
        return None;
    };
    Some((queue, number))
}

fn note(with: &ConsumerWorkload, received: &raftmq_client::ReceivedMessage, answer: ConsumeResult) {
    let Some((queue, number)) = place_of(with, received) else { return };
    with.trace.note(format_args!(
        "consumer {}: {number} from {queue}:{}, attempt {}: {answer:?}",
        with.number, received.queue_offset, received.reconsume_times
    ));
    with.history.answered(queue.group, received.physical_offset, answer);
    if received.reconsume_times > 0 {
        // A retry comes from the retry topic, so its offset does not refer to the main topic.
        return;
    }
    with.history.delivered(Delivery {
        message: number,
        queue,
        offset: received.queue_offset,
        position: received.physical_offset,
    });
}
