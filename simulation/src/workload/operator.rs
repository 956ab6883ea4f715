//! A client that does an operator's work: it creates, changes and deletes topics, and transfers leadership.
//!
//! Invariant: the client requests changes sequentially, so the expected state of each topic is known at the end.

use std::sync::Arc;
use std::time::Duration;

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::code::{request, response};
use tokio::time::sleep;

use super::{TOPIC, part};
use crate::clients;
use crate::cluster::{self, client_address};
use crate::dice::Dice;
use crate::invariants::durable_topics::DurableTopics;
use crate::parameters::Parameters;
use crate::trace::Trace;

/// The request timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Topics that are created and deleted. No producer sends to them.
const TOPICS: &[&str] = &["returns", "refunds", "reviews"];
/// A topic that changes all the time, and is never deleted.
const RESTLESS_TOPIC: &str = "offers";
const QUEUES_MAX: u64 = 16;
const READ_AND_WRITE: i64 = 6;

/// Asks a group's member to transfer the leadership, to `target` or to any member.
pub async fn transfer_leader(group: usize, asked: usize, target: Option<usize>) {
    let client = clients::remoting();
    let mut command = RemotingCommand::request(request::TRANSFER_LEADER);
    if let Some(target) = target {
        command.ext_fields.insert("target", target as i64 + 1);
    }
    // The request may be refused or have no effect.
    let _ = client.invoke(&client_address(group, asked), command, REQUEST_TIMEOUT).await;
}

/// The context of the operator client.
#[derive(Clone)]
pub struct OperatorWorkload {
    /// The broker group whose topics the operator changes.
    pub group: usize,
    /// The run's parameters.
    pub parameters: Arc<Parameters>,
    /// The events of the run.
    pub trace: Trace,
    /// The expected state of the topics.
    pub topics: DurableTopics,
}

/// Creates, changes and deletes topics for ever.
pub async fn operate(with: OperatorWorkload) {
    let client = clients::remoting();
    let mut dice = Dice::of(with.parameters.seed, &part("operator", with.group));
    loop {
        sleep(Duration::from_millis(dice.between(200, 4_000))).await;
        let member = client_address(with.group, dice.below(with.parameters.members));
        let topic = dice.pick(TOPICS);
        let queues = (!dice.one_in(4)).then(|| dice.between(1, QUEUES_MAX) as i32);
        with.topics.asked(topic, queues);
        let answer = client.invoke(&member, ask(topic, queues), REQUEST_TIMEOUT).await;
        if answer.is_ok_and(|answer| answer.code == response::SUCCESS) {
            with.trace.note(format_args!(
                "operator of {}: {topic} has {queues:?} queues",
                cluster::group_name(with.group)
            ));
            with.topics.acknowledged(topic, queues);
        }
    }
}

/// Creates the messages' topic in a group. With several groups, a topic that is created by its first send would
/// exist in one of them only.
pub async fn make_topic(group: usize, members: usize, queues: i32) {
    let client = clients::remoting();
    for number in (0..members).cycle() {
        let address = client_address(group, number);
        let asked = client.invoke(&address, ask(TOPIC, Some(queues)), REQUEST_TIMEOUT);
        if asked.await.is_ok_and(|answer| answer.code == response::SUCCESS) {
            return;
        }
        sleep(Duration::from_millis(100)).await;
    }
}

/// Changes a topic for ever, more often than brokers register.
pub async fn keep_changing(with: OperatorWorkload) {
    let client = clients::remoting();
    let mut dice = Dice::of(with.parameters.seed, &part("restless", with.group));
    for queues in (1..=QUEUES_MAX as i32).cycle() {
        sleep(Duration::from_millis(dice.between(0, with.parameters.register_period_ms / 2))).await;
        let member = client_address(with.group, dice.below(with.parameters.members));
        with.topics.asked(RESTLESS_TOPIC, Some(queues));
        let answer =
            client.invoke(&member, ask(RESTLESS_TOPIC, Some(queues)), REQUEST_TIMEOUT).await;
        if answer.is_ok_and(|answer| answer.code == response::SUCCESS) {
            with.topics.acknowledged(RESTLESS_TOPIC, Some(queues));
        }
    }
}

/// Builds the request that sets a topic's queue count, or deletes the topic if `queues` is `None`.
pub(super) fn ask(topic: &str, queues: Option<i32>) -> RemotingCommand {
    let code = match queues {
        Some(_) => request::UPDATE_AND_CREATE_TOPIC,
        None => request::DELETE_TOPIC_IN_BROKER,
    };
    let mut command = RemotingCommand::request(code);
    command.ext_fields.insert("topic", topic);
    if let Some(queues) = queues {
        command.ext_fields.insert("readQueueNums", queues);
        command.ext_fields.insert("writeQueueNums", queues);
        command.ext_fields.insert("perm", READ_AND_WRITE);
    }
    command
}
