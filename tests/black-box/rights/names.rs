//! Users with random ACL rules for MQTT and AMQP resources access each resource over each protocol.
//!
//! The oracle is a table of what each rule covers, so a wrong rejection also fails the test.

use raftmq_model::Dice;
use raftmq_model::amqp::{self, DURABLE, Event};
use raftmq_model::mqtt::{self, Connect, Packet, Publish};
use raftmq_protocol::code::request;
use serde_json::json;

use super::link::{Remoting, Signer};
use super::tenants::{properties, sending};
use crate::support::accounts::{self, ROOT};
use crate::support::cluster::{Cluster, GATEWAYS};
use crate::support::gateways::{amqp_at, mqtt_at};

/// Topics of MQTT, an exchange and a queue. Only `fleet` is a RocketMQ topic.
const NAMES: [&str; 6] =
    ["fleet/ann/a", "fleet/bob/a", "fleet/ann/key", "locks/a", "bank.events", "bank.jobs"];
const EXCHANGE: usize = 4;
const QUEUE: usize = 5;
/// Each allow rule with the names that it covers. No allow rule is narrower than an overlapping deny rule.
const ALLOWANCES: [(&str, &[usize]); 5] = [
    ("fleet/${username}/#", &[0, 2]),
    ("+/a", &[3]),
    ("amqp:/:exchange:bank*", &[4]),
    ("amqp:/:queue:*", &[5]),
    ("amqp:other:*", &[]),
];
const DENIALS: [(&str, &[usize]); 6] = [
    ("+/+/key", &[2]),
    ("fleet/bob/*", &[1]),
    ("locks", &[3]),
    ("bank*", &[4, 5]),
    ("amqp:/:exchange:bank.events", &[4]),
    ("amqp:/:queue:bank.*", &[5]),
];
const USER: (&str, &str) = ("ann", "secret");

/// Returns whether a new connection can send these frames without the server closing the channel or connection.
fn is_taken(cluster: &Cluster, user: (&str, &str), frames: &[Vec<u8>]) -> bool {
    let mut link = amqp_at(cluster.amqp_addresses()[0], user);
    link.send(&[frames.concat(), amqp::prefetch(0)].concat());
    loop {
        match link.next().unwrap() {
            Event::Closed(403) => return false,
            Event::Other(60, 11) => return true,
            event => assert!(!matches!(event, Event::Closed(_)), "{event:?}"),
        }
    }
}

/// Tries each way to access a resource, and returns whether it was allowed. RocketMQ clients also need permission on
/// the backing topic.
fn ways(cluster: &Cluster, at: usize, has_topics: bool) -> Vec<(&'static str, bool)> {
    let (name, tries) = (NAMES[at], |frames: &[Vec<u8>]| is_taken(cluster, USER, frames));
    let private = || amqp::declare_queue("", amqp::EXCLUSIVE, &[]);
    if at == QUEUE {
        assert!(is_taken(cluster, ROOT, &[amqp::publish("", name, "m")]));
        return vec![
            ("publish", tries(&[amqp::publish("", name, "m")])),
            ("get", tries(&[amqp::get(name)])),
        ];
    }
    let (exchange, key) =
        if at == EXCHANGE { (name, "k".into()) } else { ("amq.topic", name.replace('/', ".")) };
    let mut ways = vec![
        ("publish", tries(&[amqp::publish(exchange, &key, "m")])),
        ("bind", tries(&[private(), amqp::bind("", exchange, &key)])),
    ];
    if at == EXCHANGE {
        return ways;
    }
    let mut device =
        mqtt_at(cluster.mqtt_addresses()[1], Connect { user: Some(USER), ..Connect::default() });
    ways.push((
        "PUBLISH",
        device.ask(&Publish::new(name, "m", 1).encode()) == Some(Packet::Ack(mqtt::PUBACK, 1, 0)),
    ));
    device.send(&[mqtt::subscribe("#", 0), mqtt::unsubscribe("#"), mqtt::PING.into()].concat());
    let heard =
        Vec::from_iter(std::iter::from_fn(|| device.next().filter(|it| *it != Packet::Pong)));
    ways.push((
        "retained",
        heard.iter().any(|it| matches!(it, Packet::Publish(it) if it.topic == name)),
    ));
    ways.push(("SUBSCRIBE", device.ask(&mqtt::subscribe(name, 0)) == Some(Packet::Subscribed(0))));
    if has_topics {
        let topic = if name.starts_with("fleet") { "fleet" } else { "MQTT_DEFAULT" };
        let mut leader = Remoting::to(cluster.address(cluster.await_leader(None).0));
        let fields = sending(topic, &properties(&[("originMqttTopic", name)]));
        let [stored, tried] = [ROOT, USER]
            .map(|it| leader.call(Signer::of(it), request::SEND_MESSAGE_V2, fields.clone(), b"m"));
        let pull = json!({
            "consumerGroup": "g", "topic": topic, "queueId": 0, "queueOffset": stored.fields["queueOffset"],
            "maxMsgNums": 1, "sysFlag": 4, "commitOffset": 0, "suspendTimeoutMillis": 0, "subscription": "*",
            "subVersion": 0,
        });
        let pulled = leader.call(Signer::of(USER), request::PULL_MESSAGE, pull, b"");
        ways.extend([("send", tried.code == 0), ("pull", pulled.code == 0)]);
    }
    ways
}

#[test]
fn acl_decisions_for_a_resource_are_the_same_in_every_protocol() {
    let cluster = Cluster::start_with(&format!("{GATEWAYS}{}", accounts::SETTINGS));
    let order =
        |line: &str| cluster.admin(&Vec::from_iter(line.split(' ').chain(["-c", "RaftCluster"])));
    accounts::create_user(USER, |words| cluster.ask_admin(words));
    order("updateTopic -t fleet");
    assert!(is_taken(
        &cluster,
        ROOT,
        &[
            amqp::declare_exchange(NAMES[EXCHANGE], "fanout"),
            amqp::declare_queue(NAMES[QUEUE], DURABLE, &[])
        ]
    ));
    let mut operator =
        mqtt_at(cluster.mqtt_addresses()[0], Connect { user: Some(ROOT), ..Connect::default() });
    for name in &NAMES[..EXCHANGE] {
        operator.ask(&Publish { is_retained: true, ..Publish::new(name, "kept", 1) }.encode());
    }
    for seed in 0..24 {
        let (mut dice, has_topics) = (Dice(seed), seed % 2 == 0);
        order("deleteAcl -s User:ann");
        let mut give =
            |rules: &[(&'static str, &'static [usize])], one_in, always: &str, decision: &str| {
                let drawn = Vec::from_iter(rules.iter().copied().filter(|_| dice.one_in(one_in)));
                let resources = drawn
                    .iter()
                    .fold(always.to_owned(), |all, (name, _)| format!("{all},Topic:{name}"));
                order(&format!("createAcl -s User:ann -r {resources} -a Pub,Sub -d {decision}"));
                drawn
            };
        let allowed = give(
            &ALLOWANCES,
            2,
            if has_topics { "Topic:*,Group:*" } else { "Topic:Other" },
            "Allow",
        );
        let denied = give(&DENIALS, 3, "Topic:Secret", "Deny");
        for (at, name) in NAMES.iter().enumerate() {
            let covers =
                |rules: &[(_, &[usize])]| rules.iter().any(|(_, names)| names.contains(&at));
            let is_open = (has_topics || covers(&allowed)) && !covers(&denied);
            let ways = ways(&cluster, at, has_topics);
            assert!(
                ways.iter().all(|it| it.1 == is_open),
                "seed {seed}, {name}: {ways:?} by {allowed:?} but {denied:?}"
            );
        }
    }
}
