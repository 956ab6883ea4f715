//! The permissions that a request needs, by its row in [`raftmq_protocol::requests`].
//!
//! An unknown request needs the permission to update the cluster. A row covers the resources that a request names.
//! Individual messages are authorized when they are found ([`super::principal`]).

use std::borrow::Cow;

use raftmq_net::remoting::RemotingCommand;
use raftmq_protocol::body::{
    BatchAckBody, CheckClientBody, GroupConfigList, LiteSubscriptionBody, LockBatchRequest,
    QueryAssignmentBody, RequestModeBody, TopicConfigList,
};
use raftmq_protocol::fastjson::{BodyError, JsonBody};
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::heartbeat::HeartbeatData;
use raftmq_protocol::lite_topic;
use raftmq_protocol::names::{self, RETRY_PREFIX};
use raftmq_protocol::requests::{self, Access, Body, Query, Right};
use smallvec::SmallVec;

use super::account::user_of;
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
pub type Needs<'a> = SmallVec<Need<'a>, 2>;

impl std::fmt::Display for Need<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}:{}", self.kind.name(), self.name.as_deref().unwrap_or("*"))
    }
}

/// Collects the required permissions of one request.
struct PermissionCollector<'a> {
    command: &'a RemotingCommand,
    cluster: &'a str,
    /// The user who asks.
    user: Option<&'a str>,
    needs: Needs<'a>,
}

/// Returns the permissions that a request of `user` needs, or `None` if it is not in the permission table.
///
/// # Errors
/// When the body that names the resources cannot be parsed.
pub fn of<'a>(
    command: &'a RemotingCommand,
    cluster: &'a str,
    user: Option<&'a str>,
) -> Result<Option<Needs<'a>>, BodyError> {
    let mut gather = PermissionCollector { command, cluster, user, needs: Needs::new() };
    let Some(row) = requests::row(command.code) else { return Ok(None) };
    row.rights.iter().try_for_each(|right| gather.right(*right))?;
    Ok(Some(gather.needs))
}

fn actions(access: Access) -> &'static [Action] {
    match access {
        Access::Pub => PUB,
        Access::Sub => SUB,
        Access::Create => CREATE,
        Access::Update => UPDATE,
        Access::Delete => DELETE,
        Access::Get => GET,
        Access::List => LIST,
        Access::SubOrGet => SUB_OR_GET,
        Access::SubOrUpdate => SUB_OR_UPDATE,
        Access::AnyUse => ANY_USE,
    }
}

impl<'a> PermissionCollector<'a> {
    fn right(&mut self, right: Right) -> Result<(), BodyError> {
        match right {
            Right::Cluster(access) => self.cluster(actions(access)),
            Right::TopicIfNamed(field, _)
            | Right::GroupIfNamed(field, _)
            | Right::Topics(field, _)
                if self.named(field).is_none() => {}
            Right::TopicOrAll(field, access) if self.named(field).is_none() => {
                self.all(ResourceKind::Topic, actions(access))
            }
            Right::Topic(field, access)
            | Right::TopicIfNamed(field, access)
            | Right::TopicOrAll(field, access) => self.topic(self.field(field), actions(access)),
            Right::Topics(field, access) => {
                for topic in
                    self.named(field).unwrap_or_default().split(';').filter(|it| !it.is_empty())
                {
                    self.topic(topic.into(), actions(access));
                }
            }
            Right::RoutedTopic(access) => {
                self.topic(self.named("topic").unwrap_or_default().trim().into(), actions(access))
            }
            Right::ReplyTopic => self.topic(names::reply_topic(self.cluster).into(), PUB),
            Right::Group(field, access) | Right::GroupIfNamed(field, access) => {
                self.group(self.field(field), actions(access))
            }
            Right::Consumes(group, access) => {
                self.consumes(self.field(group), self.field("topic"), actions(access))
            }
            Right::ReadUser => self.reads_account(self.named("username")),
            Right::ReadRules => {
                self.reads_account(self.named("subject").and_then(|it| user_of(it).ok()))
            }
            Right::ListTopics => self.all(ResourceKind::Topic, LIST),
            Right::ListGroups => self.all(ResourceKind::Group, LIST),
            Right::In(body) => self.in_body(body)?,
            Right::OfQuery => {
                for right in
                    Query::named(&self.field("statsName")).into_iter().flat_map(Query::rights)
                {
                    self.right(*right)?;
                }
            }
        }
        Ok(())
    }

    fn in_body(&mut self, body: Body) -> Result<(), BodyError> {
        match body {
            Body::Heartbeat => {
                for consumer in self.body::<HeartbeatData>()?.consumer_data_set {
                    let group = consumer.group_name;
                    for subscription in consumer.subscription_data_set {
                        self.consumed(&group, subscription.topic.into(), SUB);
                    }
                    self.group(group.into(), SUB);
                }
            }
            Body::Locks => {
                let body: LockBatchRequest = self.body()?;
                for queue in body.mq_set {
                    self.consumed(&body.consumer_group, queue.topic.into(), SUB);
                }
                self.group(body.consumer_group.into(), SUB);
            }
            Body::ClientConfig => {
                let body: CheckClientBody = self.body()?;
                let topic = body.subscription_data.map(|data| data.topic).unwrap_or_default();
                self.consumes(body.group.into(), topic.into(), SUB);
            }
            Body::Assignment => {
                let body: QueryAssignmentBody = self.body()?;
                self.consumes(body.consumer_group.into(), body.topic.into(), SUB);
            }
            Body::LiteSubscriptions => {
                for change in self.body::<LiteSubscriptionBody>()?.subscription_set {
                    self.consumes(change.group.into(), change.topic.into(), SUB);
                }
            }
            Body::Acks => {
                for ack in self.body::<BatchAckBody>()?.acks {
                    self.consumes(ack.consumer_group.into(), ack.topic.into(), SUB);
                }
            }
            Body::TopicList => {
                for topic in self.body::<TopicConfigList>()?.topic_config_list {
                    self.topic(topic.topic_name.into(), CREATE);
                }
            }
            Body::Group => {
                let group: SubscriptionGroupConfig = self.body()?;
                self.group(group.group_name.into(), CREATE_OR_UPDATE);
            }
            Body::GroupList => {
                for group in self.body::<GroupConfigList>()?.group_config_list {
                    self.group(group.group_name.into(), CREATE_OR_UPDATE);
                }
            }
            Body::RequestMode => {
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

    fn named(&self, name: &str) -> Option<&'a str> {
        self.command.ext_fields.get(name).filter(|value| !value.trim().is_empty())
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

    /// Requires the permission to read the account of a user. A user needs none for its own.
    fn reads_account(&mut self, of: Option<&str>) {
        if of.is_none() || of != self.user {
            self.cluster(LIST);
        }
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
pub(crate) fn to_change_cluster(cluster: &str) -> Need<'_> {
    Need { kind: ResourceKind::Cluster, name: cluster_name(cluster), actions: UPDATE }
}

/// Returns the name of the cluster, if it is known.
fn cluster_name(cluster: &str) -> Option<Cow<'_, str>> {
    Some(Cow::Borrowed(cluster)).filter(|name| !name.is_empty())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use raftmq_protocol::code::request;
    use raftmq_protocol::heartbeat::{ConsumerData, SubscriptionData};

    use super::*;

    fn needs(command: &RemotingCommand) -> Vec<String> {
        let needs = of(command, "c", Some("ann")).unwrap().unwrap();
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

    #[test]
    fn only_the_accounts_of_other_users_need_list_on_the_cluster() {
        let about = |code, name: &str| {
            needs(&with(code, &[("username", name), ("subject", &format!("User:{name}"))]))
        };
        for code in [request::AUTH_GET_USER, request::AUTH_GET_ACL] {
            assert!(about(code, "ann").is_empty());
            for other in ["bob", "Ann", ""] {
                assert_eq!(about(code, other), ["Cluster:c List"], "{other}");
            }
        }
        for code in [
            request::AUTH_LIST_USER,
            request::AUTH_LIST_ACL,
            request::GET_AUDIT_LOG,
            request::GET_USER_CONNECTIONS,
        ] {
            assert_eq!(about(code, "ann"), ["Cluster:c List"]);
        }
    }
}
