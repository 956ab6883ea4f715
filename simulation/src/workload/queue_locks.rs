//! A client that uses queue locks like an orderly consumer. It acquires, renews and releases locks, leaves its group or
//! crashes, and returns under a new client id.
//!
//! Invariant: the client does not rely on a lock after requesting its release. If that request gets no response, it
//! continues under a new client id, because the request may still arrive.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use raftmq_net::remoting::{RemotingClient, RemotingCommand};
use raftmq_protocol::body::{LockBatchRequest, LockBatchResponse};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::heartbeat::{ConsumerData, HeartbeatData, SubscriptionData};
use raftmq_protocol::queue::MessageQueue;
use tokio::time::sleep;

use super::{TOPIC, part};
use crate::clients;
use crate::cluster::{client_address, group_name};
use crate::dice::Dice;
use crate::history::Queue;
use crate::invariants::Findings;
use crate::invariants::exclusive_locks::ExclusiveLocks;
use crate::parameters::Parameters;
use crate::trace::Trace;

const GROUP: &str = "in-order";
/// The request timeout, shorter than the response delay that brokers allow for.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(2_500);

/// The context of a queue-locking client.
pub struct QueueLockWorkload {
    /// The client's number within its broker group.
    pub number: usize,
    /// The broker group whose queues the client locks.
    pub group: usize,
    /// The run's parameters.
    pub parameters: Arc<Parameters>,
    /// The events of the run.
    pub trace: Trace,
    /// The holders of all locks.
    pub holders: ExclusiveLocks,
    /// Collects violations, such as a lock with two holders.
    pub findings: Findings,
}

/// One incarnation of a queue-locking client, with its own client id.
struct Client<'a> {
    with: &'a QueueLockWorkload,
    id: String,
    remoting: RemotingClient,
}

/// Locks and releases queues for ever.
pub async fn lock_queues(with: QueueLockWorkload) {
    let name = format!("locker {}", with.number);
    let mut dice = Dice::of(with.parameters.seed, &part(&name, with.group));
    for life in 0..u32::MAX {
        let remoting = clients::remoting();
        let client = Client { with: &with, id: format!("{name}.{life}"), remoting };
        client.live(&mut dice).await;
        client.release(client.queues());
        if dice.one_in(2) {
            client.leave().await;
        }
        client.remoting.shutdown();
        with.trace.note(format_args!("{} of {} is gone", client.id, group_name(with.group)));
        sleep(Duration::from_millis(dice.between(100, 3_000))).await;
    }
}

impl Client<'_> {
    async fn live(&self, dice: &mut Dice) {
        self.heartbeat().await;
        for _ in 0..dice.between(2, 40) {
            sleep(Duration::from_millis(dice.between(50, 2_000))).await;
            let member = self.address(dice.below(self.with.parameters.members));
            let queues: BTreeSet<Queue> = self.queues().filter(|_| dice.one_in(2)).collect();
            match dice.below(8) {
                0 => self.heartbeat().await,
                1 if !self.unlock(&member, &queues).await => return,
                1 => {}
                _ => self.lock(&member, &queues).await,
            }
        }
    }

    async fn lock(&self, member: &str, queues: &BTreeSet<Queue>) {
        let asked = self.ask(member, request::LOCK_BATCH_MQ, self.batch(queues));
        let Some(answer) = asked.await else { return };
        let Ok(LockBatchResponse { locked }) = LockBatchResponse::decode(&answer.body) else {
            return;
        };
        let (trace, group) = (&self.with.trace, self.with.group);
        let held = locked.iter().map(|queue| Queue { group, id: queue.queue_id }).collect();
        trace.note(format_args!("{} holds {locked:?}", self.id));
        let QueueLockWorkload { holders, findings, .. } = self.with;
        holders.told(&self.id, (queues, &held), trace.elapsed(), findings);
    }

    /// Returns whether the release was acknowledged.
    async fn unlock(&self, member: &str, queues: &BTreeSet<Queue>) -> bool {
        self.release(queues.iter().copied());
        self.ask(member, request::UNLOCK_BATCH_MQ, self.batch(queues)).await.is_some()
    }

    fn release(&self, queues: impl IntoIterator<Item = Queue>) {
        self.with.holders.release(&self.id, queues);
    }

    /// Unregisters at all members.
    async fn leave(&self) {
        for member in 0..self.with.parameters.members {
            let mut command = RemotingCommand::request(request::UNREGISTER_CLIENT);
            command.ext_fields.insert("clientID", &self.id);
            command.ext_fields.insert("consumerGroup", GROUP);
            self.remoting.invoke_oneway(&self.address(member), command);
        }
        // Without this pause the connections would close before the requests are sent.
        sleep(REQUEST_TIMEOUT).await;
    }

    /// Sends heartbeats to all members. Without them, the leader eventually considers a lock holder dead.
    async fn heartbeat(&self) {
        let consumer = ConsumerData {
            group_name: GROUP.to_owned(),
            subscription_data_set: vec![SubscriptionData {
                topic: TOPIC.to_owned(),
                sub_string: "*".to_owned(),
                ..SubscriptionData::default()
            }],
            ..ConsumerData::default()
        };
        let heartbeat = HeartbeatData {
            client_id: self.id.clone(),
            consumer_data_set: vec![consumer],
            ..HeartbeatData::default()
        };
        for member in 0..self.with.parameters.members {
            let mut command = RemotingCommand::request(request::HEART_BEAT);
            command.body = heartbeat.encode();
            self.remoting.invoke_oneway(&self.address(member), command);
        }
    }

    async fn ask(&self, member: &str, code: i32, body: bytes::Bytes) -> Option<RemotingCommand> {
        let mut command = RemotingCommand::request(code);
        command.body = body;
        let answer = self.remoting.invoke(member, command, REQUEST_TIMEOUT).await.ok()?;
        (answer.code == response::SUCCESS).then_some(answer)
    }

    fn batch(&self, queues: &BTreeSet<Queue>) -> bytes::Bytes {
        let queue = |queue: &Queue| MessageQueue {
            broker_name: group_name(queue.group).to_owned(),
            queue_id: queue.id,
            topic: TOPIC.to_owned(),
        };
        let request = LockBatchRequest {
            client_id: self.id.clone(),
            consumer_group: GROUP.to_owned(),
            mq_set: queues.iter().map(queue).collect(),
            only_this_broker: false,
        };
        request.encode()
    }

    fn queues(&self) -> impl Iterator<Item = Queue> + use<> {
        let group = self.with.group;
        (0..self.with.parameters.queues).map(move |id| Queue { group, id })
    }

    fn address(&self, member: usize) -> String {
        client_address(self.with.group, member)
    }
}
