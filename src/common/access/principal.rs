//! Per-message authorization: whether a principal may access the messages that its request resolves to.
//!
//! A request may address a message by log position, or name a topic that holds copies of other topics' messages. So the
//! permissions on the named resources ([`super::needs`]) are not enough.
//!
//! Invariant: access to a message is authorized against its original topic, wherever it is stored now. Only a rule that
//! explicitly names a dead-letter topic or a holding topic (for delayed or half messages) grants access to all of that
//! topic's messages.

use std::borrow::Cow;
use std::net::IpAddr;
use std::sync::Arc;

use raftmq_protocol::gateway::{AmqpResource, Target};
use raftmq_protocol::properties::{self, CONSUMED_FROM, ORIGIN_GROUP, REAL_TOPIC, RETRY_TOPIC};
use raftmq_protocol::{gateway, light_queue, names};

use super::account::{Account, subject};
use super::authorizer::Denied;
use super::gateway_rules::AccessQuery;
use super::needs::{DELETE, Need, PUB, SUB, SUB_OR_GET, UPDATE, to_topic};
use super::policy::{Action, Decision, Resource, ResourceKind, Rule};

/// The principal of a request, with its permissions at the time of the request. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Principal(Option<User>);

#[derive(Debug, Clone)]
struct User {
    name: Arc<str>,
    account: Arc<Account>,
    from: IpAddr,
}

/// Why a message is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reading {
    /// For a consumer, which needs `Sub`.
    Consumes,
    /// For a lookup by id or key, which needs `Sub` or `Get`. A denial of either action forbids the lookup.
    LooksUp,
}

/// Returns whether a topic may hold messages that were originally sent to other topics.
pub fn holds_copies(topic: &str) -> bool {
    names::is_retry_topic(topic)
        || names::is_dead_letter_topic(topic)
        || names::is_staging_topic(topic)
}

impl Principal {
    /// A super user, or any client when authorization is disabled.
    pub const UNRESTRICTED: Principal = Principal(None);

    pub(super) fn user(name: Arc<str>, account: Arc<Account>, from: IpAddr) -> Principal {
        Principal(Some(User { name, account, from }))
    }

    /// Returns whether this principal is subject to permission checks.
    pub fn is_restricted(&self) -> bool {
        self.0.is_some()
    }

    /// Checks the permission to send to a topic, which also covers the topic's transactions.
    ///
    /// # Errors
    /// When the permission is missing.
    pub fn may_send(&self, topic: &str) -> Result<(), Denied> {
        self.0.as_ref().map_or(Ok(()), |user| user.rule(topic, PUB).map(drop))
    }

    /// Checks the permission to consume from a topic.
    ///
    /// # Errors
    /// When the permission is missing.
    pub fn may_consume(&self, topic: &str) -> Result<(), Denied> {
        self.0.as_ref().map_or(Ok(()), |user| user.rule(topic, SUB).map(drop))
    }

    /// Checks the permission to consume as a member of a consumer group.
    ///
    /// # Errors
    /// When the permission is missing.
    pub fn may_consume_as(&self, group: &str) -> Result<(), Denied> {
        // A permission on a group's retry topic is checked as a permission on the group.
        self.0.as_ref().map_or(Ok(()), |user| user.rule(&names::retry_topic(group), SUB).map(drop))
    }

    /// Checks the permission to publish to an MQTT or AMQP target. Only MQTT clients have a client id.
    ///
    /// # Errors
    /// When the permission is missing.
    pub fn may_publish(&self, target: &Target<'_>, client_id: &str) -> Result<(), Denied> {
        self.0.as_ref().map_or(Ok(()), |user| user.reach(target, client_id, PUB))
    }

    /// Like [`Principal::may_publish`], but checks the permission to subscribe or bind.
    ///
    /// # Errors
    /// When the permission is missing.
    pub fn may_subscribe(&self, target: &Target<'_>, client_id: &str) -> Result<(), Denied> {
        self.0.as_ref().map_or(Ok(()), |user| user.reach(target, client_id, SUB))
    }

    /// Checks the permission to declare, consume or delete an AMQP queue.
    ///
    /// # Errors
    /// When the permission is missing.
    pub fn may_use_queue(&self, virtual_host: &str, name: &str) -> Result<(), Denied> {
        let Some(user) = &self.0 else { return Ok(()) };
        user.ask("", SUB)
            .rule_for_queue(virtual_host, name)
            .map_or_else(|| self.may_consume_as(name), |rule| user.enforce(rule))
    }

    /// Checks the permission to connect to an AMQP virtual host.
    ///
    /// # Errors
    /// When a rule denies access.
    pub fn may_open(&self, virtual_host: &str) -> Result<(), Denied> {
        let Some(user) = &self.0 else { return Ok(()) };
        user.ask("", SUB).host_denial(virtual_host).map_or(Ok(()), |rule| user.enforce(rule))
    }

    /// Returns whether a topic's messages must be authorized one by one, because the permission to consume the topic
    /// may not cover them all.
    pub fn checks_each_message_of(&self, topic: &str) -> bool {
        self.0
            .as_ref()
            .is_some_and(|user| holds_copies(topic) || user.ask("", SUB).may_deny_in(topic))
    }

    /// Checks the permission to update a topic.
    ///
    /// # Errors
    /// When the permission is missing.
    pub fn may_update(&self, topic: &str) -> Result<(), Denied> {
        self.0.as_ref().map_or(Ok(()), |user| user.rule(topic, UPDATE).map(drop))
    }

    /// Checks the permission to delete a topic or its messages.
    ///
    /// # Errors
    /// When the permission is missing.
    pub fn may_delete(&self, topic: &str) -> Result<(), Denied> {
        self.0.as_ref().map_or(Ok(()), |user| user.rule(topic, DELETE).map(drop))
    }

    /// Checks the permission to delete messages of all topics.
    ///
    /// # Errors
    /// When the permission is missing.
    pub fn may_delete_everywhere(&self) -> Result<(), Denied> {
        let need = Need { kind: ResourceKind::Topic, name: None, actions: DELETE };
        self.0.as_ref().map_or(Ok(()), |user| user.rule_for(&need).map(drop))
    }

    /// Checks the permission to read a message, given its stored topic and properties. `whole` maps a stored topic name
    /// to the full name that rules use.
    ///
    /// # Errors
    /// When the permission is missing.
    pub fn may_read<'m>(
        &self,
        stored: (&'m str, &'m [u8]),
        reading: Reading,
        whole: impl Fn(&'m str) -> Cow<'m, str>,
    ) -> Result<(), Denied> {
        self.check_read(stored, reading, whole, ("", None))
    }

    /// Like [`Principal::may_read`], for an MQTT client or a consumer of an AMQP queue.
    ///
    /// # Errors
    /// When the permission is missing.
    pub fn may_receive(
        &self,
        stored: (&str, &[u8]),
        client_id: &str,
        published_to: Option<AmqpResource<'_>>,
    ) -> Result<(), Denied> {
        self.check_read(stored, Reading::Consumes, Cow::Borrowed, (client_id, published_to))
    }

    fn check_read<'m>(
        &self,
        (mut topic, message): (&'m str, &'m [u8]),
        reading: Reading,
        whole: impl Fn(&'m str) -> Cow<'m, str>,
        (client_id, amqp): (&str, Option<AmqpResource<'_>>),
    ) -> Result<(), Denied> {
        let Some(user) = &self.0 else { return Ok(()) };
        let actions = if reading == Reading::Consumes { SUB } else { SUB_OR_GET };
        let property = |name| properties::get(message, name);
        let is_opened = |topic| user.rule(&whole(topic), actions).is_ok_and(targets_holding_topic);
        if names::is_staging_topic(topic) {
            if is_opened(topic) {
                return Ok(());
            }
            topic = property(REAL_TOPIC).unwrap_or(topic);
        }
        for first in [property(CONSUMED_FROM), property(RETRY_TOPIC)].into_iter().flatten() {
            if names::is_dead_letter_topic(topic) && is_opened(topic) {
                return Ok(());
            }
            if names::is_dead_letter_topic(topic) || names::is_retry_topic(topic) {
                topic = first;
            }
        }
        let topic = match property(ORIGIN_GROUP).filter(|_| names::is_retry_topic(topic)) {
            // Groups may share a retry topic.
            Some(group) => names::retry_topic(group).into(),
            None => whole(topic),
        };
        let target = Target { amqp, ..Target::of_message(&topic, message) };
        let Err(denied) = user.reach(&target, client_id, actions) else { return Ok(()) };
        let mut light_queues =
            light_queue::places(message).filter(|(queue, _)| !gateway::is_queue(queue));
        match light_queues.any(|(queue, _)| user.rule(queue, actions).is_ok()) {
            true => Ok(()),
            false => Err(denied),
        }
    }
}

impl User {
    fn ask<'a>(&'a self, client_id: &'a str, actions: &'static [Action]) -> AccessQuery<'a> {
        AccessQuery {
            account: &self.account,
            user: &self.name,
            client_id,
            from: self.from,
            actions,
        }
    }

    fn reach(
        &self,
        target: &Target<'_>,
        client_id: &str,
        actions: &'static [Action],
    ) -> Result<(), Denied> {
        let has_own_name = target.mqtt_topic.is_some()
            || target.amqp.is_some()
            || gateway::is_default_topic(target.topic);
        match has_own_name.then(|| self.ask(client_id, actions).rule_for_target(target)).flatten() {
            Some(rule) => self.enforce(rule),
            None => {
                let need = to_topic(target.topic.into(), actions);
                let Err(reason) = self.account.allowing_rule(&need, actions, self.from) else {
                    return Ok(());
                };
                // Whoever grants the default topic that a refusal names opens the messages of all teams.
                let own_name = target
                    .amqp
                    .map(|it| it.to_string())
                    .or(target.mqtt_topic.as_deref().map(str::to_owned));
                let own_name = own_name.filter(|_| gateway::is_default_topic(target.topic));
                let named = own_name.map_or(need, |name| Need {
                    kind: ResourceKind::Topic,
                    name: Some(name.into()),
                    actions,
                });
                Err(Denied::lacks(&self.name, &named, self.from, reason))
            }
        }
    }

    fn enforce(&self, rule: &Rule) -> Result<(), Denied> {
        if rule.decision == Decision::Allow {
            return Ok(());
        }
        let (who, what, from) = (subject(&self.name), &rule.resource, self.from);
        Err(Denied::forbidden(format!(
            "{who} has no permission to access {what} from {from}, the decision is deny."
        )))
    }

    fn rule(&self, topic: &str, actions: &'static [Action]) -> Result<&Rule, Denied> {
        self.rule_for(&to_topic(topic.into(), actions))
    }

    fn rule_for(&self, need: &Need<'_>) -> Result<&Rule, Denied> {
        let rule = self.account.allowing_rule(need, need.actions, self.from);
        rule.map_err(|reason| Denied::lacks(&self.name, need, self.from, reason))
    }
}

/// Returns whether a rule explicitly targets the dead-letter or holding topic that it matches. `Topic:*` and `Topic:S*`
/// do not.
fn targets_holding_topic(rule: &Rule) -> bool {
    match &rule.resource {
        Resource::Named(..) => true,
        Resource::Prefix(_, prefix) => prefix.starts_with(names::DEAD_LETTER_PREFIX),
        Resource::Any | Resource::AnyOf(_) => false,
    }
}

#[cfg(test)]
pub(super) mod tests {
    #![allow(clippy::unwrap_used)]

    use raftmq_protocol::body::PolicyEntryInfo;
    use raftmq_protocol::credentials::Secret;

    use super::*;

    /// Returns a user with rules such as `Topic:t Sub Allow`.
    pub fn account(rules: &[&str]) -> Account {
        let rule = |text: &&str| {
            let words: Vec<String> = text.split(' ').map(str::to_owned).collect();
            let [resource, action, decision] = words.try_into().unwrap();
            let (actions, source_ips) = (vec![action], Vec::new());
            Rule::read(&PolicyEntryInfo { actions, decision, resource, source_ips }).unwrap()
        };
        let custom = rules.iter().map(rule).collect();
        Account { custom, ..Account::new(Secret::new("s"), false) }
    }

    pub fn principal(rules: &[&str]) -> Principal {
        Principal::user("ann".into(), Arc::new(account(rules)), [0; 4].into())
    }

    pub fn reads(principal: &Principal, reading: Reading, topic: &str, properties: &str) -> bool {
        let properties = properties.replace('=', "\u{1}").replace(';', "\u{2}");
        principal.may_read((topic, properties.as_bytes()), reading, Cow::Borrowed).is_ok()
    }

    #[test]
    fn retry_dlq_and_delayed_messages_are_authorized_by_their_original_topic() {
        let all_but_pay = principal(&["* All Allow", "Topic:Pay Sub Deny"]);
        let only_pay = principal(&["Topic:Pay Sub Allow"]);
        for (topic, properties) in [
            ("Pay", "RETRY_TOPIC=News;REAL_TOPIC=News;"),
            ("%RETRY%g", "RETRY_TOPIC=Pay;"),
            ("%RETRY%g", "RETRY_TOPIC=News;CONSUMED_FROM=Pay;"),
            ("%RETRY%g", "RETRY_TOPIC=Pay;CONSUMED_FROM=%DLQ%h;"),
            ("%DLQ%g", "RETRY_TOPIC=Pay;"),
            (names::TIMER_TOPIC, "REAL_TOPIC=Pay;"),
            (names::TRANSACTION_GIVEN_UP_TOPIC, "REAL_TOPIC=Pay;"),
            (names::SCHEDULE_TOPIC, "REAL_TOPIC=%RETRY%g;RETRY_TOPIC=Pay;"),
        ] {
            for reading in [Reading::Consumes, Reading::LooksUp] {
                assert!(!reads(&all_but_pay, reading, topic, properties), "{topic} {properties}");
                assert!(reads(&only_pay, reading, topic, properties), "{topic} {properties}");
            }
        }
    }

    #[test]
    fn an_explicit_acl_grant_on_an_internal_topic_allows_reading_its_messages() {
        let light = "INNER_MULTI_DISPATCH=%LMQ%a;INNER_MULTI_QUEUE_OFFSET=0;";
        for (rule, topic, properties, is_read) in [
            ("Topic:%DLQ%g Sub Allow", "%DLQ%g", "RETRY_TOPIC=Pay;", true),
            ("Topic:%DLQ%* Sub Allow", "%RETRY%h", "RETRY_TOPIC=Pay;CONSUMED_FROM=%DLQ%g;", true),
            ("Topic:SCHEDULE_TOPIC_XXXX Sub Allow", names::SCHEDULE_TOPIC, "REAL_TOPIC=Pay;", true),
            ("Topic:S* Sub Allow", names::SCHEDULE_TOPIC, "REAL_TOPIC=Pay;", false),
            ("Topic:%LMQ%a Sub Allow", "Pay", light, true),
            ("Topic:m* Sub Allow", "Pay", &light.replace("%LMQ%a", "mqtt/1"), false),
            ("Topic:Pay Get Allow", "Pay", "", false),
            ("Group:g Sub Allow", "%RETRY%g", "RETRY_TOPIC=Pay;", false),
            ("Group:g Sub Allow", "%RETRY%g", "", true),
            ("Group:g_t Sub Allow", "%RETRY%g_t", "ORIGIN_GROUP=g;", false),
        ] {
            assert_eq!(
                reads(&principal(&[rule]), Reading::Consumes, topic, properties),
                is_read,
                "{rule}"
            );
        }
    }
}
