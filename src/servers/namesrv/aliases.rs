//! Adds [aliases](raftmq_protocol::alias) to the route of a topic that is writable on only one broker group.
//!
//! Invariant: an alias has as many write queues as its group, so a hash-based selector picks the same queue id
//! regardless of the number of aliases. That would not hold with two groups, whose producers need no aliases anyway.
//! Aliases are listed last, because mqadmin reads a topic's settings from the first entry.

use std::collections::{BTreeMap, BTreeSet};

use raftmq_protocol::body::TopicConfigSerializeWrapper;
use raftmq_protocol::route::{BrokerData, ClusterInfo, MASTER_ID, QueueData, TopicRouteData};
use raftmq_protocol::topic::permission;
use raftmq_protocol::{alias, names};

use super::route_table::{Group, RouteTable};

/// Maximum number of alias addresses per group; larger than any group.
const ALIASES_MAX: usize = 32;

/// Returns the topics of a registration that must not get aliases, or `None` if the registration lists no topics.
pub(super) fn ineligible_topics(listed: &TopicConfigSerializeWrapper) -> Option<BTreeSet<String>> {
    let topics = &listed.topic_config_table;
    let ineligible_topics = topics.iter().filter(|(_, topic)| !alias::suits(topic));
    (!topics.is_empty()).then(|| ineligible_topics.map(|(name, _)| name.clone()).collect())
}

/// Returns a group's aliases, spread over its followers in `addresses`. If no such follower is left, the aliases point
/// to the leader.
fn aliases(name: &str, group: &Group, addresses: &BTreeMap<i64, String>) -> Vec<BrokerData> {
    let followers = addresses.range(MASTER_ID + 1..).map(|(_, at)| at);
    let mut targets = Vec::from_iter(followers.filter(|at| group.alias_addresses.contains(at)));
    if targets.is_empty() && !group.alias_addresses.is_empty() {
        targets.extend(addresses.get(&MASTER_ID));
    }
    let alias = |(broker_name, address): (String, &String)| BrokerData {
        broker_addrs: BTreeMap::from([(MASTER_ID, address.clone())]),
        broker_name,
        cluster: group.cluster.clone(),
        enable_acting_master: false,
        zone_name: group.zone_name.clone(),
    };
    alias::names(name).into_iter().zip(targets.into_iter().cycle()).map(alias).collect()
}

impl RouteTable {
    /// Stores the alias addresses and the [`ineligible_topics`] topics from a leader's registration.
    pub(super) fn set_aliases(
        &mut self,
        broker_name: &str,
        addresses: &str,
        ineligible_topics: Option<BTreeSet<String>>,
    ) {
        let Some(group) = self.groups.get_mut(broker_name) else { return };
        group.alias_addresses =
            addresses.split_terminator(',').take(ALIASES_MAX).map(str::to_owned).collect();
        if let Some(topics) = ineligible_topics {
            group.unaliased_topics = topics;
        }
    }

    /// Adds aliases to the broker table, so that tools can resolve every broker name in a route. Aliases are not listed
    /// under any cluster, so no tool counts a group twice.
    pub(super) fn list_aliases(&self, info: &mut ClusterInfo) {
        for (name, group) in &self.groups {
            for alias in aliases(name, group, &group.addresses) {
                info.broker_addr_table.entry(alias.broker_name.clone()).or_insert(alias);
            }
        }
    }

    pub(super) fn add_aliases(&self, topic: &str, route: &mut TopicRouteData) {
        let mut writable = route.queue_datas.iter().filter(|it| permission::is_writable(it.perm));
        let (Some(queues), None) = (writable.next().cloned(), writable.next()) else { return };
        let Some(group) = self.groups.get(&queues.broker_name) else { return };
        // Internal topics get no aliases: tools enumerate broker groups through their routes and sum the results.
        let is_internal = names::is_system_topic(topic)
            || names::is_retry_topic(topic)
            || names::is_dead_letter_topic(topic)
            || names::is_reply_topic(topic, &group.cluster)
            || [&group.cluster, &queues.broker_name].iter().any(|name| *name == topic);
        if is_internal || route.order_topic_conf.is_some() || group.unaliased_topics.contains(topic)
        {
            return;
        }
        let own = route.broker_datas.iter().find(|it| it.broker_name == queues.broker_name);
        let Some(own) = own else { return };
        for alias in aliases(&own.broker_name, group, &own.broker_addrs) {
            let broker_name = alias.broker_name.clone();
            route.broker_datas.push(alias);
            let (perm, read_queue_nums) = (permission::WRITE, 0);
            route.queue_datas.push(QueueData { broker_name, perm, read_queue_nums, ..queues });
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use raftmq_protocol::topic::TopicConfig;

    use super::super::registration::Registration;
    use super::*;

    fn register(table: &mut RouteTable, (name, id, term): (&str, i64, i64), at: &str, of: &str) {
        let topics = ["T", "%RETRY%g", "TBW102"]
            .map(|topic| (topic.to_owned(), QueueData::of(&TopicConfig::new(topic, 4, 6), name)));
        let registration = Registration {
            broker_name: name.to_owned(),
            broker_id: id,
            broker_addr: at.to_owned(),
            raft_term: Some(term),
            topics: Some(topics.into()),
            ..Registration::default()
        };
        table.register(0, registration);
        if id == MASTER_ID {
            table.set_aliases(name, of, None);
        }
    }

    fn group_of_three() -> RouteTable {
        let mut table = RouteTable::new(1_000);
        register(&mut table, ("a", 0, 1), "h:1", "h:2,h:3");
        register(&mut table, ("a", 2, 1), "h:2", "");
        register(&mut table, ("a", 3, 1), "h:3", "");
        table
    }

    /// Each broker name with its master, and its queues for reading and writing.
    fn route(table: &RouteTable, topic: &str) -> Vec<String> {
        let mut route = table.route(topic).unwrap();
        table.add_aliases(topic, &mut route);
        let line = |(broker, queues): (&BrokerData, &QueueData)| {
            let (read, write) = (queues.read_queue_nums, queues.write_queue_nums);
            format!("{} {} {read}/{write}", queues.broker_name, broker.master().unwrap_or("-"))
        };
        route.broker_datas.iter().zip(&route.queue_datas).map(line).collect()
    }

    #[test]
    fn read_only_broker_aliases_in_routes_survive_leader_loss_and_update_on_failover() {
        let mut table = group_of_three();
        assert_eq!(route(&table, "T"), ["a h:1 4/4", "a@2 h:2 0/4", "a@3 h:3 0/4"]);
        table.unregister("a", "h:1");
        assert_eq!(route(&table, "T"), ["a - 4/4", "a@2 h:2 0/4", "a@3 h:3 0/4"]);
        register(&mut table, ("a", 0, 2), "h:2", "h:3");
        register(&mut table, ("a", 1, 2), "h:1", "");
        assert_eq!(route(&table, "T"), ["a h:2 4/4", "a@2 h:3 0/4", "a@3 h:3 0/4"]);
        table.unregister("a", "h:3");
        assert_eq!(route(&table, "T"), ["a h:2 4/4", "a@2 h:2 0/4", "a@3 h:2 0/4"]);
    }

    #[test]
    fn routes_of_ordered_and_transactional_topics_list_no_read_only_broker_aliases() {
        let plain = TopicConfig::new("T", 4, 6);
        let of_type = |kind: &str| TopicConfig {
            attributes: [("message.type".to_owned(), kind.to_owned())].into(),
            ..plain.clone()
        };
        let mut table = group_of_three();
        for (topic, names) in [
            (TopicConfig { order: true, ..plain.clone() }, 1),
            (of_type("NORMAL"), 3),
            (of_type("fifo"), 1),
            (of_type("TRANSACTION"), 1),
        ] {
            let mut listed = TopicConfigSerializeWrapper::default();
            let without_topics = ineligible_topics(&listed);
            listed.topic_config_table.insert("T".to_owned(), topic);
            table.set_aliases("a", "h:2,h:3", ineligible_topics(&listed));
            table.set_aliases("a", "h:2,h:3", without_topics);
            assert_eq!(route(&table, "T").len(), names, "{listed:?}");
        }
    }

    #[test]
    fn cluster_info_lists_broker_name_aliases_as_brokers_but_not_as_cluster_members() {
        let table = group_of_three();
        let mut info = table.cluster_info();
        table.list_aliases(&mut info);
        assert_eq!(Vec::from_iter(info.broker_addr_table.keys()), ["a", "a@2", "a@3"]);
        assert_eq!(info.cluster_addr_table, table.cluster_info().cluster_addr_table);
    }

    #[test]
    fn routes_of_internal_or_multi_broker_topics_list_no_read_only_broker_aliases() {
        let mut table = group_of_three();
        for topic in ["%RETRY%g", "TBW102"] {
            assert_eq!(route(&table, topic), ["a h:1 4/4"]);
        }
        register(&mut table, ("b", 0, 1), "i:1", "");
        assert_eq!(route(&table, "T"), ["a h:1 4/4", "b i:1 4/4"]);
    }
}
