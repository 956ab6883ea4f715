//! Tests clients at the gateway's limits.

use super::*;

#[test]
fn a_publisher_at_its_rate_limit_waits() {
    let mut broker = Broker::new();
    broker.declare("q", &[]);
    broker.0.world.lock().is_throttled = true;
    broker.publish("q", &["1", "2"]);
    assert_eq!(broker.look("q"), Event::Declared(0));
    broker.0.world.lock().is_throttled = false;
    broker.0.pass(100);
    assert_eq!(broker.consume("q"), ["1", "2"]);
}
