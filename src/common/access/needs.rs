//! The table of permissions that each request needs.
//!
//! Invariant: every request that a broker or name server handles has a row in this table. A request without a row needs
//! the permission to update the cluster, so a forgotten row fails closed.
//!
//! The table follows RocketMQ's and is stricter for two requests: in some RocketMQ versions, lite pull (361) and group
//! updates (200) need no permission. A row covers the resources that a request names. Individual messages are
//! authorized when they are found ([`super::principal`]).

use std::borrow::Cow;

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::body::{
    BatchAckBody, CheckClientBody, GroupConfigList, LiteSubscriptionBody, LockBatchRequest,
    QueryAssignmentBody, RequestModeBody, TopicConfigList,
};
use raftmq_protocol::code::request;
use raftmq_protocol::fastjson::{BodyError, JsonBody};
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::heartbeat::HeartbeatData;
use raftmq_protocol::lite_topic;
use raftmq_protocol::names::{self, RETRY_PREFIX};
use smallvec::SmallVec;

use super::policy::{Action, ResourceKind};

pub(super) const PUB: &[Action] = &[Action::Pub];
pub(super) const SUB: &[Action] = &[Action::Sub];
const CREATE: &[Action] = &[Action::Create];
pub(super) const UPDATE: &[Action] = &[Action::Update];
pub(super) const DELETE: &[Action] = &[Action::Delete];
const GET: &[Action] = &[Action::Get];
const LIST: &[Action] = &[Action::List];
pub(super) const SUB_OR_GET: &[Action] = &[Action::Sub, Action::Get];
const SUB_OR_UPDATE: &[Action] = &[Action::Sub, Action::Update];
const CREATE_OR_UPDATE: &[Action] = &[Action::Create, Action::Update];
const ANY_USE: &[Action] = &[Action::Pub, Action::Sub, Action::Get];
/// Maximum number of preceding permissions searched for a duplicate. Searching all would take quadratic time.
const COMPARED_MAX: usize = 8;

/// A required permission: any one of a set of actions on a resource.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Need<'a> {
    /// The kind of the resource.
    pub kind: ResourceKind,
    /// The resource name, or `None` for all resources of the kind.
    pub name: Option<Cow<'a, str>>,
    /// The acceptable actions. Any one of them suffices.
    pub actions: &'static [Action],
}

/// All permissions that a request needs. If empty, authentication alone suffices.
pub type Needs<'a> = SmallVec<[Need<'a>; 2]>;

impl std::fmt::Display for Need<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.kind.name(), self.name.as_deref().unwrap_or("*"))
    }
}

/// Collects the required permissions of one request.
struct PermissionCollector<'a> {
    command: &'a RemotingCommand,
    cluster: &'a str,
    needs: Needs<'a>,
}

/// Returns the permissions that a request needs, or `None` if it is not in the permission table.
///
/// # Errors
/// When the body that names the resources cannot be parsed.
pub fn of<'a>(
    command: &'a RemotingCommand,
    cluster: &'a str,
) -> Result<Option<Needs<'a>>, BodyError> {
    let mut gather = PermissionCollector { command, cluster, needs: Needs::new() };
    let has_row = gather.row()?;
    Ok(has_row.then_some(gather.needs))
}

impl<'a> PermissionCollector<'a> {
    /// Collects the request's required permissions. Returns false for an unknown request code.
    fn row(&mut self) -> Result<bool, BodyError> {
        match self.command.code {
            request::SEND_MESSAGE => self.topic(self.field("topic"), PUB),
            request::SEND_MESSAGE_V2 | request::SEND_BATCH_MESSAGE => {
                self.topic(self.field("b"), PUB);
            }
            request::RECALL_MESSAGE => self.topic(self.field("topic"), PUB),
            request::END_TRANSACTION => self.topic_if_named("topic", PUB),
            request::PULL_MESSAGE
            | request::LITE_PULL_MESSAGE
            | request::POP_MESSAGE
            | request::POP_LITE_MESSAGE
            | request::PEEK_MESSAGE
            | request::NOTIFICATION
            | request::POLLING_INFO
            | request::ACK_MESSAGE
            | request::CHANGE_MESSAGE_INVISIBLETIME => {
                self.consumes(self.field("consumerGroup"), self.field("topic"), SUB);
            }
            request::QUERY_CONSUMER_OFFSET => {
                self.consumes(self.field("consumerGroup"), self.field("topic"), SUB_OR_GET);
            }
            request::UPDATE_CONSUMER_OFFSET => {
                self.consumes(self.field("consumerGroup"), self.field("topic"), SUB_OR_UPDATE);
            }
            request::CONSUMER_SEND_MSG_BACK => self.group(self.field("group"), SUB),
            request::UNREGISTER_CLIENT => {
                if let Some(group) = self.named("consumerGroup") {
                    self.group(group.into(), SUB);
                }
            }
            request::GET_CONSUMER_LIST_BY_GROUP => {
                self.group(self.field("consumerGroup"), SUB_OR_GET);
            }
            request::HEART_BEAT
            | request::LOCK_BATCH_MQ
            | request::UNLOCK_BATCH_MQ
            | request::CHECK_CLIENT_CONFIG
            | request::QUERY_ASSIGNMENT
            | request::LITE_SUBSCRIPTION_CTL
            | request::BATCH_ACK_MESSAGE => self.consumer_in_body()?,
            // A reply goes to a client, whatever topic the request names.
            request::SEND_REPLY_MESSAGE | request::SEND_REPLY_MESSAGE_V2 => {
                self.topic(names::reply_topic(self.cluster).into(), PUB);
            }
            _ => return self.operator_row(),
        }
        Ok(true)
    }

    /// Collects the permissions for requests from admin tools, brokers and name servers.
    fn operator_row(&mut self) -> Result<bool, BodyError> {
        match self.command.code {
            request::GET_ROUTEINFO_BY_TOPIC => self.topic(self.routed_topic(), ANY_USE),
            request::QUERY_MESSAGE
            | request::SEARCH_OFFSET_BY_TIMESTAMP
            | request::GET_MAX_OFFSET
            | request::GET_MIN_OFFSET
            | request::GET_EARLIEST_MSG_STORETIME => self.topic(self.field("topic"), SUB_OR_GET),
            request::GET_TOPIC_STATS_INFO
            | request::GET_TOPIC_CONFIG
            | request::GET_MIRROR_PROGRESS
            | request::QUERY_CONSUME_QUEUE
            | request::QUERY_TOPIC_CONSUME_BY_WHO => self.topic(self.field("topic"), GET),
            // An offset alone may name a message of any topic.
            request::VIEW_MESSAGE_BY_ID => match self.named("topic") {
                Some(topic) => self.topic(topic.into(), SUB_OR_GET),
                None => self.all(ResourceKind::Topic, SUB_OR_GET),
            },
            // Mirrored records may set a queue's start offset, and may go to topics that producers cannot write.
            request::STORE_COPIES => {
                self.topic(self.field("topic"), PUB);
                self.topic(self.field("topic"), UPDATE);
            }
            request::RESUME_CHECK_HALF_MESSAGE => self.topic(self.field("topic"), UPDATE),
            request::UPDATE_AND_CREATE_TOPIC | request::UPDATE_AND_CREATE_STATIC_TOPIC => {
                self.topic(self.field("topic"), CREATE)
            }
            request::REGISTER_TOPIC_IN_NAMESRV => self.topic(self.routed_topic(), CREATE),
            request::DELETE_TOPIC_IN_BROKER => self.topic(self.field("topic"), DELETE),
            request::DELETE_TOPIC_IN_NAMESRV => self.topic(self.routed_topic(), DELETE),
            request::GET_CONSUMER_CONNECTION_LIST | request::GET_CONSUMER_RUNNING_INFO => {
                self.group(self.field("consumerGroup"), GET);
            }
            request::QUERY_TOPICS_BY_CONSUMER | request::GET_SUBSCRIPTIONGROUP_CONFIG => {
                self.group(self.field("group"), GET);
            }
            request::GET_CONSUME_STATS => {
                self.group(self.field("consumerGroup"), GET);
                let lists = ["topic", "topicList"].map(|name| self.named(name));
                for topic in lists.into_iter().flatten().flat_map(|list| list.split(';')) {
                    if !topic.is_empty() {
                        self.topic(topic.into(), GET);
                    }
                }
            }
            request::QUERY_CONSUME_TIME_SPAN
            | request::QUERY_SUBSCRIPTION_BY_CONSUMER
            | request::INVOKE_BROKER_TO_GET_CONSUMER_STATUS => {
                self.consumes(self.field("group"), self.field("topic"), GET);
            }
            request::INVOKE_BROKER_TO_RESET_OFFSET => {
                self.consumes(self.field("group"), self.field("topic"), UPDATE);
            }
            request::CONSUME_MESSAGE_DIRECTLY => {
                self.group(self.field("consumerGroup"), SUB);
                self.topic_if_named("topic", SUB);
            }
            request::CLONE_GROUP_OFFSET => {
                self.group(self.field("srcGroup"), GET);
                self.group(self.field("destGroup"), UPDATE);
                self.topic_if_named("topic", UPDATE);
            }
            request::DELETE_SUBSCRIPTIONGROUP => self.group(self.field("groupName"), DELETE),
            request::UPDATE_AND_CREATE_TOPIC_LIST
            | request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP
            | request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST
            | request::SET_MESSAGE_REQUEST_MODE => self.settings_in_body()?,
            request::GET_ALL_TOPIC_CONFIG
            | request::GET_SYSTEM_TOPIC_LIST_FROM_BROKER
            | request::GET_SYSTEM_TOPIC_LIST_FROM_NS
            | request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER
            | request::GET_TOPICS_BY_CLUSTER
            | request::GET_UNIT_TOPIC_LIST
            | request::GET_HAS_UNIT_SUB_TOPIC_LIST
            | request::GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST => self.all(ResourceKind::Topic, LIST),
            request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG
            | request::GET_ALL_CONSUMER_OFFSET
            | request::GET_BROKER_CONSUME_STATS => {
                self.all(ResourceKind::Group, LIST);
            }
            request::GET_REMAINS => {
                self.cluster(GET);
                self.all_names();
            }
            request::VIEW_BROKER_STATS_DATA => {
                self.cluster(GET);
                // The console's tables name topics and groups.
                match &*self.field("statsName") {
                    "TOPIC_TABLE" | "UNREADABLE_TABLE" => self.all(ResourceKind::Topic, LIST),
                    "GROUP_TABLE" | "CLIENT_TABLE" => self.all(ResourceKind::Group, LIST),
                    "POP_TABLE" | "STAGE_TABLE" | "STUCK_TABLE" | "GATEWAY_TABLE" => {
                        self.all_names()
                    }
                    "TOPIC_SIZE" => self.topic(self.field("statsKey"), GET),
                    "GROUP_TIMELINE" => self.group(self.field("statsKey"), GET),
                    _ => {}
                }
            }
            _ => return Ok(self.cluster_row()),
        }
        Ok(true)
    }

    /// Requires `List` on all topics and groups, for a response that may name any of them.
    fn all_names(&mut self) {
        self.all(ResourceKind::Topic, LIST);
        self.all(ResourceKind::Group, LIST);
    }

    /// Collects the permissions for cluster-wide requests.
    fn cluster_row(&mut self) -> bool {
        let actions = match self.command.code {
            request::GET_BROKER_CONFIG
            | request::GET_BROKER_RUNTIME_INFO
            | request::GET_PRODUCER_CONNECTION_LIST
            | request::GET_ALL_PRODUCER_INFO
            | request::GET_BROKER_HA_STATUS
            | request::GET_BROKER_EPOCH_CACHE
            | request::GET_BROKER_CLUSTER_INFO
            | request::GET_BROKER_MEMBER_GROUP
            | request::GET_NAMESRV_CONFIG
            | request::GET_KV_CONFIG
            | request::GET_KVLIST_BY_NAMESPACE
            | request::QUERY_DATA_VERSION
            | request::CONTROLLER_GET_METADATA_INFO
            | request::CONTROLLER_GET_SYNC_STATE_DATA
            | request::GET_CONTROLLER_CONFIG
            | request::RAFT_STATUS
            | request::GET_READ_INDEX
            | request::AUTH_GET_USER
            | request::AUTH_LIST_USER
            | request::AUTH_GET_ACL
            | request::AUTH_LIST_ACL
            | request::GET_AUDIT_LOG => GET,
            request::UPDATE_BROKER_CONFIG
            | request::UPDATE_NAMESRV_CONFIG
            | request::UPDATE_CONTROLLER_CONFIG
            | request::PUT_KV_CONFIG
            | request::DELETE_KV_CONFIG
            | request::REGISTER_BROKER
            | request::UNREGISTER_BROKER
            | request::REPORT_FENCED_BROKER
            | request::FORGET_HISTORY
            | request::ANNOUNCE_HISTORY
            | request::REPORT_ENDED_BROKER
            | request::BROKER_HEARTBEAT
            | request::WIPE_WRITE_PERM_OF_BROKER
            | request::ADD_WRITE_PERM_OF_BROKER
            | request::CLEAN_EXPIRED_CONSUMEQUEUE
            | request::CLEAN_UNUSED_TOPIC
            | request::DELETE_EXPIRED_COMMITLOG
            | request::CONTROLLER_ELECT_MASTER
            | request::CHECK_TRANSACTION_STATE
            | request::COMPARE_STATE
            | request::GET_HELD_CONNECTIONS
            | request::TRANSFER_LEADER
            | request::RAISE_FEATURE_LEVEL
            | request::CHANGE_MEMBERS
            | request::ADD_STANDBYS
            | request::SWITCH_SITE
            | request::SET_RETIRED
            | request::UPDATE_GATEWAY
            | request::AUTH_CREATE_USER
            | request::AUTH_UPDATE_USER
            | request::AUTH_DELETE_USER
            | request::AUTH_CREATE_ACL
            | request::AUTH_UPDATE_ACL
            | request::AUTH_DELETE_ACL
            | request::CHECK_ACCESS
            | request::NOTE_CHANGE
            | request::RELAY_CONNECTION
            | request::NOTE_CONSUMERS_CHANGED
            | request::STORE_SUBSCRIPTIONS
            | request::TELL_FRONT_END_CLIENTS => UPDATE,
            _ => return false,
        };
        self.cluster(actions);
        true
    }

    fn consumer_in_body(&mut self) -> Result<(), BodyError> {
        match self.command.code {
            request::HEART_BEAT => {
                for consumer in self.body::<HeartbeatData>()?.consumer_data_set {
                    let group = consumer.group_name;
                    for subscription in consumer.subscription_data_set {
                        self.consumed(&group, subscription.topic.into(), SUB);
                    }
                    self.group(group.into(), SUB);
                }
            }
            request::LOCK_BATCH_MQ | request::UNLOCK_BATCH_MQ => {
                let body: LockBatchRequest = self.body()?;
                for queue in body.mq_set {
                    self.consumed(&body.consumer_group, queue.topic.into(), SUB);
                }
                self.group(body.consumer_group.into(), SUB);
            }
            request::CHECK_CLIENT_CONFIG => {
                let body: CheckClientBody = self.body()?;
                let topic = body.subscription_data.map(|data| data.topic).unwrap_or_default();
                self.consumes(body.group.into(), topic.into(), SUB);
            }
            request::QUERY_ASSIGNMENT => {
                let body: QueryAssignmentBody = self.body()?;
                self.consumes(body.consumer_group.into(), body.topic.into(), SUB);
            }
            request::LITE_SUBSCRIPTION_CTL => {
                for change in self.body::<LiteSubscriptionBody>()?.subscription_set {
                    self.consumes(change.group.into(), change.topic.into(), SUB);
                }
            }
            _ => {
                for ack in self.body::<BatchAckBody>()?.acks {
                    self.consumes(ack.consumer_group.into(), ack.topic.into(), SUB);
                }
            }
        }
        Ok(())
    }

    fn settings_in_body(&mut self) -> Result<(), BodyError> {
        match self.command.code {
            request::UPDATE_AND_CREATE_TOPIC_LIST => {
                for topic in self.body::<TopicConfigList>()?.topic_config_list {
                    self.topic(topic.topic_name.into(), CREATE);
                }
            }
            request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP => {
                let group: SubscriptionGroupConfig = self.body()?;
                self.group(group.group_name.into(), CREATE_OR_UPDATE);
            }
            request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST => {
                for group in self.body::<GroupConfigList>()?.group_config_list {
                    self.group(group.group_name.into(), CREATE_OR_UPDATE);
                }
            }
            _ => {
                let body: RequestModeBody = self.body()?;
                self.consumes(body.consumer_group.into(), body.topic.into(), UPDATE);
            }
        }
        Ok(())
    }

    fn body<B: JsonBody>(&self) -> Result<B, BodyError> {
        B::decode(&self.command.body)
    }

    /// Returns a header field, or an empty string. A request without the field fails either authorization or, later,
    /// the operation.
    fn field(&self, name: &str) -> Cow<'a, str> {
        Cow::Borrowed(self.command.ext_fields.get(name).unwrap_or_default())
    }

    /// Returns the topic of a name server request, trimmed as the name server trims it.
    fn routed_topic(&self) -> Cow<'a, str> {
        self.named("topic").unwrap_or_default().trim().into()
    }

    fn named(&self, name: &str) -> Option<&'a str> {
        self.command.ext_fields.get(name).filter(|value| !value.trim().is_empty())
    }

    fn topic_if_named(&mut self, name: &str, actions: &'static [Action]) {
        if let Some(topic) = self.named(name) {
            self.topic(topic.into(), actions);
        }
    }

    fn topic(&mut self, topic: Cow<'a, str>, actions: &'static [Action]) {
        self.add(to_topic(topic, actions));
    }

    fn group(&mut self, group: Cow<'a, str>, actions: &'static [Action]) {
        self.need(ResourceKind::Group, Some(group), actions);
    }

    /// Requires permissions on a consumer group and on a topic that it consumes.
    fn consumes(&mut self, group: Cow<'a, str>, topic: Cow<'a, str>, actions: &'static [Action]) {
        self.consumed(&group, topic, actions);
        self.group(group, actions);
    }

    /// Requires permissions on a topic that a group consumes. The group's own retry topic needs none. A POP retry topic
    /// holds copies of another topic's messages, so it needs the permissions on that topic.
    fn consumed(&mut self, group: &str, topic: Cow<'a, str>, actions: &'static [Action]) {
        let after_group =
            topic.strip_prefix(RETRY_PREFIX).and_then(|rest| rest.strip_prefix(group));
        match after_group.map(|rest| (rest, rest.strip_prefix('_'))) {
            Some(("", _)) => {}
            Some((_, Some(popped))) => self.topic(popped.to_owned().into(), actions),
            _ => self.topic(topic, actions),
        }
    }

    fn cluster(&mut self, actions: &'static [Action]) {
        self.need(ResourceKind::Cluster, cluster_name(self.cluster), actions);
    }

    fn all(&mut self, kind: ResourceKind, actions: &'static [Action]) {
        self.need(kind, None, actions);
    }

    fn need(&mut self, kind: ResourceKind, name: Option<Cow<'a, str>>, actions: &'static [Action]) {
        self.add(Need { kind, name, actions });
    }

    fn add(&mut self, need: Need<'a>) {
        if !self.needs.iter().rev().take(COMPARED_MAX).any(|earlier| *earlier == need) {
            self.needs.push(need);
        }
    }
}

/// Returns the permission needed for a topic. A retry topic maps to its consumer group, whose members also write to it.
/// A lite topic maps to its parent topic.
pub(super) fn to_topic<'a>(topic: Cow<'a, str>, actions: &'static [Action]) -> Need<'a> {
    let parent = lite_topic::parts(&topic).map(|(parent, _)| parent.to_owned());
    let topic = parent.map_or(topic, Cow::Owned);
    let Some(group) = names::group_of_retry_topic(&topic) else {
        return Need { kind: ResourceKind::Topic, name: Some(topic), actions };
    };
    let actions = match actions {
        PUB => SUB,
        ANY_USE => SUB_OR_GET,
        other => other,
    };
    Need { kind: ResourceKind::Group, name: Some(group.to_owned().into()), actions }
}

/// Returns the permission needed to update the cluster.
pub fn to_change_cluster(cluster: &str) -> Need<'_> {
    Need { kind: ResourceKind::Cluster, name: cluster_name(cluster), actions: UPDATE }
}

/// Returns the name of the cluster, if it is known.
fn cluster_name(cluster: &str) -> Option<Cow<'_, str>> {
    Some(Cow::Borrowed(cluster)).filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use raftmq_protocol::heartbeat::{ConsumerData, SubscriptionData};

    use super::*;

    fn needs(command: &RemotingCommand) -> Vec<String> {
        let needs = of(command, "c").unwrap().unwrap();
        let text = |need: &Need<'_>| {
            let actions: Vec<&str> = need.actions.iter().map(|action| action.name()).collect();
            format!("{need} {}", actions.join("|"))
        };
        needs.iter().map(text).collect()
    }

    fn with(code: i32, fields: &[(&str, &str)]) -> RemotingCommand {
        let mut command = RemotingCommand::request(code);
        for (name, value) in fields {
            command.ext_fields.insert(name, *value);
        }
        command
    }

    #[test]
    fn the_permission_table_covers_every_served_request_code() {
        let to_clients = [
            request::NOTIFY_CONSUMER_IDS_CHANGED,
            request::RESET_CONSUMER_CLIENT_OFFSET,
            request::GET_CONSUMER_STATUS_FROM_CLIENT,
            request::PUSH_REPLY_MESSAGE_TO_CLIENT,
            request::NOTIFY_UNSUBSCRIBE_LITE,
        ];
        let unanswered = [request::GET_ALL_DELAY_OFFSET, request::QUERY_CORRECTION_OFFSET];
        for code in request::ALL {
            // A decode error also proves that the request is in the permission table.
            let has_row = !matches!(of(&RemotingCommand::request(*code), "c"), Ok(None));
            let expected = !to_clients.contains(code) && !unanswered.contains(code);
            assert_eq!(has_row, expected, "{:?}", request::name(*code));
        }
    }

    #[test]
    fn access_to_a_retry_topic_needs_permission_on_its_consumer_group() {
        let send = with(request::SEND_MESSAGE_V2, &[("b", "%RETRY%g")]);
        assert_eq!(needs(&send), ["Group:g Sub"]);
        let route = with(request::GET_ROUTEINFO_BY_TOPIC, &[("topic", " %RETRY%g ")]);
        assert_eq!(needs(&route), ["Group:g Sub|Get"]);
        let send = with(request::SEND_MESSAGE, &[("topic", "t")]);
        assert_eq!(needs(&send), ["Topic:t Pub"]);
        for (topic, expected) in [
            ("t", &["Topic:t Sub", "Group:g Sub"][..]),
            ("%RETRY%g", &["Group:g Sub"]),
            ("%RETRY%g_t", &["Topic:t Sub", "Group:g Sub"]),
            ("%RETRY%other", &["Group:other Sub", "Group:g Sub"]),
            ("%LMQ%$t$lite", &["Topic:t Sub", "Group:g Sub"]),
        ] {
            let pull = with(request::PULL_MESSAGE, &[("consumerGroup", "g"), ("topic", topic)]);
            assert_eq!(needs(&pull), expected, "{topic}");
        }
    }

    #[test]
    fn a_heartbeat_needs_subscribe_permission_on_its_groups_and_topics() {
        let subscription = |topic: &str| SubscriptionData {
            topic: topic.to_owned(),
            ..SubscriptionData::default()
        };
        let consumer = ConsumerData {
            group_name: "g".into(),
            subscription_data_set: vec![subscription("t"), subscription("%RETRY%g")],
            ..ConsumerData::default()
        };
        let heartbeat =
            HeartbeatData { consumer_data_set: vec![consumer], ..HeartbeatData::default() };
        let command = RemotingCommand::request(request::HEART_BEAT).with_body(heartbeat.encode());
        assert_eq!(needs(&command), ["Topic:t Sub", "Group:g Sub"]);
    }

    #[test]
    fn cluster_wide_requests_need_wildcard_or_cluster_permission() {
        let list = needs(&RemotingCommand::request(request::GET_ALL_TOPIC_CONFIG));
        assert_eq!(list, ["Topic:* List"]);
        let register = needs(&RemotingCommand::request(request::REGISTER_BROKER));
        assert_eq!(register, ["Cluster:c Update"]);
    }
}
