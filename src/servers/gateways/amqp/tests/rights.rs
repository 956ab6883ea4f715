//! Tests authorization of messages that the broker forwards on a user's behalf.

use super::*;

/// Returns a broker with a queue `pay` that the user `shop` may not access.
fn guarded() -> Broker {
    let mut broker = Broker::new();
    broker.0.world.lock().denied.insert(("shop".to_owned(), "pay".to_owned()));
    for queue in ["pay", "own"] {
        broker.ask(&[
            amqp::declare_queue(queue, DURABLE, &[]),
            amqp::bind(queue, "amq.topic", queue),
        ]);
    }
    broker
}

fn delay_queue() -> Vec<u8> {
    amqp::declare_queue("delay", DURABLE, &[("x-dead-letter-exchange", ""), ("x-message-ttl", "0")])
}

#[test]
fn dead_letter_alternate_exchange_and_cc_routing_cannot_bypass_acls() {
    let fanout = || amqp::declare_exchange("x", "fanout");
    let copy =
        with_header("CC", AMQPValue::FieldArray(vec![AMQPValue::LongString("pay".into())].into()));
    for way in [
        vec![fanout(), delay_queue(), amqp::bind("delay", "x", "")],
        vec![amqp::declare_exchange_with("x", "fanout", &[("alternate-exchange", "")])],
        vec![fanout(), amqp::bind_exchange("amq.topic", "x", "")],
    ] {
        let mut broker = guarded();
        let shop = broker.connect_as("shop");
        broker.say(shop, &way);
        broker.0.fail_over();
        let shop = broker.connect_as("shop");
        broker.say(
            shop,
            &[
                amqp::publish("x", "pay", "m"),
                amqp::publish_with("x", "", &copy, b"m"),
                amqp::publish("x", "own", "m"),
            ],
        );
        assert_eq!(
            broker.say(shop, &[amqp::publish_with("", "own", &copy, b"m")]),
            [Event::Closed(403)]
        );
        assert_eq!(
            [broker.look("pay"), broker.look("own")],
            [Event::Declared(0), Event::Declared(1)]
        );
    }
}

#[test]
fn dead_lettering_denied_by_acl_resumes_when_an_authorized_user_redeclares_the_queue() {
    let mut broker = guarded();
    broker.0.world.lock().topics.insert("pay".to_owned(), 1);
    let (shop, bank) = (broker.connect_as("shop"), broker.connect_as("bank"));
    broker.say(shop, &[delay_queue(), amqp::bind("delay", "amq.fanout", "")]);
    broker.say(bank, &[delay_queue(), amqp::publish("amq.fanout", "pay", "m")]);
    broker.0.world.lock().deleted.insert("shop".to_owned());
    for waiting in [0, 1] {
        broker.0.pass(200);
        assert_eq!(broker.look("pay"), Event::Declared(waiting));
        broker.say(bank, &[delay_queue()]);
    }
}

#[test]
fn reading_a_dead_letter_is_authorized_by_its_original_routing_key() {
    let mut broker = guarded();
    broker.declare("dead", &[]);
    broker.declare("all", &[&DEAD_LETTERS[..], &[("x-message-ttl", "0")]].concat());
    broker.ask(&[amqp::bind("all", "amq.topic", "#"), amqp::publish("amq.topic", "pay", "m")]);
    let shop = broker.connect_as("shop");
    assert_eq!(broker.say(shop, &[amqp::get("dead")]), [Event::Closed(403)]);
}
