//! Registers a broker and its topics with a name server.
//!
//! With few topics, every registration lists all of them. With many, the whole list is sent once and then rarely.
//! Changes in between are sent for single topics, so a new topic costs the same however many others there are.
//!
//! Invariants: a name server that has lost its data or missed a change gets the whole list. The broker registers in
//! every period, however often topics change, because a single-topic update does not count as a heartbeat.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use futures_util::future::join_all;
use raft_log::History;
use raftmq_config::BrokerConfig;
use raftmq_net::remoting::{RemotingClient, RemotingCommand};
use raftmq_protocol::body::{RegisterBrokerBody, TopicConfigSerializeWrapper};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::data_version::DataVersion;
use raftmq_protocol::fastjson::JsonBody;
use raftmq_protocol::front_end::{ACCOUNTS_ELSEWHERE, HAS_ACCOUNTS};
use raftmq_protocol::gateway::{GATEWAY_GROUP, SERVES_GATEWAYS};
use raftmq_protocol::history::SET_BACK_FROM;
use raftmq_protocol::liveness::{NAME_SERVERS, TAKES_HEARTBEATS};
use raftmq_protocol::names::SCHEDULE_TOPIC;
use raftmq_protocol::route::{MASTER_ID, QueueData, TopicRouteData};
use raftmq_protocol::{alias, group_address};
use raftmq_state_machine::GroupView;
use tokio::time::{Duration, Instant, sleep, timeout};

use super::{Registration, aliases, history};
use crate::member::topics::topic_table;
use crate::member::{Identity, Member};
use crate::other_groups::gateway_discovery::has_gateway_port;
use crate::policy::permissions::Permissions;
use crate::request::long_names::whole_topic;

/// Up to this many topics are listed in every registration, which takes a millisecond.
const LISTED_MAX: usize = 256;
/// Maximum number of topics sent uncompressed. A longer list would not fit in a frame.
const PLAIN_MAX: usize = 20_000;
/// The whole list is sent again after this time, because operators may have removed topics from a name server.
const WHOLE_LIST_PERIOD: Duration = Duration::from_secs(600);
/// How long a former leader stays in the routes as master, if no successor registers.
const SUCCESSOR_WAIT: Duration = Duration::from_secs(1);
const SUCCESSOR_POLL: Duration = Duration::from_millis(20);

/// The data that a name server received over its current connection.
#[derive(Debug, Default)]
pub struct RegistrationState {
    /// The last change that the name server knows; 0 before the first registration.
    change: u64,
    /// The version of the last whole list, and when it was sent.
    list: Option<(DataVersion, Instant)>,
    /// The leader that the name server knows, if it is another member.
    leader: Option<String>,
    /// When the last registration was sent.
    registered: Option<Instant>,
    /// Whether the last registration claimed broker id 0.
    as_master: bool,
    /// Whether the name server dropped this broker's topics after a registration that did not list them.
    needs_lists: bool,
}

impl RegistrationState {
    /// The time until the name server needs the next registration.
    pub fn due_in(&self, member: &Member) -> Duration {
        let period = Duration::from_millis(member.config.register_name_server_period_ms);
        inject_bug!(RegistersAfterPausesOnly => return period);
        self.registered.map_or(Duration::ZERO, |at| period.saturating_sub(at.elapsed()))
    }
}

/// Why a registration with a name server failed.
#[derive(Debug)]
pub struct RegistrationError {
    pub reason: String,
    /// The competing group history that the name server lists instead of this member's.
    pub rival: Option<History>,
}

impl From<String> for RegistrationError {
    fn from(reason: String) -> RegistrationError {
        RegistrationError { reason, rival: None }
    }
}

/// The part of the topics that a registration contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Topics {
    /// No topics; they follow in the next registration.
    Later,
    /// Only the version of the list of topics.
    Same(DataVersion),
    All,
}

/// Sends a name server the changes that it does not know. Returns the leader that the name server knows, if it is
/// another member.
pub async fn tell(
    registration: &Arc<Registration>,
    address: &str,
    told: &mut RegistrationState,
    change: u64,
) -> Result<Option<String>, RegistrationError> {
    let outcome = send_changes(registration, address, told, change).await;
    match &outcome {
        Ok(leader) => {
            told.change = change;
            told.leader.clone_from(leader);
        }
        Err(_) => *told = RegistrationState::default(),
    }
    outcome
}

async fn send_changes(
    registration: &Arc<Registration>,
    address: &str,
    told: &mut RegistrationState,
    change: u64,
) -> Result<Option<String>, RegistrationError> {
    let member = &registration.member;
    if told.as_master && !member.serving() {
        // Without a successor in time, the routes rightly show that the group has no leader.
        let _ = timeout(SUCCESSOR_WAIT, successor_is_listed(member, address)).await;
    }
    let count = member.view.topic_count();
    let is_short = count <= threshold!(ListedTopics, LISTED_MAX);
    let serving = member.serving();
    let is_due = told.due_in(member).is_zero();
    if !is_short
        && told.change < change
        && !is_due
        && let Some(topics) = member.registrar.topics_since(told.change)
        // Only the leader sends topics.
        && (!serving || announce(member, address, &topics).await?)
    {
        return Ok(told.leader.clone());
    }
    told.registered = Some(Instant::now());
    told.as_master = serving;
    if is_short {
        return register(registration, address, Topics::All).await;
    }
    let version = Permissions::of(member).routed_version(member.view.topics_version());
    let is_known =
        told.list.is_some_and(|(known, at)| known == version && at.elapsed() < WHOLE_LIST_PERIOD);
    if !serving || (is_known && !told.needs_lists) {
        let leader = register(registration, address, Topics::Same(version)).await?;
        if !serving || has_topics(&member.config, &member.client, address).await? {
            return Ok(leader);
        }
        told.needs_lists = true;
    }
    if count > threshold!(PlainTopics, PLAIN_MAX) && told.list.is_none() {
        // Clients wait for the new leader, and its list takes a moment. So the leader registers without the list
        // first.
        register(registration, address, Topics::Later).await?;
    }
    let leader = register(registration, address, Topics::All).await?;
    if count > threshold!(PlainTopics, PLAIN_MAX) {
        announce(member, address, &flagged(&member.view)).await?;
    }
    told.list = Some((version, Instant::now()));
    Ok(leader)
}

/// Waits until another member has id 0. A client that got a route without a master would keep it for 30 s, whereas a
/// former leader forwards its requests.
async fn successor_is_listed(member: &Member, address: &str) {
    let is_own = |route: TopicRouteData| {
        route
            .broker_datas
            .iter()
            .any(|group| group.master() == Some(&member.identity.advertised_address))
    };
    while !member.serving()
        && common_route(&member.config, &member.client, address).await.is_ok_and(is_own)
    {
        sleep(SUCCESSOR_POLL).await;
    }
}

/// Returns whether the name server still has this broker's topics. It has lost them if the group was silent for too
/// long. With `deleteTopicWithBrokerRegistration`, RocketMQ's name server removes them at every registration that does
/// not list them.
async fn has_topics(
    config: &BrokerConfig,
    client: &RemotingClient,
    address: &str,
) -> Result<bool, String> {
    let route = common_route(config, client, address).await?;
    Ok(route.queue_datas.iter().any(|queues| queues.broker_name == config.broker_name))
}

/// The route of a topic that every broker has; empty if the name server has none.
async fn common_route(
    config: &BrokerConfig,
    client: &RemotingClient,
    address: &str,
) -> Result<TopicRouteData, String> {
    let mut command = RemotingCommand::request(request::GET_ROUTEINFO_BY_TOPIC);
    command.ext_fields.insert("topic", SCHEDULE_TOPIC);
    let limit = Duration::from_millis(config.register_broker_timeout_ms);
    let answer = client.invoke(address, command, limit).await.map_err(|e| e.to_string())?;
    let route = TopicRouteData::decode(&answer.body).ok();
    Ok(route.filter(|_| answer.code == response::SUCCESS).unwrap_or_default())
}

/// The topics with settings that a compressed list does not contain.
fn flagged(view: &GroupView) -> BTreeSet<Arc<str>> {
    let (topics, _) = view.topics();
    let flagged = topics.into_iter().filter(|topic| topic.config.topic_sys_flag != 0);
    flagged.map(|topic| topic.name).filter(|topic| !is_static(view, topic)).collect()
}

fn is_static(view: &GroupView, topic: &str) -> bool {
    view.rules(topic).is_some_and(|rules| rules.mapping.is_some())
}

/// Registers topics incrementally. Returns false if a full registration is needed: a topic was deleted, has a mapping
/// or must have no aliases, or the name server does not support such requests.
async fn announce(
    member: &Member,
    address: &str,
    topics: &BTreeSet<Arc<str>>,
) -> Result<bool, String> {
    let known: Vec<_> = topics.iter().map_while(|topic| member.view.topic(topic)).collect();
    if known.len() < topics.len() || topics.iter().any(|topic| is_static(&member.view, topic)) {
        return Ok(false);
    }
    if member.config.route_alias_enable && !known.iter().all(|it| alias::suits(&it.config)) {
        return Ok(false);
    }
    let limit = Duration::from_millis(member.config.register_broker_timeout_ms);
    let routed = Permissions::of(member).routed(member);
    let asked = known.iter().map(|topic| {
        let mut queues = QueueData::of(&topic.config, &member.config.broker_name);
        queues.perm = routed(&topic.name, queues.perm);
        let route = TopicRouteData { queue_datas: vec![queues], ..TopicRouteData::default() };
        let mut command = RemotingCommand::request(request::REGISTER_TOPIC_IN_NAMESRV);
        command.ext_fields.insert("topic", whole_topic(&member.view, &topic.name).as_ref());
        command.body = route.encode();
        member.client.invoke(address, command, limit)
    });
    for answer in join_all(asked).await {
        if answer.map_err(|error| error.to_string())?.code != response::SUCCESS {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn register(
    registration: &Arc<Registration>,
    address: &str,
    topics: Topics,
) -> Result<Option<String>, RegistrationError> {
    let member = &registration.member;
    let term = member.status.borrow().term;
    let mut command =
        identified(&member.config, &member.identity, request::REGISTER_BROKER, broker_id(member));
    let compressed =
        topics == Topics::All && member.view.topic_count() > threshold!(PlainTopics, PLAIN_MAX);
    let fields = &mut command.ext_fields;
    fields.insert("haServerAddr", &member.identity.advertised_address);
    fields.insert("compressed", compressed);
    fields.insert("bodyCrc32", 0);
    fields.insert("raftTerm", term.0);
    fields.insert(NAME_SERVERS, member.registrar.addresses().len() as u64);
    if let Some(address) =
        member.group_address().filter(|_| !registration.group_address.is_another_groups())
    {
        fields.insert(group_address::ADDRESS, address);
        if !member.config.group_address_only {
            fields.insert(group_address::LEADER_ID, member.config.follower_broker_id());
        }
    }
    if has_gateway_port(&member.config) {
        fields.insert(SERVES_GATEWAYS, true);
    }
    if member.config.authentication_enabled {
        fields.insert(HAS_ACCOUNTS, member.accounts().changes() > 0);
    }
    let aliases = aliases::addresses(member);
    if !aliases.is_empty() {
        fields.insert(alias::ADDRESSES, aliases.join(",").as_str());
    }
    let has_history = history::describe(&member.replica, &mut command);
    history::describe_members(member, &mut command);
    command.body = match topics {
        Topics::Later => Bytes::new(),
        Topics::Same(version) => version_of_list(version).encode(),
        Topics::All => list(member, compressed).await?,
    };
    let limit = Duration::from_millis(member.config.register_broker_timeout_ms);
    let invoke = async |command| {
        member.client.invoke(address, command, limit).await.map_err(|error| error.to_string())
    };
    let mut answer = invoke(command.clone()).await?;
    if has_history && let Some(highest) = history::set_back_from(member, &answer, term).await {
        answer = invoke(command.with_ext(SET_BACK_FROM, highest)).await?;
    }
    let rival = history::learn(&member.replica, &member.registrar, &answer);
    if answer.code != response::SUCCESS {
        let remark = answer.remark.unwrap_or_default();
        return Err(RegistrationError {
            reason: format!("it answered {}: {remark}", answer.code),
            rival,
        });
    }
    member.registrar.learn_hosted(address, &answer);
    let has_accounts = answer.ext_fields.get(ACCOUNTS_ELSEWHERE).is_some();
    member.registrar.cluster_has_accounts.fetch_or(has_accounts, Ordering::Relaxed);
    if let Some(group) = answer.ext_fields.get(GATEWAY_GROUP) {
        *registration.other_groups.gateway_group.lock() = Some(group.to_owned());
    } else if answer.ext_fields.get(TAKES_HEARTBEATS).is_none() {
        registration.other_groups.discovery_is_due.notify_one();
    }
    let mut heartbeats = member.registrar.heartbeats.lock();
    match answer.ext_fields.get(TAKES_HEARTBEATS) {
        Some(_) => heartbeats.insert(address.to_owned(), true),
        None => heartbeats.remove(address),
    };
    Ok(answer.ext_fields.get("masterAddr").filter(|text| !text.is_empty()).map(str::to_owned))
}

fn version_of_list(data_version: DataVersion) -> RegisterBrokerBody {
    let topic_config_serialize_wrapper =
        TopicConfigSerializeWrapper { data_version, ..TopicConfigSerializeWrapper::default() };
    RegisterBrokerBody { topic_config_serialize_wrapper, ..RegisterBrokerBody::default() }
}

// In a simulation `spawn_blocking` runs inline, and is marked as deprecated.
#[cfg_attr(madsim, allow(deprecated))]
async fn list(member: &Arc<Member>, compressed: bool) -> Result<Bytes, String> {
    let is_short = member.view.topic_count() <= threshold!(ListedTopics, LISTED_MAX);
    let member = Arc::clone(member);
    let encode = move || {
        let mut topic_config_serialize_wrapper = topic_table(&member.view);
        // Read the permissions after the topic table, so that the table's version is never newer than they are.
        let permissions = Permissions::of(&member);
        let (routed, version) =
            (permissions.routed(&member), &mut topic_config_serialize_wrapper.data_version);
        *version = permissions.routed_version(*version);
        for (name, config) in &mut topic_config_serialize_wrapper.topic_config_table {
            config.perm = routed(name, config.perm);
        }
        let body =
            RegisterBrokerBody { topic_config_serialize_wrapper, ..RegisterBrokerBody::default() };
        if compressed { body.encode_compressed() } else { body.encode() }
    };
    if is_short {
        return Ok(encode());
    }
    // Encoding takes long enough to delay other tasks of this thread.
    tokio::task::spawn_blocking(encode).await.map_err(|error| error.to_string())
}

/// The broker id under which this member registers at present.
pub fn broker_id(member: &Member) -> i64 {
    if member.serving() { MASTER_ID } else { member.config.follower_broker_id() }
}

/// A request that contains the identity of this broker.
pub fn identified(
    config: &BrokerConfig,
    identity: &Identity,
    code: i32,
    broker_id: i64,
) -> RemotingCommand {
    let mut command = RemotingCommand::request(code);
    let fields = &mut command.ext_fields;
    fields.insert("brokerName", &config.broker_name);
    fields.insert("brokerAddr", &identity.advertised_address);
    fields.insert("clusterName", &config.broker_cluster_name);
    fields.insert("brokerId", broker_id);
    command
}
