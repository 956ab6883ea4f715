//! Dead letters reach their queues, whatever happens to the source and to other targets.

use super::*;

#[test]
fn a_dead_letter_is_routed_by_its_death_and_by_the_keys_in_cc() {
    let mut broker = Broker::new();
    ["by reason", "by key"].into_iter().for_each(|queue| broker.declare(queue, &[]));
    broker.declare("a", &[("x-dead-letter-exchange", "amq.headers")]);
    broker.declare("b", &[("x-dead-letter-exchange", "amq.direct")]);
    let reason = [("x-match", "all-with-x"), ("x-first-death-reason", "rejected")];
    let copied =
        with_header("CC", AMQPValue::FieldArray(vec![AMQPValue::LongString("b".into())].into()));
    broker.ask(&[
        amqp::bind_with("by reason", "amq.headers", "", &reason),
        amqp::bind("by key", "amq.direct", "b"),
        amqp::publish_with("", "a", &copied, b"m"),
    ]);
    for (source, target) in [("a", "by reason"), ("b", "by key")] {
        broker.ask(&[amqp::get(source), amqp::reject(1, false)]);
        assert_eq!(broker.consume(target), ["m"], "{target}");
    }
}
