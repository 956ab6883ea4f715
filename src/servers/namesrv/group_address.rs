//! Inserts a [group's load balancer address](raftmq_protocol::group_address) into client routes.
//!
//! Invariant: the address outlives the leader that registered it, so a route has a master (id 0) even during an
//! election. The cluster table keeps the members' direct addresses, which tools need.

use raftmq_config::split_host_port;
use raftmq_net::remoting::ExtFields;
use raftmq_protocol::alias;
use raftmq_protocol::group_address::{ADDRESS, FOR_APPLICATION, LEADER_ID};
use raftmq_protocol::route::{MASTER_ID, TopicRouteData};

use super::route_table::RouteTable;

/// A group's load balancer address, as registered by its most recent leader.
#[derive(Debug)]
pub(super) struct GroupAddress {
    address: String,
    /// The broker id under which the leader's direct address stays in routes, so that the leader gets all client
    /// heartbeats. `None` if routes list only the load balancer.
    leader_id: Option<i64>,
}

impl RouteTable {
    /// Stores the load balancer address from a leader's registration.
    pub(super) fn set_group_address(&mut self, broker_name: &str, fields: &ExtFields) {
        let Some(group) = self.groups.get_mut(broker_name) else { return };
        let leader_id = fields.get_i64(LEADER_ID).ok().flatten().filter(|id| *id > MASTER_ID);
        let address = fields.get(ADDRESS).filter(|address| split_host_port(address).is_some());
        group.address = address.map(|it| GroupAddress { address: it.to_owned(), leader_id });
    }

    /// Rewrites a route to use load balancer addresses, depending on the kind of client that the request fields `asked`
    /// indicate.
    pub(super) fn use_group_addresses(&self, asked: &ExtFields, route: &mut TopicRouteData) {
        // raftmq's own clients find a new leader by themselves.
        let is_stock = asked.get(alias::WITHOUT).is_none();
        let is_application = is_stock || asked.get(FOR_APPLICATION).is_some();
        for broker in &mut route.broker_datas {
            let known = self.groups.get(&broker.broker_name).and_then(|it| it.address.as_ref());
            match known {
                Some(GroupAddress { address, leader_id: None }) if is_application => {
                    broker.broker_addrs = [(MASTER_ID, address.clone())].into();
                }
                Some(GroupAddress { address, leader_id: Some(id) }) if is_stock => {
                    let leader = broker.broker_addrs.insert(MASTER_ID, address.clone());
                    broker.broker_addrs.extend(leader.map(|leader| (*id, leader)));
                }
                _ => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::registration::Registration;
    use super::*;

    fn fields(pairs: &[(&str, &str)]) -> ExtFields {
        let mut fields = ExtFields::default();
        for (name, value) in pairs {
            fields.insert(name, *value);
        }
        fields
    }

    /// The addresses for a stock client, for an application of raftmq's client, and for a tool.
    fn routes(table: &RouteTable) -> [String; 3] {
        let own = [(alias::WITHOUT, "true"), (FOR_APPLICATION, "true")];
        [0, 2, 1].map(|count| {
            let broker_datas = Vec::from_iter(table.broker_data("a"));
            let mut route = TopicRouteData { broker_datas, ..TopicRouteData::default() };
            table.use_group_addresses(&fields(&own[..count]), &mut route);
            let listed = route.broker_datas[0].broker_addrs.iter();
            Vec::from_iter(listed.map(|(id, at)| format!("{id}={at}"))).join(" ")
        })
    }

    #[test]
    fn routes_give_clients_a_raft_groups_shared_address_and_admin_tools_each_members() {
        let (mut table, members) = (RouteTable::new(1_000), "0=h:1 2=h:2");
        for (broker_id, at) in [(0, "h:1"), (2, "h:2")] {
            let (broker_name, broker_addr) = ("a".to_owned(), at.to_owned());
            table.register(
                0,
                Registration { broker_name, broker_id, broker_addr, ..Default::default() },
            );
        }
        table.set_group_address("a", &fields(&[(ADDRESS, "g:9")]));
        assert_eq!(routes(&table), ["0=g:9", "0=g:9", members]);
        table.set_group_address("a", &fields(&[]));
        assert_eq!(routes(&table), [members; 3]);
        table.set_group_address("a", &fields(&[(ADDRESS, "g:9"), (LEADER_ID, "1")]));
        assert_eq!(routes(&table), ["0=g:9 1=h:1 2=h:2", members, members]);
        table.unregister("a", "h:1");
        assert_eq!(routes(&table), ["0=g:9 2=h:2", "2=h:2", "2=h:2"]);
    }
}
