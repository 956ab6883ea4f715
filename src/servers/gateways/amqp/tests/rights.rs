//! Tests the authorization of deliveries, routes and bridges.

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
    broker.say(bank, &[amqp::declare_queue("pay", DURABLE, &[])]);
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

impl Broker {
    fn deny(&self, user: &str, name: &str) {
        self.0.world.lock().denied.insert((user.to_owned(), name.to_owned()));
    }

    fn ask_as(&mut self, user: &str, frames: &[Vec<u8>]) -> Vec<Event> {
        let client = self.connect_as(user);
        self.say(client, frames)
    }

    /// Publishes, and returns the topic that stores the message.
    fn topic_of(&mut self, exchange: &str, key: &str) -> String {
        self.ask(&[amqp::publish(exchange, key, "m")]);
        self.0
            .world
            .lock()
            .queues
            .values()
            .flatten()
            .max_by_key(|it| it.position)
            .unwrap()
            .topic
            .clone()
    }
}

#[test]
fn a_message_of_a_denied_exchange_stays_for_another_consumer_also_as_a_dead_letter() {
    for bound in ["own", "delay"] {
        let mut broker = guarded();
        broker.ask_as(
            "shop",
            &[delay_queue(), amqp::declare_exchange("x", "fanout"), amqp::bind(bound, "x", "")],
        );
        broker.ask(&[amqp::publish("", "own", "open"), amqp::publish("x", "own", "secret")]);
        broker.deny("shop", "amqp:/:exchange:x");
        let shop = broker.connect_as("shop");
        assert_eq!(bodies(&broker.say(shop, &[amqp::consume("own")])), ["open"]);
        assert_eq!(broker.say(shop, &[amqp::ack(1)]), [Event::Closed(403)]);
        assert_eq!(broker.consume("own"), ["secret"]);
    }
}

#[test]
fn a_route_of_a_denied_or_disabled_user_is_nacked_and_counted_until_it_is_redeclared() {
    let bound = [amqp::declare_exchange("x", "fanout"), amqp::bind_exchange("amq.fanout", "x", "")]
        .concat();
    for route in [
        [bound],
        [amqp::declare_exchange_with("x", "fanout", &[("alternate-exchange", "amq.fanout")])],
    ] {
        for denied in ["amq.fanout", ""] {
            let mut broker = guarded();
            broker.ask(&[amqp::bind("own", "amq.fanout", "")]);
            broker.ask_as("shop", &route);
            broker.deny("shop", denied);
            for is_confirmed in [false, true] {
                broker.0.fail_over();
                let heard = broker.ask(&[amqp::select_confirms(), amqp::publish("x", "", "m")]);
                assert_eq!(heard.last(), Some(&Event::Confirm(1, is_confirmed)));
                broker.ask_as("bank", &route);
            }
            assert_eq!(broker.consume("own"), ["m"]);
            assert_eq!(broker.0.world.lock().denied_messages, 1);
        }
    }
}

#[test]
fn deleting_a_user_keeps_its_allowed_route_open_and_its_denied_route_closed() {
    let route = [amqp::declare_exchange("x", "fanout"), amqp::bind_exchange("amq.fanout", "x", "")];
    for (denied, is_confirmed) in [("amq.fanout", false), ("amq.direct", true)] {
        let mut broker = guarded();
        broker.ask(&[amqp::bind("own", "amq.fanout", "")]);
        broker.ask_as("shop", &route);
        let rows = ["shop", "other"].map(|user| (format!("former/{user}"), bytes::Bytes::new()));
        broker.0.world.lock().rows.extend(rows);
        broker.0.world.lock().deleted.insert("shop".to_owned());
        broker.deny("shop", denied);
        broker.0.pass(1_000);
        let heard = broker.ask(&[amqp::select_confirms(), amqp::publish("x", "", "m")]);
        assert_eq!(heard.last(), Some(&Event::Confirm(1, is_confirmed)));
        assert_eq!(raftmq_gateway::Host::former_users(&*broker.0.world), ["shop"]);
    }
}

#[test]
fn a_transaction_is_authorized_again_at_its_commit() {
    let mut broker = guarded();
    let shop = broker.connect_as("shop");
    broker.say(shop, &[tx(10), amqp::publish("", "own", "m")]);
    broker.deny("shop", "own");
    assert_eq!(broker.say(shop, &[tx(20)]), [Event::Closed(403)]);
}

#[test]
fn a_bridge_needs_the_declaring_users_right_and_lasts_as_long_as_its_topic() {
    for exchange in ["", "orders"] {
        let mut broker = guarded();
        broker.ask_as(
            "bank",
            &[
                amqp::declare_queue("orders", DURABLE, &[]),
                amqp::declare_exchange("orders", "fanout"),
                amqp::bind("orders", "orders", ""),
            ],
        );
        for (position, topic) in [(1, "orders"), (1, "orders"), (2, gateway::AMQP_TOPIC)] {
            broker.0.world.lock().topics.insert("orders".to_owned(), position);
            assert_eq!(broker.topic_of(exchange, "orders"), topic);
            broker.deny("bank", "Topic:orders");
            broker.0.fail_over();
        }
    }
}

#[test]
fn a_queue_without_a_recorded_user_keeps_its_bridge_and_gets_no_new_one() {
    let mut broker = Broker::new();
    ["old", "new"].iter().for_each(|queue| broker.declare(queue, &[]));
    broker.0.world.lock().topics.insert("old".to_owned(), 1);
    broker.deny("bank", "Topic:old");
    broker.0.fail_over();
    broker.ask_as("bank", &[amqp::declare_queue("old", DURABLE, &[])]);
    broker.0.world.lock().topics.insert("new".to_owned(), 2);
    assert_eq!(
        ["old", "new"].map(|queue| broker.topic_of("", queue)),
        ["old", gateway::AMQP_TOPIC]
    );
}

#[test]
fn an_auto_delete_queue_outlives_a_consumer_that_a_rule_ends() {
    for denied in ["q", ""] {
        let mut broker = guarded();
        broker.ask_as("shop", &[amqp::declare_queue("q", AUTO_DELETE, &[]), amqp::consume("q")]);
        broker.deny("shop", denied);
        broker.0.pass(200);
        broker.publish("q", &["kept"]);
        let bank = broker.connect_as("bank");
        assert_eq!(bodies(&broker.say(bank, &[amqp::consume("q")])), ["kept"]);
        broker.0.send(bank, None);
        assert_eq!(broker.look("q"), Event::Closed(404));
    }
}
