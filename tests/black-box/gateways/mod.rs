//! MQTT and AMQP on real clusters, where they meet the other features.

mod clients;
mod operation;

use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use raftmq_model::amqp::{self, DURABLE, Event};
use raftmq_model::mqtt::{self, Connect, PUBACK, Packet, Publish};
use serde_json::{Value, json};

use crate::support::accounts::User;
use crate::support::cluster::{Cluster, GATEWAYS};
use crate::support::gateways::{Amqp, Link, Mqtt, amqp_at, mqtt_at};
use crate::support::poll;

const LIMIT: Duration = Duration::from_secs(60);
const END_TRANSACTION: i32 = 37;
const ANYBODY: User = ("guest", "guest");

fn start(settings: &str) -> Cluster {
    Cluster::start_with(&format!("{GATEWAYS}{settings}"))
}

fn order(cluster: &Cluster, line: &str) -> String {
    cluster.admin(&Vec::from_iter(line.split(' ').chain(["-c", "RaftCluster"])))
}

fn follower(cluster: &Cluster) -> usize {
    (cluster.await_leader(None).0 + 1) % 3
}

/// Waits until MQTT and AMQP are served, which a new group does once it has raised its feature level.
fn await_gateways(cluster: &Cluster, user: User) {
    mqtt_at(cluster.mqtt_addresses()[0], Connect { user: Some(user), ..Connect::default() });
    amqp_at(cluster.amqp_addresses()[0], user);
}

/// Connects an MQTT client with a persistent session to a follower.
fn device(cluster: &Cluster, client_id: &str) -> Mqtt {
    let connect = Connect { client_id, expiry_s: 3_600, ..Connect::default() };
    mqtt_at(cluster.mqtt_addresses()[follower(cluster)], connect)
}

fn application(cluster: &Cluster) -> Amqp {
    amqp_at(cluster.amqp_addresses()[follower(cluster)], ANYBODY)
}

/// Takes and acknowledges the next message of a subscriber.
fn payload(device: &mut Mqtt) -> String {
    let Some(Packet::Publish(message)) = device.next() else { panic!("no message") };
    device.send(&mqtt::ack(PUBACK, message.id));
    String::from_utf8(message.payload).unwrap()
}

/// Takes and acknowledges the next message of a queue.
fn body(application: &mut Amqp, queue: &str) -> Option<String> {
    let Event::Delivery(message) = application.ask(&amqp::get(queue)).unwrap() else { return None };
    application.send(&amqp::ack(message.tag));
    String::from_utf8(message.body).ok()
}

fn send(cluster: &Cluster, topic: &str, properties: &[(&str, &str)], body: &str) {
    let mut wire = cluster.connect(cluster.await_leader(None).0);
    wire.request_send_with(topic, 0, properties, body.as_bytes()).unwrap();
    wire.receive().unwrap().succeeded().unwrap();
}

#[test]
fn producers_reach_mqtt_and_amqp_subscribers_but_cannot_spoof_another_topic() {
    let cluster = start("enableLmq=true\nenableMultiDispatch=true\nmessageDelayLevel=1s\n");
    let (mut device, mut application) = (device(&cluster, "lamp"), application(&cluster));
    assert_eq!(device.ask(&mqtt::subscribe("#", 1)), Some(Packet::Subscribed(1)));
    application.ask(&amqp::declare_queue("all", DURABLE, &[]));
    application.ask(&amqp::bind("all", "amq.topic", "#"));
    order(&cluster, "updateTopic -t Other");
    for round in ["first", "made again"] {
        order(&cluster, "updateTopic -t Home");
        let origin = ("originMqttTopic", "Home/lamp");
        send(&cluster, "Other", &[origin], "forged");
        let mut wire = cluster.connect(cluster.await_leader(None).0);
        let queues =
            Vec::from_iter((1..9).flat_map(|id| [format!("mqtt/{id}"), format!("amqp/{id}")]))
                .join(",");
        wire.request_send_with("Other", 0, &[("INNER_MULTI_DISPATCH", &queues)], b"smuggled")
            .unwrap();
        wire.receive().unwrap();
        let half = [origin, ("TRAN_MSG", "true"), ("PGROUP", "load")];
        wire.request_send_with("Home", 0, &half, b"committed").unwrap();
        let half = wire.receive().unwrap().succeeded().unwrap();
        send(&cluster, "Home", &[origin], round);
        let position = i64::from_str_radix(&half.ext["msgId"][16..], 16).unwrap().to_string();
        let commit = json!({
            "producerGroup": "load", "tranStateTableOffset": half.ext["queueOffset"], "commitLogOffset": position,
            "commitOrRollback": "8",
        });
        wire.call(END_TRANSACTION, commit, b"").unwrap().succeeded().unwrap();
        send(&cluster, "Home", &[origin, ("DELAY", "1")], "delayed");
        send(&cluster, "Home", &[origin, ("TIMER_DELAY_MS", "3000")], "timed");
        let mut heard =
            [(); 4].map(|()| (payload(&mut device), body(&mut application, "all").unwrap()));
        heard[1..].sort();
        assert_eq!(
            heard,
            [round, "committed", "delayed", "timed"].map(|it| (it.to_owned(), it.to_owned()))
        );
        order(&cluster, "deleteTopic -t Home");
    }
}

#[test]
fn deleting_a_topic_keeps_its_messages_in_amqp_queues_and_mqtt_sessions() {
    let cluster = start("");
    order(&cluster, "updateTopic -t Home");
    let (mut sleeper, mut application) = (device(&cluster, "sleeper"), application(&cluster));
    sleeper.ask(&mqtt::subscribe("Home", 1));
    assert_eq!(sleeper.ask(&mqtt::DISCONNECT), None);
    application.ask(&amqp::declare_queue("q", DURABLE, &[]));
    application.ask(&amqp::bind("q", "amq.topic", "Home"));
    application.ask(&amqp::select_confirms());
    assert_eq!(
        application.ask(&amqp::publish("amq.topic", "Home", "before")),
        Some(Event::Confirm(1, true))
    );
    order(&cluster, "deleteTopic -t Home");
    assert_eq!(
        application.ask(&amqp::publish("amq.topic", "Home", "after")),
        Some(Event::Confirm(2, true))
    );
    let mut sleeper = device(&cluster, "sleeper");
    for expected in ["before", "after"] {
        assert_eq!(
            (&*payload(&mut sleeper), body(&mut application, "q").as_deref()),
            (expected, Some(expected))
        );
    }
}

#[test]
fn gateway_status_lists_sessions_and_queues_after_a_full_restart() {
    let mut cluster = start("metricsExporterType=PROM\nmetricsPromExporterPort=0\n");
    let name = "q\"\u{202e}<b>";
    let (mut sleeper, mut application) = (device(&cluster, "sleeper"), application(&cluster));
    sleeper.ask(&mqtt::subscribe("news", 1));
    assert_eq!(sleeper.ask(&mqtt::DISCONNECT), None);
    application.ask(&amqp::declare_queue(name, DURABLE, &[]));
    application.ask(&amqp::bind(name, "amq.topic", "news"));
    let mut sender = mqtt_at(cluster.mqtt_addresses()[0], Connect::default());
    (0..3).for_each(|_| {
        assert_eq!(
            sender.ask(&Publish::new("news", "", 1).encode()),
            Some(Packet::Ack(PUBACK, 1, 0))
        )
    });
    cluster.kill_all();
    cluster.restart_all(&[0, 1, 2]);
    await_gateways(&cluster, ANYBODY);

    let reports = poll::until("the leader is asked", LIMIT, || {
        let answer = cluster.ask_admin(&["gatewayStatus", "-o", "json"]);
        serde_json::from_str::<Vec<Value>>(&answer.printed)
            .ok()
            .filter(|reports| reports.len() == 2)
    });
    let sleeper = json!({"name": "sleeper", "user": "", "address": "", "subscriptions": 1, "waiting": 3, "inFlight": 0});
    assert_eq!(reports[0]["clients"][0], sleeper);
    let queue =
        json!({"virtualHost": "/", "name": name, "consumers": 0, "waiting": 3, "inFlight": 0});
    assert_eq!(reports[1]["queues"], json!([queue]));
    let text = cluster.admin(&["gatewayStatus"]);
    assert!(text.contains("sleeper") && text.contains("\\u{202e}<b>"), "{text}");
    let samples = crate::metrics::Samples::of(crate::metrics::exporter(
        &cluster,
        cluster.await_leader(None).0,
    ));
    assert_eq!(samples.one("raftmq_gateway_queue_waiting_messages", &[r#"queue="q\""#]), 3.0);
}

#[test]
fn an_oversized_or_wrong_protocol_frame_closes_only_its_own_connection() {
    let cluster = start("");
    let (mut calm, mut greedy, mut application) =
        (device(&cluster, "calm"), device(&cluster, "greedy"), application(&cluster));
    assert_eq!(greedy.ask(&[0x30, 0xff, 0xff, 0xff, 0x7f]), Some(Packet::Disconnect(0x95)));
    assert_eq!(application.ask(&[3, 0, 1, 0x7f, 0xff, 0xff, 0xff]), Some(Event::Closed(501)));
    assert_eq!((greedy.next(), application.next()), (None, None));
    for member in 0..3 {
        let (for_mqtt, for_amqp) =
            (cluster.mqtt_addresses()[member], cluster.amqp_addresses()[member]);
        for (address, bytes, answer) in [
            (for_mqtt, amqp::opening(ANYBODY), &b""[..]),
            (for_mqtt, b"GET / HTTP/1.1\r\n\r\n".to_vec(), b""),
            (for_amqp, Connect::default().encode(), b"AMQP\0\0\x09\x01"),
        ] {
            let mut link = Link::<()>::over(TcpStream::connect(address).unwrap(), |_| None);
            assert_eq!((link.ask(&bytes), &link.heard[..]), (None, answer));
        }
    }
    assert_eq!(calm.ask(&mqtt::PING), Some(Packet::Pong));
}

#[test]
fn a_1_mib_mqtt_message_reaches_all_100_subscribers_connected_to_a_follower() {
    let cluster = start("");
    let (address, payload) = (cluster.mqtt_addresses()[follower(&cluster)], "m".repeat(1 << 20));
    let mut devices = Vec::from_iter((0..100).map(|_| mqtt_at(address, Connect::default())));
    devices
        .iter_mut()
        .for_each(|it| assert_eq!(it.ask(&mqtt::subscribe("all", 1)), Some(Packet::Subscribed(1))));
    device(&cluster, "sender").ask(&Publish::new("all", &payload, 1).encode());
    devices.iter_mut().for_each(|device| assert!(self::payload(device) == payload));
}

#[test]
fn a_stalled_amqp_consumer_blocks_no_publisher_and_loses_no_message() {
    const COUNT: usize = 200;
    let cluster = start("");
    let (mut stalled, mut publisher) = (application(&cluster), application(&cluster));
    stalled.ask(&amqp::declare_queue("q", DURABLE, &[]));
    stalled.ask(&amqp::consume("q"));
    publisher.ask(&amqp::select_confirms());
    for number in 1..=COUNT {
        let answer = publisher.ask(&amqp::publish("", "q", vec![number as u8; 256 << 10]));
        assert_eq!(answer, Some(Event::Confirm(number as u64, true)));
    }
    let Some(Event::Declared(waiting)) = publisher.ask(&amqp::declare_queue("q", DURABLE, &[]))
    else {
        panic!()
    };
    assert!(
        waiting as usize > COUNT / 2,
        "only {waiting} wait in the log, and the others in memory"
    );
    for number in 1..=COUNT {
        let Some(Event::Delivery(message)) = stalled.next() else { panic!("{number} is missing") };
        assert!(message.body == vec![number as u8; 256 << 10]);
    }
}
