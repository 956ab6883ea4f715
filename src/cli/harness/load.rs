//! The checked load of `chaos` and the demo: senders on each queue of a topic of its own, a live consumer, and a second
//! consumer that reads everything back at the end.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use parking_lot::Mutex;
use raftmq_cli_common::ledger::{Ledger, Totals};
use raftmq_client::{
    Admin, Client, ClientError, ConsumeFrom, ConsumeResult, ConsumerOptions, Message, Producer,
    ProducerOptions, PushConsumer, ReceivedMessage,
};
use raftmq_protocol::body::GroupConfigList;
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::queue::MessageQueue;
use raftmq_protocol::topic::TopicConfig;
use raftmq_scenario::RunRecord;
use raftmq_scenario::dice::Dice;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};

pub(crate) const TOPIC: &str = "RaftmqChaos";
/// The groups of the live consumer and of the one that reads back.
pub(crate) const GROUPS: [&str; 2] = ["raftmq_chaos_live", "raftmq_chaos_final"];
const QUEUES: i32 = 8;
/// Time without progress after which missing messages count as lost.
pub(crate) const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_PERIOD: Duration = Duration::from_millis(500);
/// Distance of a bit flip from the end of the log, in messages. At the very end it would look like a torn write.
const RECENT_MAX: usize = 100;

/// How much a load sends.
#[derive(Clone, Copy)]
pub(crate) struct LoadOptions {
    pub sends_per_second: u32,
    pub body_bytes: usize,
    /// Each sender waits for its response.
    pub senders_per_queue: usize,
    pub messages_max: usize,
}

/// Records shared by the tasks of a run.
pub(crate) struct RunRecords {
    pub began: Instant,
    pub run_record: RunRecord,
    pub ledger: Ledger,
    /// The broker group and the position of the last acknowledged messages.
    pub recent: VecDeque<(String, u64)>,
    /// The most recent send error.
    pub refusal: String,
    is_closing: bool,
}

/// The senders and consumers of the load.
pub(crate) struct Load {
    records: Arc<Mutex<RunRecords>>,
    client: Client,
    queues: Vec<MessageQueue>,
    body_bytes: usize,
    senders: JoinSet<()>,
    consumers: Vec<PushConsumer>,
}

impl RunRecords {
    pub(crate) fn shared(members: usize) -> Arc<Mutex<RunRecords>> {
        let (ledger, recent, refusal, is_closing) = Default::default();
        let (began, run_record) = (Instant::now(), RunRecord::new(members));
        Arc::new(Mutex::new(RunRecords { began, run_record, ledger, recent, refusal, is_closing }))
    }
}

/// Builds a body: the number, followed by pseudo-random bytes derived from it.
fn body_of(number: usize, body_bytes: usize) -> Vec<u8> {
    let (mut dice, mut body) =
        (Dice::of(number as u64, "body"), (number as u64).to_be_bytes().to_vec());
    while body.len() < body_bytes {
        body.extend_from_slice(&dice.roll().to_be_bytes());
    }
    body.truncate(body_bytes);
    body
}

fn number_of(body: &[u8], body_bytes: usize) -> Option<usize> {
    Some(u64::from_be_bytes(*body.first_chunk()?) as usize)
        .filter(|it| body_of(*it, body_bytes) == body)
}

/// Creates a topic at the leader of each broker group. Fails until the name server has all its queues.
pub(crate) async fn create_topic(
    admin: &Admin,
    leaders: &[String],
    topic: &str,
) -> Result<Vec<MessageQueue>, ClientError> {
    for leader in leaders {
        admin.update_topic(leader, &TopicConfig::new(topic, QUEUES, 6), None).await?;
    }
    let queues = Some(admin.readable_queues(topic).await?);
    queues
        .filter(|it| it.len() == leaders.len() * QUEUES as usize)
        .ok_or_else(|| ClientError::NoRoute(topic.to_owned()))
}

/// Creates the load's consumer groups and its topic.
pub(crate) async fn prepare(
    admin: &Admin,
    leaders: &[String],
) -> Result<Vec<MessageQueue>, ClientError> {
    let groups =
        GroupConfigList { group_config_list: GROUPS.map(SubscriptionGroupConfig::new).to_vec() };
    try_join_all(leaders.iter().map(|leader| admin.update_groups(leader, &groups))).await?;
    create_topic(admin, leaders, TOPIC).await
}

impl Load {
    pub(crate) async fn start(
        client: &Client,
        queues: Vec<MessageQueue>,
        options: LoadOptions,
        records: &Arc<Mutex<RunRecords>>,
    ) -> Result<Load, ClientError> {
        let (records, client, body_bytes) =
            (Arc::clone(records), client.clone(), options.body_bytes);
        let (senders, consumers) = Default::default();
        let mut load = Load { records, client, queues, body_bytes, senders, consumers };
        load.consume(GROUPS[0], |ledger, number, _| ledger.delivered(number)).await?;
        let producer = Producer::start(&load.client, ProducerOptions::new("raftmq_chaos"))?;
        let spacing = Duration::from_secs(1) / options.sends_per_second;
        let count = (load.queues.len() * options.senders_per_queue) as u32;
        for (turn, queue) in (0..count).zip(load.queues.iter().cloned().enumerate().cycle()) {
            let (records, producer) = (Arc::clone(&load.records), producer.clone());
            let mut turns = interval_at(Instant::now() + spacing * turn, spacing * count);
            turns.set_missed_tick_behavior(MissedTickBehavior::Skip);
            load.senders.spawn(async move {
                // The final send verifies that the queue has not been truncated.
                loop {
                    turns.tick().await;
                    let (number, is_last) = match &mut *records.lock() {
                        records if records.ledger.sent() == options.messages_max => return,
                        records => (records.ledger.enter(), records.is_closing),
                    };
                    if send(&producer, &queue, number, body_bytes, &records).await && is_last {
                        return;
                    }
                }
            });
        }
        Ok(load)
    }

    async fn consume(
        &mut self,
        group: &str,
        record: impl Fn(&mut Ledger, Option<usize>, &ReceivedMessage) + Send + Sync + 'static,
    ) -> Result<(), ClientError> {
        let mut options = ConsumerOptions::new(group).subscribe(TOPIC, "*");
        options.consume_from = ConsumeFrom::First;
        options.consume_batch_max = 32;
        let (records, body_bytes) = (Arc::clone(&self.records), self.body_bytes);
        let consumer = PushConsumer::start(&self.client, options, move |messages| {
            for message in messages.iter() {
                let number = number_of(&message.body, body_bytes);
                record(&mut records.lock().ledger, number, message);
            }
            async { ConsumeResult::Success }
        });
        self.consumers.push(consumer.await?);
        Ok(())
    }

    /// Stops the senders. Returns false if a queue does not acknowledge its final send in time.
    pub(crate) async fn stop_sending(&mut self) -> bool {
        self.records.lock().is_closing = true;
        timeout(PROGRESS_TIMEOUT, std::mem::take(&mut self.senders).join_all()).await.is_ok()
    }

    /// Reads everything back, and waits until both consumers have all that can still come.
    pub(crate) async fn read_back(&mut self) -> Result<Totals, ClientError> {
        let queues = self.queues.clone();
        self.consume(GROUPS[1], move |ledger, number, message| {
            let is_its = |it: &MessageQueue| {
                it.queue_id == message.queue_id && it.broker_name == message.broker_name
            };
            ledger
                .read_back(number, queues.iter().position(is_its).zip(Some(message.queue_offset)));
        })
        .await?;
        let (admin, mut least_lost, mut moved_at) =
            (Admin::new(&self.client), u64::MAX, Instant::now());
        loop {
            let bounds =
                try_join_all(self.queues.iter().map(|queue| admin.offsets_of(queue))).await;
            for (queue, (first_offset, _)) in bounds.into_iter().flatten().enumerate() {
                self.records.lock().ledger.expired((queue, first_offset));
            }
            let totals = self.records.lock().ledger.totals();
            if totals.lost < least_lost {
                (least_lost, moved_at) = (totals.lost, Instant::now());
            }
            if totals.lost == totals.overwritten || moved_at.elapsed() > PROGRESS_TIMEOUT {
                return Ok(totals);
            }
            sleep(POLL_PERIOD).await;
        }
    }

    /// Lets the consumers leave their groups, so that they do not log the end of the brokers.
    pub(crate) async fn shutdown(self) {
        futures_util::future::join_all(self.consumers.into_iter().map(PushConsumer::shutdown))
            .await;
    }
}

/// Returns whether the send was acknowledged.
async fn send(
    producer: &Producer,
    (index, queue): &(usize, MessageQueue),
    number: usize,
    body_bytes: usize,
    records: &Mutex<RunRecords>,
) -> bool {
    let outcome = producer.send_to(&Message::new(TOPIC, body_of(number, body_bytes)), queue).await;
    let RunRecords { began, run_record, ledger, recent, refusal, .. } = &mut *records.lock();
    run_record.count_send(began.elapsed(), outcome.is_ok());
    match &outcome {
        Ok(sent) => {
            ledger.acknowledged(number, Some((*index, sent.queue_offset)));
            let id = OffsetMessageId::decode(&sent.offset_message_id);
            recent.extend(id.map(|it| (queue.broker_name.clone(), it.offset.cast_unsigned())));
            recent.drain(..recent.len().saturating_sub(RECENT_MAX));
        }
        Err(error) => *refusal = error.to_string(),
    }
    outcome.is_ok()
}
