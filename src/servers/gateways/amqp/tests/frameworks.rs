//! Tests behavior that RabbitMQ clients and frameworks rely on.

use super::*;
use crate::replies::REPLY_TO;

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

#[test]
fn amqp_queue_delete_ok_is_sent_before_the_consumer_cancel_notification() {
    let mut broker = Broker::new();
    broker.declare("q", &[]);
    let properties = b"\0\0\0\x2b\x0ccapabilitiesF\0\0\0\x19\x16consumer_cancel_notifyt\x01";
    let client = broker.0.connect();
    broker.say(client, &[amqp::opening_with(properties, "PLAIN", b"\0\0"), amqp::consume("q")]);
    assert_eq!(
        broker.say(client, &[amqp::delete_queue("q")]),
        [Event::Other(50, 41), Event::Other(60, 30)]
    );
}

#[test]
fn a_client_signs_in_with_amqplain() {
    let mut broker = Broker::new();
    broker.0.world.lock().denied.insert(("eve".to_owned(), String::new()));
    for (name, answer) in [
        ("ann", Event::Other(20, 11)),
        ("eve", Event::Closed(403)),
        ("malformed", Event::Closed(403)),
    ] {
        let response = format!("\x05LOGINS\0\0\0\x03{name}\x08PASSWORDS\0\0\0\x01p");
        let client = broker.0.connect();
        let heard =
            broker.say(client, &[amqp::opening_with(&[0; 4], "AMQPLAIN", response.as_bytes())]);
        assert_eq!(heard.last(), Some(&answer), "{name}");
    }
}

#[test]
fn ha_and_quorum_queue_arguments_are_accepted() {
    let mut broker = Broker::new();
    broker.declare("q", &[("x-ha-policy", "all"), ("x-queue-version", "2")]);
    broker.declare(
        "q",
        &[("x-quorum-initial-group-size", "3"), ("x-dead-letter-strategy", "at-least-once")],
    );
    let consume =
        amqp::method(60, 20, &[b"\0\0\x01q\0\0", b"\0\0\0\x1a\x17x-cancel-on-ha-failovert\0"]);
    assert_eq!(broker.ask(&[consume]), [Event::Other(60, 21)]);
}

#[test]
fn amqp_direct_reply_to_reaches_only_the_requester_and_leaks_no_state() {
    let mut broker = Broker::new();
    broker.declare("calls", &[]);
    let rows = broker.0.world.lock().rows.len();
    let header =
        frames::header(&AMQPProperties::default().with_reply_to(frames::short(REPLY_TO))).unwrap();
    let request = || amqp::publish_with("", "calls", &header, b"ping");
    let listen = || amqp::method(60, 20, &[&[0, 0, 21], REPLY_TO.as_bytes(), &[0, 2], &[0; 4]]);
    for wrong in [request(), amqp::consume(REPLY_TO), listen().repeat(2)] {
        assert_eq!(broker.ask(&[wrong]).last(), Some(&Event::Closed(406)));
    }
    let client = broker.connect_as("");
    broker.say(client, &[listen(), request()]);
    let address = properties_of(&broker.ask(&[amqp::get("calls")])[0])
        .reply_to()
        .clone()
        .unwrap()
        .to_string();
    assert_eq!(
        [broker.look(REPLY_TO), broker.look(&address)],
        [Event::Declared(0), Event::Declared(0)]
    );
    assert_eq!(broker.ask(&[amqp::get(&address)]), [Event::Closed(405)]);
    broker.publish(&address, &["pong"]);
    assert_eq!(bodies(&broker.heard(client)), ["pong"]);
    broker.say(client, &[amqp::method(20, 40, &[&[0; 7]])]);
    assert_eq!(broker.look(&address), Event::Closed(404));
    assert_eq!(broker.0.world.lock().rows.len(), rows);
}

#[test]
fn a_message_published_before_a_consumer_cancel_is_still_delivered() {
    let mut broker = Broker::new();
    broker.declare("q", &[]);
    let (cancel, publish) =
        (amqp::method(60, 30, &[b"\x01c\0"]), |body| amqp::publish("", "q", body));
    assert_eq!(
        bodies(&broker.ask(&[
            amqp::consume_with("q", "c", &[]),
            publish("before"),
            cancel,
            publish("after")
        ])),
        ["before"]
    );
}

#[test]
fn a_prefetch_change_applies_to_running_consumers_unless_a_new_consume_follows() {
    let mut broker = Broker::new();
    ["q", "other"].into_iter().for_each(|queue| broker.declare(queue, &[]));
    broker.publish("q", &["0", "1", "2", "3"]);
    let client = broker.connect_as("");
    let each_its_own =
        [amqp::prefetch(1), amqp::consume("q"), amqp::prefetch(9), amqp::consume("other")];
    for (frames, time_ms, body) in [
        (each_its_own.concat(), 2_000, "0"),
        (amqp::prefetch(2), 1_200, "1"),
        (amqp::prefetch(3), 0, "2"),
    ] {
        broker.0.send(client, Some(&frames));
        broker.0.pass(time_ms);
        assert_eq!(bodies(&broker.heard(client)), [body]);
    }
}

#[test]
fn a_full_disk_blocks_a_publisher_and_loses_none_of_its_messages() {
    let mut broker = Broker::new();
    broker.declare("q", &[]);
    let properties = b"\0\0\0\x27\x0ccapabilitiesF\0\0\0\x15\x12connection.blockedt\x01";
    let (plain, confirming) = (broker.0.connect(), broker.0.connect());
    broker.say(plain, &[amqp::opening_with(properties, "PLAIN", b"\0\0")]);
    broker.say(
        confirming,
        &[amqp::opening_with(properties, "PLAIN", b"\0\0"), amqp::select_confirms()],
    );
    broker.0.world.lock().is_full = true;
    assert_eq!(broker.say(plain, &[amqp::publish("", "q", "held")]), [Event::Other(10, 60)]);
    assert_eq!(
        broker.say(confirming, &[amqp::publish("", "q", "refused")]),
        [Event::Other(10, 60), Event::Confirm(1, false)]
    );
    broker.0.world.lock().is_full = false;
    broker.0.pass(200);
    [plain, confirming]
        .into_iter()
        .for_each(|client| assert_eq!(broker.heard(client), [Event::Other(10, 61)]));
    assert_eq!(broker.consume("q"), ["held"]);
}
