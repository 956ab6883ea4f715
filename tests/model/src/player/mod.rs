//! The test driver: runs a sequence against a cluster, and checks each response against the model.
//!
//! A broker may be slow, so a consumer retries until it has everything that the model expects. That also makes a
//! sequence behave nearly the same on every broker.
//!
//! Invariant: a sequence without a violation has accounted for every acknowledged message.

mod account;
mod consume;
mod look;
mod operate;
mod produce;
mod rollout;

use std::collections::BTreeMap;

use crate::call::{Call, Group, Message, Pop, Send, Topic};
use crate::client::{Client, Delivery};
use crate::model::{CheckResult, LeaseId, Model, SendReceipt};
use crate::names::Names;
use crate::wire::record::{Properties, Record};
use crate::{Cluster, Setup, Violation};

/// The minimum backoff before a consumer polls again for an expected result.
const POLL_PAUSE_MS: i64 = 250;

/// The result of a sequence. Calls are numbered from 0, and the final accounting counts as one more call.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// How many calls were made. A violation may end a sequence early.
    pub played: usize,
    /// Each violation with its call.
    pub violations: Vec<(usize, Violation)>,
    /// Each response whose code does not depend on timing, as (call index, model case, code or 0).
    pub answers: Vec<(usize, String, i32)>,
    /// The properties of each message as applications saw it, keyed by recipient and delivery path.
    pub views: BTreeMap<String, Properties>,
    /// How many requests had an unknown outcome.
    pub unknown: u32,
}

/// A message that a consumer has popped.
#[derive(Clone)]
struct HeldDelivery {
    pop: Pop,
    message: Message,
    lease: LeaseId,
    delivery: Delivery,
}

struct Player<'a, C> {
    client: Client<'a, C>,
    model: Model,
    names: Names,
    report: Report,
    /// The send responses, needed for transactions and recalls, and each timer's due time.
    receipts: BTreeMap<Message, (Send, SendReceipt, i64)>,
    holdings: Vec<HeldDelivery>,
    /// The last record of each message that a group has pulled.
    pulled: BTreeMap<(Group, Message), Record>,
    /// Where a running consumer pulls next.
    positions: BTreeMap<(Group, Topic, usize), i64>,
    /// How far a group's retry topic (false) and its dead letters (true) have been read.
    side_positions: BTreeMap<(Group, bool), i64>,
    /// The groups that have consumed over gRPC, and until when a front end may use their stale settings.
    grpc_groups: BTreeMap<Group, i64>,
    /// The version of the last pull's subscription; 0 before the first pull.
    version: i64,
}

/// Runs the calls with topic and group names that start with `prefix`, and deletes those topics and groups afterwards.
///
/// The prefix consists of letters and digits, ends with `-`, and must not have been used in the cluster before.
pub async fn play<C: Cluster>(
    cluster: &C,
    setup: &Setup,
    prefix: String,
    calls: &[Call],
) -> Report {
    let names = Names { prefix };
    let turn = (names.hash() >> 40) as usize;
    let mut player = Player {
        client: Client::new(cluster, setup, names.clone(), turn),
        model: Model::new(names.clone()),
        names,
        report: Report::default(),
        receipts: BTreeMap::new(),
        holdings: Vec::new(),
        pulled: BTreeMap::new(),
        positions: BTreeMap::new(),
        side_positions: BTreeMap::new(),
        grpc_groups: BTreeMap::new(),
        version: 0,
    };
    for index in 0..=calls.len() {
        player.model.begin_call();
        let judged = match calls.get(index) {
            Some(call) => player.make(*call).await,
            None => player.account().await,
        };
        let (Player { model, report, .. }, has_failed) = (&mut player, judged.is_err());
        model.note(judged);
        report.played = calls.len().min(index + 1);
        report.answers.extend(model.answers.drain(..).map(|(case, code)| (index, case, code)));
        report.violations.extend(model.noted.drain(..).map(|one| (index, one)));
        if has_failed {
            break;
        }
        player.sleep(setup.pause_ms).await;
    }
    player.report.unknown = player.client.unknown;
    let cleaned = player.clean_up(calls).await;
    player.report.violations.extend(cleaned.err().map(|one| (calls.len(), one)));
    player.report
}

impl<C: Cluster> Player<'_, C> {
    async fn make(&mut self, call: Call) -> CheckResult {
        match call {
            Call::Topic(topic, settings) => self.set_topic(topic, settings).await,
            Call::DeleteTopic(topic) => self.delete_topic(topic).await,
            Call::Group(group, settings) => self.set_group(group, settings).await,
            Call::DeleteGroup { group, with_offsets } => {
                self.delete_group(group, with_offsets).await
            }
            Call::Attribute(attribute) => self.attribute(attribute).await,
            Call::Send(send) => self.send(send, Properties::new()).await,
            Call::Relay { held, copy, topic } => self.relay(held, copy, topic).await,
            Call::End { message, commits } => self.end(message, commits).await,
            Call::Recall(message) => self.recall(message).await,
            Call::Pull(pull) => self.pull(pull).await,
            Call::SendBack { group, message, level } => self.send_back(group, message, level).await,
            Call::PullRetries(group) => self.await_returns(group).await,
            Call::Pop(pop) => self.pop(pop).await,
            Call::Ack(held) => self.ack(self.holding(held)).await,
            Call::Change { held, invisible_ms } => self.change(held, invisible_ms).await,
            Call::Bury(held) => self.bury(held).await,
            Call::Reset { group, topic, target } => self.reset(group, topic, target).await,
            Call::Progress { group, topic } => self.progress(group, topic).await,
            Call::Rollout(seed) => self.rollout(seed).await,
            Call::Wait { duration_ms } => {
                self.sleep(duration_ms).await;
                Ok(())
            }
        }
    }

    fn now_ms(&self) -> i64 {
        self.client.cluster.now_ms()
    }

    async fn sleep(&self, duration_ms: i64) {
        if duration_ms > 0 {
            self.client.cluster.sleep(duration_ms).await;
        }
    }

    async fn sleep_until(&self, time_ms: i64) {
        self.sleep(time_ms - self.now_ms()).await;
    }

    /// Returns whether to retry a failed check of a result due at `due_ms`, after a backoff. Once the result is overdue
    /// by `patience_ms`, returns the violation.
    async fn should_retry(&self, check: CheckResult, due_ms: i64) -> CheckResult<bool> {
        let Err(violation) = check else { return Ok(false) };
        let late_ms = self.now_ms() - due_ms.max(self.client.doubted_ms);
        if late_ms > self.client.setup.patience_ms {
            return Err(violation);
        }
        self.sleep((late_ms.abs() / 2).clamp(POLL_PAUSE_MS, 8 * POLL_PAUSE_MS)).await;
        Ok(true)
    }

    /// Records a message's properties as an application saw them.
    fn view(&mut self, how: String, record: &Record) {
        let mut properties = record.properties.clone();
        properties.insert("attempt".to_owned(), record.attempt.to_string());
        let message = record.body.strip_prefix(&self.names.prefix).unwrap_or_default();
        self.report.views.entry(format!("{message} {how}")).or_insert(properties);
    }
}
