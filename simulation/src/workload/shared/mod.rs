//! Clients of all protocols that share three topics, so that their features interact. The topics start in the first
//! broker group, and the seed chooses each one's retention policy. The AMQP queues are named after the topics.
//!
//! Invariant: every message is in the [`Ledger`] before it is sent, and every reader begins at the first message.

mod amqp;
mod bystander;
mod deferred;
mod grpc;
mod link;
mod mqtt;
mod operator;
mod remoting;
mod static_topic;
mod stranger;
mod teams;
mod users;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use madsim::runtime::NodeHandle;
use madsim::task::spawn_local;
use parking_lot::Mutex;
use raftmq_grpc::FrontEnd;
use raftmq_net::remoting::{RemotingClient, RemotingCommand};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::route::TopicRouteData;
use raftmq_state_machine::state::LEVEL;
use tokio::time::sleep;

use super::message;
use crate::cluster::{Cluster, NAME_SERVER, client_address, group_name};
use crate::dice::Dice;
use crate::features::Feature;
use crate::history::History;
use crate::invariants::sent_bytes::DELIVERED;
use crate::ledger::{AllowedCopies, BRIEF_MS, Ledger, QueueId, Reader, RetentionPolicy};

/// The shared topics.
pub const TOPICS: [&str; 3] = ["plant", "work", "state"];
/// The static topic.
pub const STATIC_TOPIC: &str = static_topic::TOPIC;
/// The consumer group that pulls the shared topics.
const PULLERS: &str = "stage";
/// The queue count that a producer requests when it auto-creates a topic.
const AUTO_CREATED_QUEUES_MAX: i32 = 4;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(100);

/// The state shared by all clients of the shared topics.
pub struct Shared {
    /// Tracks the clients' messages.
    pub ledger: Mutex<Ledger>,
    /// Set until the operator has undone the first group's retirement.
    pub is_retiring: AtomicBool,
    has_sent_all: AtomicBool,
    cluster: Arc<Cluster>,
    history: History,
}

/// The clients of one node.
pub struct Clients {
    shared: Arc<Shared>,
    cluster: Arc<Cluster>,
    remoting: RemotingClient,
    dice: Mutex<Dice>,
    /// The broker group to which the shared topics were added last.
    newest_group: AtomicUsize,
}

impl Shared {
    /// Creates the shared state, assigning retention policies to the topics at random.
    pub fn new(cluster: &Arc<Cluster>, history: &History) -> Arc<Shared> {
        let parameters = &cluster.parameters;
        let mut rules =
            [
                (Feature::Compaction, RetentionPolicy::NewestOfEachKey),
                (Feature::ShortTime, RetentionPolicy::Briefly),
                (Feature::LongTime, RetentionPolicy::ForEver),
            ]
            .map(|(feature, keeps)| {
                if parameters.has(feature) { keeps } else { RetentionPolicy::AsTheLog }
            });
        let mut dice = Dice::of(parameters.seed, "topic rules");
        rules.sort_by_cached_key(|_| dice.roll());
        let topics =
            TOPICS.into_iter().zip(rules).chain([(static_topic::TOPIC, RetentionPolicy::AsTheLog)]);
        let (bytes_max, findings) = (parameters.body_bytes_max, cluster.findings.clone());
        let ledger =
            Ledger::new(topics.collect(), bytes_max, parameters.has_wrong_clocks(), findings);
        Arc::new(Shared {
            ledger: Mutex::new(ledger),
            is_retiring: AtomicBool::new(parameters.has(Feature::Retirement)),
            has_sent_all: AtomicBool::new(false),
            cluster: Arc::clone(cluster),
            history: history.clone(),
        })
    }

    /// Runs clients on a node. They share one task, which need not be `Send`.
    pub fn spawn<T: Send + 'static>(
        self: &Arc<Shared>,
        node: &NodeHandle,
        work: impl AsyncFnOnce(&Clients) -> T + Send + 'static,
    ) -> madsim::task::JoinHandle<T> {
        let (shared, cluster) = (Arc::clone(self), Arc::clone(&self.cluster));
        let start = move || {
            let dice = Mutex::new(Dice::of(cluster.parameters.seed, "shared topics"));
            let clients = Clients {
                shared,
                cluster,
                remoting: crate::clients::remoting(),
                dice,
                newest_group: AtomicUsize::new(0),
            };
            spawn_local(async move { work(&clients).await })
        };
        node.spawn(async move { start().await.expect("a panic has ended the run") })
    }

    /// What still has to happen before the run may end.
    pub fn missing(&self) -> Option<String> {
        match self.has_sent_all.load(Ordering::Relaxed) {
            true => self.ledger.lock().owed(),
            false => Some("a request of a producer or an operator never succeeds".to_owned()),
        }
    }
}

impl Clients {
    /// Runs the clients of all features that the run has, for ever.
    pub async fn run(&self) {
        tokio::join!(
            biased;
            self.exchange(),
            self.if_on(Feature::Bystander, self.stand_by()),
            self.if_on(Feature::Accounts, self.revoke_users()),
            self.if_on(Feature::Rotation, self.rotate_password()),
            self.if_on(Feature::Stranger, self.intrude()),
            self.if_on(Feature::RaisedLevel, self.await_level()),
            self.if_on(Feature::GroupSettings, self.change_settings()),
            self.if_on(Feature::GroupSettings, self.fill_state()),
            self.if_on(Feature::Retirement, self.retire()),
        );
    }

    async fn exchange(&self) {
        self.create_topics(0).await;
        self.if_on(Feature::Teams, self.create_teams()).await;
        self.if_on(Feature::Mqtt, self.subscribe()).await;
        self.if_on(Feature::Amqp, self.declare_queues()).await;
        let (front, queue) = (self.start_front().await, self.create_static_topic().await);
        let sending = async {
            tokio::join!(
                biased;
                self.produce(),
                self.if_on(Feature::DeferredWrites, self.send_deferred()),
                self.if_on(Feature::Outputs, self.transform()),
                self.if_on(Feature::Mqtt, self.publish_as_device()),
                self.if_on(Feature::Amqp, self.publish_with_confirms()),
                self.if_on(Feature::Teams, self.change_rules()),
                self.if_on(Feature::Grpc, self.send_by_grpc(&front)),
                self.if_on(Feature::StaticTopic, self.send_and_move(&queue)),
            );
            self.shared.has_sent_all.store(true, Ordering::Relaxed);
        };
        tokio::join!(
            biased;
            sending,
            self.follow_routes(&front),
            self.if_on(Feature::Mqtt, self.receive_as_device()),
            self.if_on(Feature::Amqp, self.consume_queues()),
            self.if_on(Feature::StaticTopic, self.pull_logical(&queue)),
            self.if_on(Feature::AddedGroup, self.add_group()),
        );
    }

    async fn await_level(&self) {
        while self.goes_on(1_000).await {
            if self.leaders_state(|state| state.level()) == Some(LEVEL) {
                return self.cluster.work.did(Feature::RaisedLevel);
            }
        }
    }

    /// Consumes each topic forever, from every broker group that appears in its route.
    async fn follow_routes(&self, front: &Arc<FrontEnd>) {
        let consume = async |(group, topic): (usize, &'static str)| {
            let is_named = |route: TopicRouteData| {
                route.queue_datas.iter().any(|queues| queues.broker_name == group_name(group))
            };
            while !self.route(topic).await.is_some_and(is_named) {
                sleep(10 * PAUSE).await;
            }
            let pulling = self.queue_ids(group).map(|id| self.pull_queue((group, topic, id)));
            let receiving = self.if_on(Feature::Grpc, self.receive_by_grpc(front, group, topic));
            tokio::join!(biased; join_all(pulling), receiving);
        };
        let groups = 0..self.cluster.groups();
        join_all(groups.flat_map(|group| TOPICS.map(|topic| (group, topic))).map(consume)).await;
    }

    async fn route(&self, topic: &str) -> Option<TopicRouteData> {
        let ask =
            RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC).with_ext("topic", topic);
        TopicRouteData::decode(&self.ask(NAME_SERVER, ask, &[]).await?.body).ok()
    }

    /// Returns the queue ids of each topic in a group. Groups after the first have the queues that a producer may
    /// auto-create.
    fn queue_ids(&self, group: usize) -> Range<i32> {
        0..if group == 0 { 1 } else { self.cluster.parameters.queues.min(AUTO_CREATED_QUEUES_MAX) }
    }

    /// Adds the last group to the routes, with the same order of steps as `addBrokerGroup --allTopics`.
    async fn add_group(&self) {
        let group = self.cluster.groups() - 1;
        self.goes_on(5_000).await;
        self.create_topics(group).await;
        self.cluster.trace.tell(format_args!("{} is added", group_name(group)));
        self.newest_group.store(group, Ordering::Relaxed);
    }

    async fn create_topics(&self, group: usize) {
        self.create_consumers(group, PULLERS).await;
        for topic in TOPICS {
            let keeps = self.shared.ledger.lock().keeps(topic);
            let rule = match keeps {
                RetentionPolicy::AsTheLog => String::new(),
                RetentionPolicy::Briefly => format!(",+reserve.time={}s", BRIEF_MS / 1_000),
                RetentionPolicy::ForEver => ",+reserve.time=365d".to_owned(),
                RetentionPolicy::NewestOfEachKey => ",+cleanup.policy=COMPACTION".to_owned(),
            };
            let attributes = format!("+dedup={}{rule}", self.has(Feature::DedupKeys));
            let create = super::operator::ask(topic, Some(self.queue_ids(group).end));
            self.retry_request(group, create.with_ext("attributes", attributes), &[]).await;
        }
    }

    async fn create_consumers(&self, group: usize, consumers: &str) {
        let create = RemotingCommand::request(request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP);
        self.retry_request(
            group,
            create.with_body(format!(r#"{{"groupName":"{consumers}"}}"#)),
            &[],
        )
        .await;
    }

    /// Creates a consumer group in a broker group, and commits its offset in a queue.
    pub async fn commit(&self, consumers: &str, (group, topic, id): QueueId, offset: i64) {
        self.create_consumers(group, consumers).await;
        let commit = RemotingCommand::request(request::UPDATE_CONSUMER_OFFSET)
            .with_ext("consumerGroup", consumers)
            .with_ext("topic", topic)
            .with_ext("queueId", id)
            .with_ext("commitOffset", offset);
        self.retry_request(group, commit, &[]).await;
    }

    fn has(&self, feature: Feature) -> bool {
        self.cluster.parameters.has(feature)
    }

    async fn if_on(&self, feature: Feature, work: impl Future<Output = ()>) {
        if self.has(feature) {
            Box::pin(work).await;
        }
    }

    fn below(&self, count: usize) -> usize {
        self.dice.lock().below(count)
    }

    fn any_topic(&self) -> &'static str {
        TOPICS[self.below(TOPICS.len())]
    }

    /// Returns a random message key. Low keys are overwritten often. High keys are rare, so compaction must rewrite
    /// them.
    fn any_key(&self) -> String {
        self.below(1 + self.below(40)).to_string()
    }

    fn any_member(&self, group: usize) -> String {
        client_address(group, self.below(self.cluster.members.len()))
    }

    /// Sleeps for a random time up to `pause_max_ms`. Returns whether producers should keep sending.
    async fn goes_on(&self, pause_max_ms: usize) -> bool {
        sleep(Duration::from_millis(self.below(pause_max_ms + 1) as u64)).await;
        !self.shared.history.is_calm()
    }

    /// Sends a request. Returns the response if its code is success or one of `codes`.
    async fn ask(
        &self,
        address: &str,
        request: RemotingCommand,
        codes: &[i32],
    ) -> Option<RemotingCommand> {
        let code = request.code;
        let answer = self.remoting.invoke(address, request, REQUEST_TIMEOUT).await.ok()?;
        if answer.code == response::SUCCESS || codes.contains(&answer.code) {
            return Some(answer);
        }
        let (refusal, remark) = (answer.code, answer.remark.unwrap_or_default());
        self.cluster.trace.note(format_args!("{address} refuses {code} with {refusal}: {remark}"));
        None
    }

    /// Retries a request on random members of a group until the response code is success or one of `codes`.
    pub async fn retry_request(
        &self,
        group: usize,
        request: RemotingCommand,
        codes: &[i32],
    ) -> RemotingCommand {
        loop {
            if let Some(answer) = self.ask(&self.any_member(group), request.clone(), codes).await {
                return answer;
            }
            sleep(PAUSE).await;
        }
    }

    /// Registers a new message in the ledger, expected by its topic's readers and by the enabled readers in `also`.
    fn enter(&self, topic: &'static str, copies: AllowedCopies, also: &[Reader]) -> u64 {
        let exists = |reader: &Reader| match reader {
            Reader::Puller => true,
            Reader::Grpc => self.has(Feature::Grpc) && TOPICS.contains(&topic),
            Reader::Subscriber => self.has(Feature::Mqtt),
            Reader::Queue(_) => self.has(Feature::Amqp),
        };
        let readers = [Reader::Puller, Reader::Grpc].iter().chain(also).copied().filter(exists);
        self.shared.ledger.lock().enter(topic, copies, BTreeSet::from_iter(readers))
    }

    fn body(&self, number: u64) -> Vec<u8> {
        message::body(number, self.cluster.parameters.body_bytes_max)
    }

    fn number_of(&self, body: &[u8]) -> Option<u64> {
        let number = message::number_of(body, self.cluster.parameters.body_bytes_max);
        if number.is_none() {
            self.cluster
                .findings
                .report(DELIVERED, "a shared topic has an unknown body".to_owned());
        }
        number
    }

    fn acknowledged(&self, number: u64, producer: &str) {
        self.cluster.trace.note(format_args!("shared {number} is acknowledged to {producer}"));
        self.shared.ledger.lock().acknowledged(number);
    }

    fn consumed(&self, number: u64, reader: Reader) {
        self.cluster.trace.note(format_args!("shared {number} is consumed by {reader:?}"));
        self.shared.ledger.lock().consumed(number, reader);
    }
}
