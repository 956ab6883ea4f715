//! Reports to brokers which other group in their cluster serves MQTT or AMQP, so that they reject messages meant for
//! that group's clients.

use super::route_table::RouteTable;

impl RouteTable {
    /// Records whether a group serves MQTT or AMQP, as reported by its leader.
    pub(super) fn set_serves_gateways(&mut self, broker_name: &str, serves_gateways: bool) {
        if let Some(group) = self.groups.get_mut(broker_name) {
            group.serves_gateways = serves_gateways;
        }
    }

    /// Returns another group in the same cluster that serves MQTT or AMQP.
    pub(super) fn other_gateway_group(&self, broker_name: &str) -> Option<&str> {
        let cluster = &self.groups.get(broker_name)?.cluster;
        let serving = self
            .groups
            .iter()
            .filter(|(_, group)| group.serves_gateways && group.cluster == *cluster);
        serving.map(|(name, _)| name.as_str()).find(|name| *name != broker_name)
    }
}
