//! A producer of messages in lite topics, and consumers that have subscribed to all of them.
//!
//! A consumer may never ack a message, or ack it late. It then skips the following messages of that lite topic, because
//! they are redelivered together with it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use raftmq_net::remoting::{RemotingClient, RemotingCommand};
use raftmq_protocol::body::{LiteSubscription, LiteSubscriptionAction, LiteSubscriptionBody};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::properties::{LITE_TOPIC, PropertiesBuilder, UNIQ_KEY};
use raftmq_protocol::record::records;
use raftmq_protocol::{light_queue, lite_topic};
use tokio::time::{Instant, sleep};

use super::message;
use crate::clients;
use crate::cluster::{Cluster, client_address};
use crate::dice::Dice;
use crate::history::History;
use crate::invariants::Findings;
use crate::invariants::pop_leases::PopTracker;
use crate::invariants::sent_bytes::DELIVERED;
use crate::parameters::Parameters;
use crate::trace::Trace;

/// The parent topic.
pub const LITE_PARENT_TOPIC: &str = "chats";
/// The group of the consumers.
pub const LITE_GROUP: &str = "listeners";
/// The lite topics.
const LITE_TOPICS: [&str; 3] = ["ann", "bob", "eve"];
/// The visibility timeout.
const INVISIBLE: Duration = Duration::from_secs(4);
/// How long a pop may wait for messages.
const POLL: Duration = Duration::from_secs(1);
/// The time limit of a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The messages for which an ack was attempted, as (broker group, light queue, offset).
type Acknowledged = Arc<Mutex<BTreeSet<(usize, String, i64)>>>;

/// The number of the first acknowledged message of each lite topic, by group and name.
type FirstStored = Arc<Mutex<BTreeMap<(usize, &'static str), u64>>>;

/// The context of the lite topic producer and consumers.
#[derive(Clone)]
pub struct LiteTopicWorkload {
    /// The run's parameters.
    pub parameters: Arc<Parameters>,
    /// Knows which light queues were deleted.
    pub cluster: Arc<Cluster>,
    /// Signals the clients when to finish.
    pub history: History,
    /// The messages and their leases.
    pub messages: PopTracker,
    /// The attempted acks, shared by the consumers.
    pub acknowledged: Acknowledged,
    /// The first acknowledged message of each lite topic, written by the producer.
    pub first_stored: FirstStored,
    /// Collects violations, such as a message delivered at the wrong time.
    pub findings: Findings,
    /// The events of the run.
    pub trace: Trace,
}

/// A message that a consumer got.
struct LiteDelivery {
    number: u64,
    queue: String,
    offset: i64,
}

/// Creates the parent topic in each group, and sends messages sequentially until the fault phase ends.
pub async fn send_lite(with: LiteTopicWorkload) {
    let mut dice = Dice::of(with.parameters.seed, "chat");
    let remoting = clients::remoting();
    let (groups, members) = (with.parameters.groups, with.parameters.members);
    let mut created = vec![false; groups];
    while !with.history.is_calm() {
        let group = dice.below(groups);
        let address = client_address(group, dice.below(members));
        if !created[group] {
            let answer = remoting.invoke(&address, create(), REQUEST_TIMEOUT).await;
            created[group] = answer.is_ok_and(|answer| answer.code == response::SUCCESS);
            continue;
        }
        let number = with.messages.posts();
        let mut properties = PropertiesBuilder::new();
        properties.put(UNIQ_KEY, &format!("chat-{number}"));
        let name = dice.pick(&LITE_TOPICS);
        properties.put(LITE_TOPIC, name);
        let body = message::body(number, with.parameters.body_bytes_max);
        let command = message::request("chat", LITE_PARENT_TOPIC, properties, body);
        let answer = remoting.invoke(&address, command, REQUEST_TIMEOUT).await;
        let is_stored = answer.is_ok_and(|answer| answer.code == response::SUCCESS);
        if is_stored {
            with.messages.is_stored(number);
            let mut first = with.first_stored.lock().unwrap_or_else(PoisonError::into_inner);
            first.entry((group, name)).or_insert(number);
        }
        with.trace.note(format_args!("chat {number}: stored {is_stored}"));
        sleep(Duration::from_millis(dice.between(0, 100))).await;
    }
}

fn create() -> RemotingCommand {
    RemotingCommand::request(request::UPDATE_AND_CREATE_TOPIC)
        .with_ext("topic", LITE_PARENT_TOPIC)
        .with_ext("readQueueNums", 4)
        .with_ext("writeQueueNums", 4)
        .with_ext("perm", 6)
        .with_ext("attributes", "+message.type=LITE")
}

/// Consumes from one group after the other until the run ends.
pub async fn consume_lite(with: LiteTopicWorkload, listener: usize) {
    let name = format!("listener-{listener}");
    let mut dice = Dice::of(with.parameters.seed, &name);
    let remoting = clients::remoting();
    loop {
        let group = dice.below(with.parameters.groups);
        subscribe(&with, &remoting, group, &name).await;
        let address = client_address(group, dice.below(with.parameters.members));
        let asked_at = Instant::now();
        let Ok(answer) = remoting.invoke(&address, pop(&name), REQUEST_TIMEOUT + POLL).await else {
            continue;
        };
        if answer.code != response::SUCCESS {
            sleep(Duration::from_millis(100)).await;
            continue;
        }
        let time = |field| answer.ext_fields.get(field).and_then(|text| text.parse::<i64>().ok());
        let popped_at_ms = time("popTime").unwrap_or_default();
        let until_ms = popped_at_ms + time("invisibleTime").unwrap_or_default();
        let heard = read(&with, &answer.body);
        for LiteDelivery { number, queue, offset } in &heard {
            with.trace.note(format_args!(
                "{name}: chat {number} at {offset} of {queue}, {popped_at_ms} to {until_ms}"
            ));
            with.messages.is_given(*number, (popped_at_ms, until_ms), &with.findings);
        }
        with.is_in_order(group, &heard);
        let mut left_alone = BTreeSet::new();
        for message in heard {
            if left_alone.contains(&message.queue) {
                continue;
            }
            let whim = if with.history.is_calm() { 0 } else { dice.below(12) };
            if whim == 11 {
                sleep(Duration::from_millis(dice.between(0, 6_000))).await;
            }
            let place = (group, message.queue.clone(), message.offset);
            let is_done = whim != 10 && {
                with.tried().insert(place);
                let command = acknowledge(&message, popped_at_ms);
                let answer = remoting.invoke(&address, command, REQUEST_TIMEOUT).await;
                answer.is_ok_and(|answer| answer.code == response::SUCCESS)
            };
            // Only this margin guarantees that the ack beat the visibility timeout, regardless of the members' clocks.
            let is_in_time = asked_at.elapsed() < INVISIBLE / 2;
            if is_done && is_in_time && !with.parameters.has_wrong_clocks() {
                with.messages.is_acknowledged(message.number, popped_at_ms);
            }
            if !(is_done && is_in_time) {
                left_alone.insert(message.queue);
            }
        }
    }
}

/// Sends the subscription to every member of a group, as gRPC front ends do.
async fn subscribe(
    with: &LiteTopicWorkload,
    remoting: &RemotingClient,
    group: usize,
    client_id: &str,
) {
    let change = LiteSubscription {
        action: LiteSubscriptionAction::CompleteAdd,
        client_id: client_id.to_owned(),
        group: LITE_GROUP.to_owned(),
        topic: LITE_PARENT_TOPIC.to_owned(),
        lite_topic_set: LITE_TOPICS.map(str::to_owned).to_vec(),
        offset_option: None,
    };
    let body = LiteSubscriptionBody { subscription_set: vec![change] }.encode();
    let told = (0..with.parameters.members).map(|number| {
        let command =
            RemotingCommand::request(request::LITE_SUBSCRIPTION_CTL).with_body(body.clone());
        async move { remoting.invoke(&client_address(group, number), command, POLL).await }
    });
    join_all(told).await;
}

fn pop(client_id: &str) -> RemotingCommand {
    RemotingCommand::request(request::POP_LITE_MESSAGE)
        .with_ext("clientId", client_id)
        .with_ext("consumerGroup", LITE_GROUP)
        .with_ext("topic", LITE_PARENT_TOPIC)
        .with_ext("maxMsgNum", 8)
        .with_ext("invisibleTime", INVISIBLE.as_millis() as u64)
        .with_ext("pollTime", POLL.as_millis() as u64)
}

fn acknowledge(message: &LiteDelivery, popped_at_ms: i64) -> RemotingCommand {
    let LiteDelivery { queue, offset, .. } = message;
    let handle = format!("{offset} {popped_at_ms} {} 999 0 b 0 {offset}", INVISIBLE.as_millis());
    RemotingCommand::request(request::ACK_MESSAGE)
        .with_ext("consumerGroup", LITE_GROUP)
        .with_ext("topic", queue.as_str())
        .with_ext("queueId", light_queue::QUEUE_ID)
        .with_ext("extraInfo", handle)
        .with_ext("offset", *offset)
}

fn read(with: &LiteTopicWorkload, body: &[u8]) -> Vec<LiteDelivery> {
    let heard = records(body).map_while(Result::ok).filter_map(|record| {
        let number = message::number_of(record.body, with.parameters.body_bytes_max);
        let place = light_queue::places(record.properties).next();
        let place = place.filter(|(queue, _)| lite_topic::is_below(queue, LITE_PARENT_TOPIC));
        let (Some(number), Some((queue, offset))) = (number, place) else {
            let what = format!("a listener was given {record:?}");
            with.findings.report(DELIVERED, what);
            return None;
        };
        Some(LiteDelivery { number, queue: queue.to_owned(), offset })
    });
    heard.collect()
}

impl LiteTopicWorkload {
    fn tried(&self) -> std::sync::MutexGuard<'_, BTreeSet<(usize, String, i64)>> {
        self.acknowledged.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether a message may be the first of a lite topic that does not begin at zero.
    fn may_begin_queue(&self, group: usize, message: &LiteDelivery) -> bool {
        let first = self.first_stored.lock().unwrap_or_else(PoisonError::into_inner);
        let mut earlier = first.iter().filter(|(_, number)| **number < message.number);
        message.offset <= self.cluster.deleted_light_end(group)
            && !earlier.any(|((at, name), _)| *at == group && message.queue.ends_with(name))
    }

    /// Checks that each lite topic is delivered without gaps, and that all earlier messages were acked.
    fn is_in_order(&self, group: usize, heard: &[LiteDelivery]) {
        const ORDER: &str = "the messages of a lite topic come in order, and none is passed over";
        let mut tried = self.tried();
        // A new lite topic starts above the offsets of all deleted light queues.
        for message in heard.iter().filter(|message| self.may_begin_queue(group, message)) {
            tried.extend((0..message.offset).map(|at| (group, message.queue.clone(), at)));
        }
        for queue in heard.iter().map(|message| &message.queue).collect::<BTreeSet<_>>() {
            let offsets = heard.iter().filter(|message| message.queue == *queue);
            let offsets: Vec<i64> = offsets.map(|message| message.offset).collect();
            let first = offsets[0];
            let is_dense = (first..).zip(&offsets).all(|(wanted, offset)| wanted == *offset);
            let passed = (0..first).find(|at| !tried.contains(&(group, queue.clone(), *at)));
            let passed = passed.filter(|_| !self.parameters.may_expire_unconsumed());
            if !is_dense || passed.is_some() {
                let what = format!("{queue} gave {offsets:?}, and {passed:?} was passed over");
                self.findings.report(ORDER, what);
            }
        }
    }
}
