//! The verified workload: one sender per queue of a dedicated topic, a live consumer, and a second consumer that reads
//! everything back at the end.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;
use parking_lot::Mutex;
use raftmq_client::{
    Admin, Client, ClientError, ConsumeFrom, ConsumeResult, ConsumerOptions, Message, Producer,
    ProducerOptions, PushConsumer,
};
use raftmq_protocol::body::GroupConfigList;
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::queue::MessageQueue;
use raftmq_protocol::topic::TopicConfig;
use raftmq_scenario::dice::Dice;
use raftmq_scenario::{RunRecord, Scenario};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval_at, sleep, timeout};

use super::ledger::{Id, Ledger, Reader};

const TOPIC: &str = "RaftmqChaos";
/// The groups of the two readers.
pub(super) const GROUPS: [&str; 2] = ["raftmq_chaos_live", "raftmq_chaos_final"];
const QUEUES: u32 = 8;
/// Time without progress after which missing messages count as lost.
pub(super) const PROGRESS_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_PERIOD: Duration = Duration::from_millis(500);
/// Distance of a bit flip from the end of the log, in messages. At the very end it would look like a torn write.
const RECENT_MAX: usize = 100;

/// Records shared by the tasks of a run.
pub(super) struct RunRecords {
    pub began: Instant,
    pub run_record: RunRecord,
    pub ledger: Ledger,
    /// The positions of the last acknowledged messages.
    pub recent: VecDeque<u64>,
    /// The most recent send error.
    pub refusal: String,
    is_closing: bool,
}

/// The senders and consumers of the workload.
pub(super) struct Load {
    records: Arc<Mutex<RunRecords>>,
    client: Client,
    queues: Vec<MessageQueue>,
    body_bytes: usize,
    senders: JoinSet<()>,
    consumers: Vec<PushConsumer>,
}

impl RunRecords {
    pub(super) fn new(members: usize) -> RunRecords {
        let (ledger, recent, refusal, is_closing) = Default::default();
        RunRecords {
            began: Instant::now(),
            run_record: RunRecord::new(members),
            ledger,
            recent,
            refusal,
            is_closing,
        }
    }
}

/// Builds a body: the id, followed by pseudo-random bytes derived from it.
fn body_of((queue, number): Id, body_bytes: usize) -> Vec<u8> {
    let head = number as u64 * u64::from(QUEUES) + queue as u64;
    let mut dice = Dice::of(head, "body");
    let words = std::iter::once(head).chain(std::iter::repeat_with(|| dice.roll()));
    words.flat_map(u64::to_be_bytes).take(body_bytes).collect()
}

fn id_of(body: &[u8], body_bytes: usize) -> Option<Id> {
    let head = u64::from_be_bytes(*body.first_chunk()?) as usize;
    Some((head % QUEUES as usize, head / QUEUES as usize))
        .filter(|id| body_of(*id, body_bytes) == body)
}

/// Creates the topic and the groups at a leader, and returns the queues once the name server has them.
pub(super) async fn prepare(
    client: &Client,
    leader: &str,
) -> Result<Vec<MessageQueue>, ClientError> {
    let admin = Admin::new(client);
    let group_config_list = GROUPS.map(SubscriptionGroupConfig::new).to_vec();
    admin.update_groups(leader, &GroupConfigList { group_config_list }).await?;
    admin.update_topic(leader, &TopicConfig::new(TOPIC, QUEUES.cast_signed(), 6), None).await?;
    admin.readable_queues(TOPIC).await
}

impl Load {
    pub(super) async fn start(
        client: &Client,
        queues: Vec<MessageQueue>,
        scenario: &Scenario,
        records: &Arc<Mutex<RunRecords>>,
    ) -> Result<Load, ClientError> {
        let (records, client, body_bytes) =
            (Arc::clone(records), client.clone(), scenario.body_bytes as usize);
        let mut load = Load {
            records,
            client,
            queues,
            body_bytes,
            senders: JoinSet::new(),
            consumers: Vec::new(),
        };
        load.consume(Reader::Live).await?;
        let producer = Producer::start(&load.client, ProducerOptions::new("raftmq_chaos"))?;
        let spacing = Duration::from_secs(1) / scenario.sends_per_second as u32;
        for (turn, queue) in (0..).zip(load.queues.clone()) {
            let (records, producer) = (Arc::clone(&load.records), producer.clone());
            let mut turns = interval_at(Instant::now() + spacing * turn, spacing * QUEUES);
            turns.set_missed_tick_behavior(MissedTickBehavior::Skip);
            load.senders.spawn(async move {
                // The final send verifies that the queue has not been truncated.
                loop {
                    turns.tick().await;
                    let is_last = records.lock().is_closing;
                    if send(&producer, &queue, body_bytes, &records).await && is_last {
                        return;
                    }
                }
            });
        }
        Ok(load)
    }

    async fn consume(&mut self, reader: Reader) -> Result<(), ClientError> {
        let mut options = ConsumerOptions::new(GROUPS[reader as usize]).subscribe(TOPIC, "*");
        options.consume_from = ConsumeFrom::First;
        options.consume_batch_max = 32;
        let (records, body_bytes) = (Arc::clone(&self.records), self.body_bytes);
        let consumer = PushConsumer::start(&self.client, options, move |messages| {
            messages
                .iter()
                .for_each(|it| records.lock().ledger.read(id_of(&it.body, body_bytes), reader));
            async { ConsumeResult::Success }
        });
        self.consumers.push(consumer.await?);
        Ok(())
    }

    /// Stops the senders. Returns false if a queue does not acknowledge its final send in time.
    pub(super) async fn stop_sending(&mut self) -> bool {
        self.records.lock().is_closing = true;
        timeout(PROGRESS_TIMEOUT, std::mem::take(&mut self.senders).join_all()).await.is_ok()
    }

    /// Reads everything back, and returns how many acknowledged messages are lost.
    pub(super) async fn count_lost(&mut self) -> Result<usize, ClientError> {
        self.consume(Reader::Final).await?;
        let (admin, mut first_offsets) = (Admin::new(&self.client), vec![0; self.queues.len()]);
        let (mut least_unread, mut moved_at) = (usize::MAX, Instant::now());
        loop {
            if let Ok(bounds) =
                try_join_all(self.queues.iter().map(|queue| admin.offsets_of(queue))).await
            {
                first_offsets = bounds.into_iter().map(|(first, _)| first).collect();
            }
            let (unread, overwritten) =
                self.records.lock().ledger.unread_and_overwritten(&first_offsets);
            if unread < least_unread {
                (least_unread, moved_at) = (unread, Instant::now());
            }
            if unread == 0 || moved_at.elapsed() > PROGRESS_TIMEOUT {
                return Ok(unread + overwritten);
            }
            sleep(POLL_PERIOD).await;
        }
    }
}

/// Returns whether the send was acknowledged.
async fn send(
    producer: &Producer,
    queue: &MessageQueue,
    body_bytes: usize,
    records: &Mutex<RunRecords>,
) -> bool {
    let id = records.lock().ledger.enter(queue.queue_id as usize);
    let outcome = producer.send_to(&Message::new(TOPIC, body_of(id, body_bytes)), queue).await;
    let RunRecords { began, run_record, ledger, recent, refusal, .. } = &mut *records.lock();
    run_record.count_send(began.elapsed(), outcome.is_ok());
    match &outcome {
        Ok(sent) => {
            ledger.acknowledged(id, sent.queue_offset);
            recent.extend(
                OffsetMessageId::decode(&sent.offset_message_id)
                    .map(|it| it.offset.cast_unsigned()),
            );
            recent.drain(..recent.len().saturating_sub(RECENT_MAX));
        }
        Err(error) => *refusal = error.to_string(),
    }
    outcome.is_ok()
}
