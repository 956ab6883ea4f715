//! Tells brokers which other group of their cluster serves MQTT or AMQP, so that they refuse messages for its clients.

use super::route_table::RouteTable;

impl RouteTable {
    /// Takes what a group's leader has said.
    pub(super) fn set_serves_gateways(&mut self, broker_name: &str, serves_gateways: bool) {
        if let Some(group) = self.groups.get_mut(broker_name) {
            group.serves_gateways = serves_gateways;
        }
    }

    /// Such a group in the cluster of this one.
    pub(super) fn other_gateway_group(&self, broker_name: &str) -> Option<&str> {
        let cluster = &self.groups.get(broker_name)?.cluster;
        let serving = self
            .groups
            .iter()
            .filter(|(_, group)| group.serves_gateways && group.cluster == *cluster);
        serving.map(|(name, _)| name.as_str()).find(|name| *name != broker_name)
    }
}
