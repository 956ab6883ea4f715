//! Findings about metadata that differs between a cluster's broker groups. A client may be routed to any group.

use std::collections::BTreeMap;

use super::examine::{Finding, Group, information, warning};
use super::text::{Text, advice, what};
use crate::cluster::catalog::{Catalog, abbreviated_list};

/// A broker group whose leader returned its catalog.
struct GroupCatalog<'a> {
    name: &'a str,
    cluster: Option<&'a String>,
    creates_groups: bool,
    serves_gateways: bool,
    catalog: &'a Catalog,
}

pub(super) fn between(groups: &[Group<'_>]) -> Vec<Finding> {
    let known = Vec::from_iter(groups.iter().filter_map(|group| {
        group.said.values().find_map(|(_, said)| {
            Some(GroupCatalog {
                name: group.name,
                cluster: said.config.get("brokerClusterName"),
                creates_groups: said
                    .config
                    .get("autoCreateSubscriptionGroup")
                    .is_none_or(|it| it == "true"),
                serves_gateways: ["mqttPort", "amqpPort"]
                    .iter()
                    .any(|key| said.config.get(*key).is_some_and(|port| port != "0")),
                catalog: said.catalog.as_deref()?,
            })
        })
    }));
    let mut findings = Vec::new();
    for (at, own) in known.iter().enumerate() {
        let peers = || known.iter().filter(|it| it.cluster == own.cluster && it.name != own.name);
        // Report each kind of difference once, for the first peer group that shows it.
        findings.extend(peers().find_map(|other| own.lacks_users_of(other)));
        findings.extend(peers().find_map(|other| own.lacks_groups_of(other)));
        findings.extend(peers().find_map(|other| own.lacks_topics_of(other)));
        findings.extend(known[..at].iter().find_map(|other| own.serves_gateways_beside(other)));
        if let Some(first) = known[..at].iter().find(|it| it.cluster == own.cluster) {
            own.differs_from(first, &mut findings);
        }
    }
    findings
}

/// The names that only `other` has.
fn lacking<T>(own: &BTreeMap<String, T>, other: &BTreeMap<String, T>) -> Option<String> {
    Some(abbreviated_list(other.keys().filter(|name| !own.contains_key(*name))))
        .filter(|it| !it.is_empty())
}

/// Returns the names present in both maps for which `differs` holds.
fn differing<T>(
    (own, other): (&BTreeMap<String, T>, &BTreeMap<String, T>),
    differs: impl Fn(&str, &T, &T) -> bool,
) -> Option<String> {
    let both = own
        .iter()
        .filter(|(name, it)| other.get(*name).is_some_and(|theirs| differs(name, it, theirs)));
    Some(abbreviated_list(both.map(|(name, _)| name))).filter(|it| !it.is_empty())
}

impl GroupCatalog<'_> {
    fn copy_from(&self, other: &GroupCatalog<'_>) -> Text {
        advice::copy_catalog(self.name, other.name)
    }

    fn serves_gateways_beside(&self, other: &GroupCatalog<'_>) -> Option<Finding> {
        (self.serves_gateways && other.serves_gateways && self.cluster == other.cluster).then(
            || {
                let what = what::second_gateway(other.name);
                warning(self.name, what, advice::keep_one_gateway())
            },
        )
    }

    fn lacks_users_of(&self, other: &GroupCatalog<'_>) -> Option<Finding> {
        let names = lacking(&self.catalog.users, &other.catalog.users)?;
        let what = what::lacks_users(other.name, names);
        Some(warning(self.name, what, self.copy_from(other)))
    }

    fn lacks_groups_of(&self, other: &GroupCatalog<'_>) -> Option<Finding> {
        let names = lacking(&self.catalog.groups, &other.catalog.groups)
            .filter(|_| !self.creates_groups)?;
        let what = what::lacks_groups(other.name, names);
        Some(warning(self.name, what, self.copy_from(other)))
    }

    fn lacks_topics_of(&self, other: &GroupCatalog<'_>) -> Option<Finding> {
        let names = lacking(&self.catalog.topics, &other.catalog.topics)?;
        let what = what::lacks_topics(other.name, names);
        Some(information(self.name, what, self.copy_from(other)))
    }

    fn differs_from(&self, other: &GroupCatalog<'_>, findings: &mut Vec<Finding>) {
        let (own, theirs) = (self.catalog, other.catalog);
        let rights = |catalog: &'_ Catalog, user: &str| {
            catalog.rights.get(&format!("User:{user}")).map(rules)
        };
        let users = differing((&own.users, &theirs.users), |name, a, b| {
            a != b || rights(own, name) != rights(theirs, name)
        });
        let groups = differing((&own.groups, &theirs.groups), |_, a, b| a != b);
        // Ignore queue counts and permissions: operators vary them to distribute load.
        let topics = differing((&own.topics, &theirs.topics), |_, a, b| {
            (a.order, &a.attributes) != (b.order, &b.attributes)
        });
        let group = other.name;
        for (what, commands) in [
            (
                users.map(|names| what::users_differ(group, names)),
                "updateUser, updateAcl, deleteAcl",
            ),
            (groups.map(|names| what::groups_differ(group, names)), "updateSubGroup"),
            (topics.map(|names| what::topics_differ(group, names)), "updateTopic"),
        ] {
            let Some(what) = what else { continue };
            findings.push(warning(self.name, what, advice::set_for_cluster(commands)));
        }
    }
}

/// Returns a user's rules, sorted for order-independent comparison.
fn rules(acl: &raftmq_protocol::body::AclInfo) -> Vec<String> {
    let entries = acl
        .policies
        .iter()
        .flat_map(|policy| policy.entries.iter().map(move |it| (&policy.policy_type, it)));
    let mut rules = Vec::from_iter(entries.map(|rule| format!("{rule:?}")));
    rules.sort();
    rules
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use raftmq_protocol::body::{AclInfo, UserInfo};
    use raftmq_protocol::group::SubscriptionGroupConfig;
    use raftmq_protocol::topic::TopicConfig;

    use super::super::BrokerReport;
    use super::*;

    fn found(change: impl FnOnce(&mut Catalog)) -> Vec<String> {
        let catalog = Catalog {
            users: [("ann".to_owned(), UserInfo::default())].into(),
            groups: [("billing".to_owned(), SubscriptionGroupConfig::new("billing"))].into(),
            topics: [("Orders".to_owned(), TopicConfig::new("Orders", 4, 6))].into(),
            ..Catalog::default()
        };
        let mut changed = catalog.clone();
        change(&mut changed);
        let config =
            BTreeMap::from([("autoCreateSubscriptionGroup".to_owned(), "false".to_owned())]);
        let said = [catalog, changed].map(|it| BrokerReport {
            catalog: Some(it.into()),
            config: config.clone(),
            ..BrokerReport::default()
        });
        let group = |name, said| Group {
            name,
            said: [(1, ("h:1", said))].into(),
            silent: Vec::new(),
            members: [1].into(),
        };
        let findings = between(&[group("a", &said[0]), group("b", &said[1])]);
        findings.iter().map(|it| format!("{}: {}", it.place, it.what)).collect()
    }

    #[test]
    fn doctor_reports_metadata_that_differs_between_broker_groups() {
        assert!(found(|it| it.topics.get_mut("Orders").unwrap().write_queue_nums = 2).is_empty());
        type Change = fn(&mut Catalog);
        let cases: [(Change, &str); 6] = [
            (|it| it.users.clear(), "b: lacks users that a has, and refuses them: ann"),
            (|it| it.topics.clear(), "b: lacks topics that a has: Orders"),
            (
                |it| it.groups.clear(),
                "b: lacks consumer groups that a has, and does not create them: billing",
            ),
            (
                |it| drop(it.rights.insert("User:ann".into(), AclInfo::default())),
                "b: users or their rights differ from those in a: ann",
            ),
            (
                |it| it.groups.get_mut("billing").unwrap().retry_max_times = 1,
                "b: the settings of consumer groups differ from those in a: billing",
            ),
            (
                |it| it.topics.get_mut("Orders").unwrap().order = true,
                "b: the attributes of topics differ from those in a: Orders",
            ),
        ];
        for (change, expected) in cases {
            assert_eq!(found(change), [expected]);
        }
    }
}
