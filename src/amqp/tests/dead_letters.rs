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

#[test]
fn a_full_target_holds_up_only_its_own_dead_letters() {
    let mut broker = Broker::new();
    broker.declare("full", &[("x-max-length", "1"), ("x-overflow", "reject-publish")]);
    broker.declare("free", &[]);
    broker.declare("q", &[("x-dead-letter-exchange", ""), ("x-message-ttl", "1000")]);
    let publish = |key, body| amqp::publish("amq.fanout", key, body);
    broker.ask(&[
        amqp::bind("q", "amq.fanout", ""),
        ["0", "1", "2"].map(|body| publish("full", body)).concat(),
    ]);
    broker.0.pass(1_000);
    broker.0.fail_over();
    let heard = broker.ask(&[publish("free", "next"), amqp::get("q"), amqp::reject(1, false)]);
    assert_eq!([bodies(&heard), broker.consume("free")], [["next"]; 2]);
    for body in ["0", "1", "2"] {
        assert_eq!(bodies(&broker.ask(&[amqp::get("full")])), [body]);
        broker.0.pass(200);
    }
}
