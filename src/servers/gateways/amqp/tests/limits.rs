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

#[test]
fn a_large_fanout_and_a_large_dead_letter_go_into_separate_entries() {
    let mut broker = Broker::new();
    for queue in (0..=gateway::QUEUES_MAX).map(|number| format!("q{number}")) {
        broker.ask(&[
            amqp::declare_queue(&queue, DURABLE, &[]),
            amqp::bind(&queue, "amq.fanout", ""),
        ]);
    }
    broker.declare("delay", &[("x-dead-letter-exchange", "amq.fanout"), ("x-message-ttl", "0")]);
    let body = vec![0; 900 << 10];
    broker.ask(&[amqp::publish("", "delay", &body), amqp::publish("amq.fanout", "", &body)]);
    assert_eq!(broker.look("q0"), Event::Declared(2));
}
