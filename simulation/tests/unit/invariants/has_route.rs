//! Tests of `invariants::has_route`.

use raftmq_protocol::route::{BrokerData, MASTER_ID, QueueData, TopicRouteData};
use simulation::invariants::has_route::leads_to;

#[test]
fn checker_flags_a_route_without_queues_or_with_the_wrong_leader() {
    let broker_addrs = [(MASTER_ID, "here".to_owned())].into();
    let broker = BrokerData { broker_name: "a".to_owned(), broker_addrs, ..BrokerData::default() };
    let mut route = TopicRouteData { broker_datas: vec![broker], ..TopicRouteData::default() };
    assert!(!leads_to(&route, "a", "here"));
    route.queue_datas.push(QueueData { broker_name: "a".to_owned(), ..QueueData::default() });
    assert!(leads_to(&route, "a", "here"));
    assert!(!leads_to(&route, "a", "there") && !leads_to(&route, "b", "here"));
}
