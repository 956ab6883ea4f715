//! Dead letters reach their queues, whatever happens to the source and to other targets.

use raftmq_protocol::gateway::operation::{Operation, QueueName};

use super::*;

#[test]
fn a_dead_letter_is_routed_by_its_death_headers_and_cc_keys() {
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
fn messages_are_dead_lettered_in_the_order_they_were_rejected() {
    let mut broker = Broker::new();
    broker.declare("dead", &[]);
    broker.declare("q", &DEAD_LETTERS);
    broker.publish("q", &["1", "2", "3"]);
    broker.ask(&[amqp::get("q").repeat(3), [3, 1, 2].map(|tag| amqp::reject(tag, false)).concat()]);
    assert_eq!(broker.consume("dead"), ["3", "1", "2"]);
}

#[test]
fn an_amqp_recover_or_nack_all_takes_effect_after_the_preceding_publish() {
    let (recover, nack_all) =
        (amqp::method(60, 110, &[&[1]]), amqp::method(60, 120, &[&[0; 8], &[3]]));
    for requeue in [recover, nack_all] {
        let mut broker = Broker::new();
        broker.declare("dead", &[]);
        broker.declare("q", &[&DEAD_LETTERS[..], &[("x-max-length", "1")]].concat());
        let (client, publish) = (broker.connect_as(""), |body| amqp::publish("", "q", body));
        broker.say(client, &[publish("held"), amqp::get("q"), publish("old")]);
        broker.say(client, &[publish("new"), requeue]);
        assert_eq!(broker.consume("dead"), ["old", "held"]);
    }
}

#[test]
fn a_full_dead_letter_queue_blocks_only_the_messages_routed_to_it() {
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

#[test]
fn pending_dead_letters_survive_every_kind_of_queue_deletion() {
    let rules = [&DEAD_LETTERS[..], &[("x-message-ttl", "1000"), ("x-expires", "2000")]].concat();
    let expired = Vec::from_iter((0..100).map(|number| number.to_string()));
    let ways =
        [("delete", DURABLE), ("expiry", DURABLE), ("close", EXCLUSIVE), ("close", AUTO_DELETE)];
    for ((way, flags), fails_over) in ways.into_iter().flat_map(|way| [(way, false), (way, true)]) {
        let mut broker = Broker::new();
        broker.declare("dead", &[]);
        let rows = broker.0.world.lock().rows.len();
        let client = broker.connect_as("");
        broker.say(client, &[amqp::declare_queue("q", flags, &rules)]);
        broker.publish("q", &Vec::from_iter(expired.iter().map(String::as_str)));
        let reading = if flags == AUTO_DELETE { amqp::consume("q") } else { amqp::get("q") };
        broker.say(client, &[amqp::prefetch(1), reading]);
        // Advance the clock past both deadlines without running the broker.
        broker.0.world.lock().now_ms += if way == "expiry" { 3_000 } else { 1_500 };
        broker.0.world.lock().is_full = fails_over;
        let end = match way {
            "delete" => amqp::delete_queue("q"),
            "close" => amqp::method(10, 50, &[&[0; 7]]),
            _ => Vec::new(),
        };
        broker.say(client, &[amqp::reject(1, false), end]);
        if fails_over {
            broker.0.fail_over();
            broker.0.world.lock().is_full = false;
        }
        assert_eq!(broker.look("q"), Event::Closed(404), "{way}");
        broker.0.pass(200);
        let heard = broker.ask(&[amqp::consume("dead")]);
        assert_eq!(bodies(&heard), expired, "{way} {flags} {fails_over}");
        assert_eq!(text_of(&heard[1], "x-first-death-reason"), "rejected");
        assert_eq!(text_of(&heard[100], "x-first-death-queue"), "q");
        assert_eq!(broker.0.world.lock().rows.len(), rows);
    }
}

#[test]
fn a_deleted_queue_still_forwards_pending_dead_letters_after_it_is_recreated() {
    let mut broker = Broker::new();
    broker.declare("dead", &[("x-max-length", "1"), ("x-overflow", "reject-publish")]);
    broker.declare("q", &[&DEAD_LETTERS[..], &[("x-message-ttl", "1000")]].concat());
    broker.publish("dead", &["filling"]);
    broker.publish("q", &["rejected", "taken", "waiting"]);
    let [first, second] = [1, 2].map(|tag| amqp::reject(tag, false));
    broker.ask(&[amqp::get("q"), amqp::get("q"), first, amqp::delete_queue("q"), second]);
    broker.declare("q", &[]);
    broker.publish("q", &["new"]);
    broker.0.fail_over();
    let client = broker.connect_as("");
    broker.0.pass(2_000);
    broker.0.send(client, Some(&amqp::consume("dead")));
    broker.0.pass(2_000);
    assert_eq!(bodies(&broker.heard(client)), ["filling", "rejected"]);
    assert_eq!((broker.consume("q"), broker.0.report().queue_count), (vec!["new".to_owned()], 2));
}

#[test]
fn an_operator_can_discard_the_pending_dead_letters_of_a_deleted_queue() {
    let mut broker = Broker::new();
    broker.declare("q", &[&DEAD_LETTERS[..], &[("x-message-ttl", "0")]].concat());
    broker.declare("dead", &[("x-max-length", "0"), ("x-overflow", "reject-publish")]);
    broker.publish("q", &["0", "1"]);
    let mut delete = |name: &str| {
        broker.0.operate(Operation::DeleteQueue(QueueName { vhost: "/".into(), name: name.into() }))
    };
    assert!(delete("amq.deleted-1").contains("no queue"));
    assert_eq!(
        [delete("q"), delete("amq.deleted-1")],
        [0, 2].map(|it| format!(r#"{{"count":{it},"problems":[]}}"#))
    );
    broker.0.fail_over();
    assert_eq!(broker.0.report().queue_count, 1);
}

#[test]
fn a_dead_letter_is_routed_by_bcc_which_no_consumer_sees() {
    let mut broker = Broker::new();
    broker.declare("dead", &[]);
    broker.declare("q", &[("x-dead-letter-exchange", "amq.direct"), ("x-message-ttl", "0")]);
    let header = with_header(
        "BCC",
        AMQPValue::FieldArray(vec![AMQPValue::LongString("hidden".into())].into()),
    );
    broker.ask(&[
        amqp::bind("dead", "amq.direct", "hidden"),
        amqp::publish_with("", "q", &header, b"m"),
    ]);
    let [Event::Delivery(letter)] = &broker.ask(&[amqp::get("dead")])[..] else {
        panic!("no dead letter")
    };
    assert!(!String::from_utf8_lossy(&letter.header).contains("hidden"));
}
