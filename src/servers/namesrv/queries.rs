//! Reads the route table for clients and tools, and changes it for operators.
//!
//! Invariant: a response contains only brokers with addresses, and its lists are sorted, so equal tables give equal
//! responses.

use std::collections::{BTreeMap, BTreeSet};

use raftmq_protocol::names::SCHEDULE_TOPIC;
use raftmq_protocol::route::{BrokerData, ClusterInfo, QueueData, TopicList, TopicRouteData};
use raftmq_protocol::topic::{permission, unit};

use super::route_table::{Group, RouteTable};

/// Selects topics by their unit flags.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnitTopics {
    /// Topics with RocketMQ's `UNIT` flag.
    Unit,
    /// Topics with the `UNIT_SUBSCRIBED` flag.
    UnitSubscribed,
    /// Topics with the `UNIT_SUBSCRIBED` flag but without the `UNIT` flag.
    UnitSubscribedOnly,
}

impl RouteTable {
    /// The route of `topic`, if at least one of its brokers is known.
    pub fn route(&self, topic: &str) -> Option<TopicRouteData> {
        let queues = self.topics.get(topic)?;
        let broker_datas: Vec<BrokerData> =
            queues.keys().filter_map(|name| self.broker_data(name)).collect();
        if broker_datas.is_empty() {
            return None;
        }
        Some(TopicRouteData {
            broker_datas,
            queue_datas: queues.values().cloned().collect(),
            ..TopicRouteData::default()
        })
    }

    /// Returns the member addresses registered under a broker name.
    pub fn broker_data(&self, broker_name: &str) -> Option<BrokerData> {
        let group = self.groups.get(broker_name)?;
        Some(broker_data(broker_name, group))
    }

    /// Returns whether a group has lost its write permission; `None` until its leader has registered its topics.
    pub(super) fn is_closed(&self, broker_name: &str) -> Option<bool> {
        // Every broker has this topic, and only a closing of the whole group changes its permission.
        let queues = self.topics.get(SCHEDULE_TOPIC)?.get(broker_name)?;
        Some(!permission::is_writable(queues.perm))
    }

    /// Every broker of every cluster.
    pub fn cluster_info(&self) -> ClusterInfo {
        let mut info = ClusterInfo::default();
        for (name, group) in &self.groups {
            info.broker_addr_table.insert(name.clone(), broker_data(name, group));
            let names = info.cluster_addr_table.entry(group.cluster.clone()).or_default();
            names.insert(name.clone());
        }
        info
    }

    pub fn topics(&self) -> TopicList {
        list(self.topics.keys())
    }

    /// The topics on the brokers of one cluster.
    pub fn topics_of_cluster(&self, cluster: &str) -> TopicList {
        let here = |name: &String| self.groups.get(name).is_some_and(|g| g.cluster == cluster);
        let topics = self.topics.iter().filter(|(_, queues)| queues.keys().any(here));
        list(topics.map(|(topic, _)| topic))
    }

    /// Topics by their unit flags.
    pub fn unit_topics(&self, which: UnitTopics) -> TopicList {
        let matches = |data: &QueueData| {
            let has = |bit| data.topic_sys_flag & bit != 0;
            let (unit, subscribed) = (has(unit::UNIT), has(unit::UNIT_SUBSCRIBED));
            match which {
                UnitTopics::Unit => unit,
                UnitTopics::UnitSubscribed => subscribed,
                UnitTopics::UnitSubscribedOnly => subscribed && !unit,
            }
        };
        let topics = self.topics.iter().filter(|(_, queues)| queues.values().any(matches));
        list(topics.map(|(topic, _)| topic))
    }

    /// The names of clusters and brokers, which topics may not use, and the address of a broker
    /// that knows the other system topics.
    pub fn system_topics(&self) -> TopicList {
        let clusters = self.groups.values().map(|group| &group.cluster);
        let mut topics = list(clusters.chain(self.groups.keys()));
        let some = self.groups.values().find_map(|group| group.addresses.values().next());
        topics.broker_addr = some.cloned();
        topics
    }

    /// Removes the write permission from a broker's topics, until the broker registers changed
    /// topics. Returns the number of topics.
    pub fn wipe_write_permission(&mut self, broker_name: &str) -> usize {
        self.change_permission(broker_name, |perm| perm & !permission::WRITE)
    }

    /// Restores the write permission of a broker's topics. Returns the number of topics.
    pub fn add_write_permission(&mut self, broker_name: &str) -> usize {
        self.change_permission(broker_name, |_| permission::READ_WRITE)
    }

    fn change_permission(&mut self, broker_name: &str, change: impl Fn(i32) -> i32) -> usize {
        let queues = self.topics.values_mut().filter_map(|queues| queues.get_mut(broker_name));
        queues.map(|data| data.perm = change(data.perm)).count()
    }

    /// Adds queues of a topic for an operator. Queues of unknown brokers are left out.
    pub fn register_topic(&mut self, topic: &str, queues: Vec<QueueData>) {
        for data in queues {
            if let Some(group) = self.groups.get_mut(&data.broker_name) {
                // Static topics arrive only with a group's full topic list, so this topic was recreated as an ordinary
                // topic.
                group.mappings.remove(topic);
                let known = self.topics.entry(topic.to_owned()).or_default();
                known.insert(data.broker_name.clone(), data);
            }
        }
    }

    /// Removes a topic from all brokers, or from those of one cluster.
    pub fn delete_topic(&mut self, topic: &str, cluster: Option<&str>) {
        let Some(queues) = self.topics.get_mut(topic) else { return };
        queues.retain(|name, _| {
            let group = self.groups.get(name);
            cluster.is_some_and(|cluster| group.is_some_and(|group| group.cluster != cluster))
        });
        if queues.is_empty() {
            self.topics.remove(topic);
        }
    }
}

fn broker_data(broker_name: &str, group: &Group) -> BrokerData {
    BrokerData {
        broker_addrs: group
            .addresses
            .iter()
            .map(|(id, a)| (*id, a.clone()))
            .collect::<BTreeMap<_, _>>(),
        broker_name: broker_name.to_owned(),
        cluster: group.cluster.clone(),
        enable_acting_master: group.enable_acting_master,
        zone_name: group.zone_name.clone(),
    }
}

fn list<'a>(names: impl Iterator<Item = &'a String>) -> TopicList {
    let topic_list: BTreeSet<String> = names.cloned().collect();
    TopicList { broker_addr: None, topic_list }
}
