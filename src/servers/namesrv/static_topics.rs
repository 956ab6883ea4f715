//! The mappings of [static topics](raftmq_protocol::static_topic) in routes.
//!
//! Invariant: a route has the mapping of a group only together with that group's queues.

use std::collections::BTreeMap;

use bytes::Bytes;
use raftmq_protocol::body::TopicConfigSerializeWrapper;
use raftmq_protocol::route::TopicRouteData;
use raftmq_protocol::static_topic::RoutedMapping;
use serde::Serialize;

use super::route_table::RouteTable;

/// The static topic mappings in a registration.
#[derive(Default)]
pub(super) struct ListedMappings {
    /// The topics in the registration that previously had a mapping.
    replaced: Vec<String>,
    mappings: BTreeMap<String, RoutedMapping>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct StaticRoute<'a> {
    #[serde(flatten)]
    route: &'a TopicRouteData,
    topic_queue_mapping_by_broker: BTreeMap<&'a str, &'a RoutedMapping>,
}

impl RouteTable {
    /// Extracts the mappings from a group's registration, skipping unparsable ones.
    pub(super) fn listed_mappings(
        &self,
        broker_name: &str,
        listed: &mut TopicConfigSerializeWrapper,
    ) -> ListedMappings {
        let known =
            self.groups.get(broker_name).into_iter().flat_map(|group| group.mappings.keys());
        let replaced =
            known.filter(|topic| listed.topic_config_table.contains_key(*topic)).cloned().collect();
        let mappings = std::mem::take(&mut listed.topic_queue_mapping_info_map).into_iter();
        let mappings =
            mappings.filter_map(|(topic, it)| Some((topic, serde_json::from_value(it).ok()?)));
        ListedMappings { replaced, mappings: mappings.collect() }
    }

    /// Stores the mappings from an accepted leader registration.
    pub(super) fn set_mappings(&mut self, broker_name: &str, mut listed: ListedMappings) {
        let Some(group) = self.groups.get_mut(broker_name) else { return };
        for topic in &listed.replaced {
            group.mappings.remove(topic);
        }
        group.mappings.append(&mut listed.mappings);
        group.mappings.retain(|topic, _| {
            self.topics.get(topic).is_some_and(|it| it.contains_key(broker_name))
        });
    }

    /// The route with its mappings, if the topic is static.
    pub(super) fn static_route(&self, topic: &str, route: &TopicRouteData) -> Option<Bytes> {
        let mappings = route.queue_datas.iter().filter_map(|queues| {
            Some((&*queues.broker_name, self.groups.get(&queues.broker_name)?.mappings.get(topic)?))
        });
        let route = StaticRoute { route, topic_queue_mapping_by_broker: mappings.collect() };
        if route.topic_queue_mapping_by_broker.is_empty() {
            return None;
        }
        serde_json::to_vec(&route).ok().map(Bytes::from)
    }
}
