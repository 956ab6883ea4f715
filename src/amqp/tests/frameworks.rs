//! What clients and frameworks for RabbitMQ rely on.

use super::*;

#[test]
fn a_passive_declare_renews_the_lease_of_a_queue() {
    let mut broker = Broker::new();
    broker.declare("q", &[("x-expires", "1000")]);
    for (time_ms, answer) in
        [(900, Event::Declared(0)), (900, Event::Declared(0)), (1_000, Event::Closed(404))]
    {
        broker.0.pass(time_ms);
        assert_eq!(broker.look("q"), answer);
    }
}
