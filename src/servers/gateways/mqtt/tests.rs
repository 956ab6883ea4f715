//! Tests MQTT clients against the gateway under leader changes, retention and broker rejections.

mod fairness;
mod packets;

use bytes::Buf as _;
use raftmq_gateway::ConnectionId;
use raftmq_gateway::testing::Harness;
use raftmq_model::mqtt::{self, Connect, PUBACK, PUBCOMP, PUBREC, PUBREL, Packet, Publish};
use raftmq_protocol::gateway::operation::Operation;

use crate::session::FAILOVER_GRACE_MS;
use crate::{Settings, TAKEOVER_WAIT_MS, load};

const NOT_AUTHORIZED: u8 = 0x87;
/// Byte offset of the flags in a short CONNECT.
const FLAGS_AT: usize = 9;

struct Broker(Harness);

impl Broker {
    fn new() -> Broker {
        Broker(Harness::new(|rows, host| load(rows, host, Settings::default())))
    }

    fn heard(&mut self, client: ConnectionId) -> Vec<Packet> {
        let input = self.0.received(client);
        std::iter::from_fn(|| {
            mqtt::decode(input).map(|(packet, bytes)| (packet, input.advance(bytes)).0)
        })
        .collect()
    }

    fn say(&mut self, client: ConnectionId, bytes: &[u8]) -> Vec<Packet> {
        self.0.send(client, Some(bytes));
        self.heard(client)
    }

    fn connect_as(&mut self, connect: Connect<'_>) -> (ConnectionId, Vec<Packet>) {
        let client = self.0.connect();
        self.0.send(client, Some(&connect.encode()));
        if self.0.received(client).is_empty() {
            self.0.pass(TAKEOVER_WAIT_MS);
        }
        (client, self.heard(client))
    }

    /// Connects with a session that lasts for an hour.
    fn connect(&mut self, client_id: &str) -> (ConnectionId, Vec<Packet>) {
        self.connect_as(Connect { client_id, expiry_s: 3_600, ..Connect::default() })
    }

    fn subscriber(&mut self, client_id: &str, filter: &str, qos: u8) -> ConnectionId {
        let (client, _) = self.connect(client_id);
        assert_eq!(self.say(client, &mqtt::subscribe(filter, qos)), [Packet::Subscribed(qos)]);
        client
    }

    fn publish_all(&mut self, messages: impl IntoIterator<Item = Publish>) {
        let (client, _) = self.connect_as(Connect::default());
        for message in messages {
            let answers = self.say(client, &message.encode());
            std::assert_matches!(answers[..], [Packet::Ack(_, _, 0)], "{answers:?}");
            self.say(client, &mqtt::ack(PUBREL, message.id));
        }
        self.say(client, &mqtt::DISCONNECT);
    }

    fn publish(&mut self, topic: &str, payload: &str, qos: u8) {
        self.publish_all([Publish::new(topic, payload, qos)]);
    }

    fn payloads(&mut self, client: ConnectionId) -> Vec<String> {
        payloads(&self.heard(client))
    }

    fn deny(&self, user: &str, name: &str) {
        self.0.world.lock().denied.insert((user.to_owned(), name.to_owned()));
    }
}

fn messages(packets: &[Packet]) -> impl Iterator<Item = &Publish> {
    packets
        .iter()
        .filter_map(|packet| if let Packet::Publish(it) = packet { Some(it) } else { None })
}

fn payloads(packets: &[Packet]) -> Vec<String> {
    messages(packets).map(|it| String::from_utf8_lossy(&it.payload).into_owned()).collect()
}

fn retained(topic: &str, payload: &str) -> Publish {
    Publish { is_retained: true, ..Publish::new(topic, payload, 1) }
}

#[test]
fn one_publish_to_ten_thousand_subscribers_is_stored_once() {
    let mut broker = Broker::new();
    let clients =
        Vec::from_iter((0..10_000).map(|n| broker.subscriber(&format!("c{n}"), "a/+", 1)));
    broker.publish("a/b", "all", 1);
    clients.into_iter().for_each(|client| assert_eq!(broker.payloads(client), ["all"]));
    let world = broker.0.world.lock();
    assert_eq!((world.records, world.queues.values().flatten().count()), (1, 1));
}

#[test]
fn deliveries_pause_while_the_group_is_closed_for_reading() {
    let mut broker = Broker::new();
    let clients = [("a", "t", 0), ("b", "t", 1), ("c", "$share/g/t", 1)];
    let clients = clients.map(|(id, filter, qos)| broker.subscriber(id, filter, qos));
    broker.0.world.lock().is_unreadable = true;
    broker.publish("t", "m", 1);
    for (is_unreadable, expected) in [(true, &[][..]), (false, &["m"])] {
        broker.0.world.lock().is_unreadable = is_unreadable;
        broker.0.pass(1_000);
        for client in clients {
            assert_eq!(broker.payloads(client), expected);
        }
    }
}

#[test]
fn a_qos_2_publish_resent_after_failover_is_stored_once() {
    let mut broker = Broker::new();
    let message = Publish::new("t", "once", 2);
    for is_dup in [false, true] {
        let (client, _) = broker.connect("publisher");
        assert_eq!(
            broker.say(client, &Publish { is_dup, ..message.clone() }.encode()),
            [Packet::Ack(PUBREC, 1, 0)]
        );
        broker.0.fail_over();
    }
    let (client, _) = broker.connect("publisher");
    assert_eq!(broker.say(client, &mqtt::ack(PUBREL, 1)), [Packet::Ack(PUBCOMP, 1, 0)]);
    assert_eq!(broker.0.world.lock().records, 1);
    broker.0.fail_over();
    let (client, _) = broker.connect("publisher");
    broker.say(client, &message.encode());
    assert_eq!(broker.0.world.lock().records, 2, "a released id is free");
}

#[test]
fn qos_2_deliveries_resume_their_handshake_after_failover() {
    let mut broker = Broker::new();
    let client = broker.subscriber("s", "t", 2);
    broker.publish_all(["done", "received", "sent"].map(|payload| Publish::new("t", payload, 2)));
    let sent = Vec::from_iter(messages(&broker.heard(client)).cloned());
    let acks =
        [(PUBREC, 0), (PUBCOMP, 0), (PUBREC, 1)].map(|(kind, at)| mqtt::ack(kind, sent[at].id));
    broker.say(client, &acks.concat());
    broker.0.fail_over();
    broker.publish("t", "new", 1);
    let (_, heard) = broker.connect("s");
    let again = Packet::Publish(Publish { is_dup: true, ..sent[2].clone() });
    assert_eq!(heard[..3], [Packet::Connected(true), Packet::Ack(PUBREL, sent[1].id, 0), again]);
    assert_eq!(payloads(&heard[3..]), ["new"]);
}

#[test]
fn an_ended_session_leaves_no_state_or_messages_for_the_next_session() {
    let mut broker = Broker::new();
    let client = broker.subscriber("s", "t/#", 1);
    broker.say(client, &mqtt::subscribe("$share/g/t/x", 1));
    broker.publish("t/x", "old", 1);
    broker.0.send(client, None);
    broker.0.world.lock().now_ms += 3_600_000;
    broker.0.pass(100);
    assert_eq!(Vec::from_iter(broker.0.world.lock().rows.keys()), ["id"]);
    let client = broker.subscriber("s", "t/#", 1);
    broker.publish("t/x", "new", 1);
    assert_eq!(broker.payloads(client), ["new"]);
    let (_, heard) =
        broker.connect_as(Connect { client_id: "s", is_clean: true, ..Connect::default() });
    assert_eq!(
        (heard, broker.heard(client)),
        (vec![Packet::Connected(false)], vec![Packet::Disconnect(0x8e)])
    );
    assert_eq!(Vec::from_iter(broker.0.world.lock().rows.keys()), ["id"]);
}

#[test]
fn retained_messages_survive_failover_and_precede_live_messages() {
    let mut broker = Broker::new();
    broker.publish_all((0..200).map(|n| retained(&format!("a/{n:03}"), "old")));
    broker.publish_all([retained("a", "top"), retained("ab", "other"), retained("a/000", "")]);
    broker.0.fail_over();
    let (client, _) = broker.connect("s");
    let heard = broker
        .say(client, &[mqtt::subscribe("a/#", 0), Publish::new("a/z", "new", 0).encode()].concat());
    let expected = ["top"].into_iter().chain(["old"; 199]).chain(["new"]);
    assert_eq!(payloads(&heard), Vec::from_iter(expected));
    assert_eq!(messages(&heard).filter(|it| it.is_retained).count(), 200);
}

#[test]
fn a_publish_racing_a_subscribe_arrives_once_as_retained_or_live() {
    let mut broker = Broker::new();
    let (client, _) = broker.connect("s");
    let before = [Publish::new("a", "gone", 0), retained("a", "kept"), retained("b", "0")];
    let after = ["1", "2", "3"].map(|value| retained("b", value));
    let [before, after] = [before, after].map(|messages| messages.map(|it| it.encode()).concat());
    let heard = broker.say(client, &[before, mqtt::subscribe("+", 0), after].concat());
    assert_eq!(payloads(&heard), ["kept", "0", "1", "2", "3"]);
    assert_eq!(
        Vec::from_iter(messages(&heard).map(|it| it.is_retained)),
        [true, true, false, false, false]
    );
}

#[test]
fn a_session_gets_the_messages_of_all_its_filters_in_the_order_of_publishing() {
    let (mut broker, topics) = (Broker::new(), ["birth", "data", "death"]);
    let (client, _) = broker.connect("host");
    broker.say(client, &topics.map(|topic| mqtt::subscribe(topic, 0)).concat());
    let sent =
        Vec::from_iter((0..300).map(|n| Publish::new(topics[n * n / 70 % 3], n.to_string(), 1)));
    broker.0.fail_over();
    broker.publish_all(sent);
    assert_eq!(
        payloads(&broker.connect("host").1),
        Vec::from_iter((0..300).map(|n| n.to_string()))
    );
}

#[test]
fn a_message_published_just_before_unsubscribe_is_still_delivered() {
    let mut broker = Broker::new();
    let client = broker.subscriber("s", "t", 0);
    let publish = |payload| Publish::new("t", payload, 0).encode();
    assert_eq!(
        payloads(
            &broker.say(
                client,
                &[publish("before"), mqtt::unsubscribe("t"), publish("after")].concat()
            )
        ),
        ["before"]
    );
}

#[test]
fn an_mqtt_subscriptions_queue_is_freed_after_unsubscribe_and_the_last_ack() {
    let mut broker = Broker::new();
    let client = broker.subscriber("s", "t", 1);
    broker.publish("t", "open", 1);
    broker.say(client, &mqtt::unsubscribe("t"));
    broker.0.fail_over();
    let (client, heard) = broker.connect("s");
    assert_eq!(payloads(&heard), ["open"]);
    broker.say(client, &mqtt::ack(PUBACK, 1));
    assert!(broker.0.world.lock().queues.is_empty());
}

#[test]
fn bulk_deletion_of_retained_messages_spans_several_batches() {
    let mut broker = Broker::new();
    broker.publish_all((0..900).map(|n| retained(&format!("a/{n}/{}", n % 3), "x")));
    assert_eq!(
        broker.0.operate(Operation::DeleteRetained("a/+/1".into())),
        r#"{"count":300,"problems":[]}"#
    );
    broker.0.fail_over();
    let (client, _) = broker.connect("s");
    assert_eq!(payloads(&broker.say(client, &mqtt::subscribe("#", 0))).len(), 600);
}

#[test]
fn a_will_is_published_on_client_loss_but_not_on_reconnect_after_failover() {
    let mut broker = Broker::new();
    let watcher = broker.subscriber("watcher", "wills", 0);
    let mut connect = |client_id, keep_alive_s, delay_s| {
        let will = Some(("wills", delay_s));
        broker
            .connect_as(Connect {
                client_id,
                keep_alive_s,
                will,
                expiry_s: 600,
                ..Connect::default()
            })
            .0
    };
    let [polite, broken, delayed, _] = [
        connect("polite", 0, 0),
        connect("broken", 0, 0),
        connect("delayed", 0, 5),
        connect("silent", 2, 0),
    ];
    let _ = (connect("returns", 0, 0), connect("stays away", 0, 0));
    broker.say(polite, &mqtt::DISCONNECT);
    [broken, delayed].into_iter().for_each(|client| broker.0.send(client, None));
    for (time_ms, wills) in [(2_900, "broken"), (1_000, "silent"), (1_200, "delayed")] {
        broker.0.pass(time_ms);
        assert_eq!(broker.payloads(watcher), [wills]);
    }
    broker.0.fail_over();
    let ((watcher, _), _) = (broker.connect("watcher"), broker.connect("returns"));
    broker.0.pass(FAILOVER_GRACE_MS - 100);
    assert_eq!(broker.heard(watcher), []);
    broker.0.pass(100);
    assert_eq!(broker.payloads(watcher), ["stays away"]);
}

#[test]
fn session_takeover_first_processes_the_old_connections_pending_packets() {
    let mut broker = Broker::new();
    let watcher = broker.subscriber("watcher", "t", 0);
    let connect = Connect { client_id: "meter", will: Some(("t", 0)), ..Connect::default() };
    let ((former, _), next) = (broker.connect_as(connect), broker.0.connect());
    broker.0.send(next, Some(&connect.encode()));
    broker.say(former, &[&Publish::new("t", "value", 0).encode()[..], &mqtt::DISCONNECT].concat());
    assert_eq!(broker.payloads(watcher), ["value"]);
    assert_eq!(broker.heard(next), [Packet::Connected(false)]);
}

#[test]
fn a_shared_subscription_delivers_round_robin_and_reassigns_unacked_messages() {
    let mut broker = Broker::new();
    let [one, other] = ["one", "other"].map(|name| broker.subscriber(name, "$share/g/t", 1));
    broker.publish_all(["0", "1", "2", "3"].map(|payload| Publish::new("t", payload, 1)));
    let heard = broker.heard(one);
    assert_eq!([payloads(&heard), broker.payloads(other)], [["0", "2"], ["1", "3"]]);
    broker.say(one, &mqtt::ack(PUBACK, messages(&heard).next().unwrap().id));
    broker.0.send(one, None);
    assert_eq!(broker.payloads(other), ["2"]);
    broker.0.fail_over();
    assert_eq!(payloads(&broker.connect("one").1), ["1", "2", "3"]);
}

#[test]
fn topic_aliases_are_scoped_to_one_connection() {
    let mut broker = Broker::new();
    for _ in 0..2 {
        let connect =
            Connect { client_id: "s", expiry_s: 60, aliases_max: 1, ..Connect::default() };
        let (client, _) = broker.connect_as(connect);
        broker.say(client, &mqtt::subscribe("+", 0));
        broker.publish_all(["a", "b", "a"].map(|topic| Publish::new(topic, "", 1)));
        let (heard, alias) = (broker.heard(client), &[0x23, 0, 1][..]);
        let named = Vec::from_iter(messages(&heard).map(|it| (&*it.topic, &it.properties[..])));
        assert_eq!(named, [("a", alias), ("b", &[]), ("", alias)]);
    }
}

#[test]
fn log_corruption_delays_delivery_and_messages_lost_to_retention_are_counted() {
    let mut broker = Broker::new();
    let client = broker.subscriber("s", "t", 0);
    broker.0.world.lock().is_damaged = true;
    broker.publish_all(["0", "1", "2"].map(|payload| Publish::new("t", payload, 1)));
    broker.0.pass(1_000);
    assert_eq!(broker.heard(client), []);
    broker.0.world.lock().is_damaged = false;
    broker.0.world.lock().first_offset = 2;
    broker.0.pass(100);
    assert_eq!((broker.payloads(client), broker.0.report().removed), (vec!["2".to_owned()], 2));
}

#[test]
fn a_refused_message_is_not_acknowledged_as_stored_nor_retained() {
    let mut broker = Broker::new();
    let (client, _) = broker.connect("p");
    broker.0.world.lock().is_full = true;
    assert_eq!(broker.say(client, &retained("t", "x").encode()), [Packet::Ack(PUBACK, 1, 0x97)]);
    assert_eq!(
        broker.say(client, &Publish::new("t", "x", 2).encode()),
        [Packet::Ack(PUBREC, 1, 0x97)]
    );
    assert_eq!(broker.say(client, &Publish::new("t", "x", 0).encode()), [Packet::Disconnect(0x97)]);
    broker.0.world.lock().is_full = false;
    let (client, _) = broker.connect("p");
    broker.say(client, &Publish::new("t", "x", 2).encode());
    assert_eq!(broker.say(client, &mqtt::subscribe("t", 0)), [Packet::Subscribed(0)]);
    assert_eq!(broker.0.world.lock().records, 1, "the refused packet id was not kept");
}

#[test]
fn wildcards_retained_messages_and_session_takeover_cannot_bypass_acls() {
    let mut broker = Broker::new();
    broker.0.world.lock().topics.insert("secret".to_owned(), 1);
    broker.publish_all([retained("secret/a", "kept secret"), retained("open", "kept")]);
    broker.deny("guest", "secret");
    let guest =
        Connect { client_id: "g", user: Some(("guest", "")), expiry_s: 60, ..Connect::default() };
    assert_eq!(
        broker.connect_as(Connect { will: Some(("secret", 0)), ..guest }).1,
        [Packet::Refused(NOT_AUTHORIZED)]
    );
    let (client, _) = broker.connect_as(guest);
    assert_eq!(
        broker.say(client, &mqtt::subscribe("secret/#", 0)),
        [Packet::Subscribed(NOT_AUTHORIZED)]
    );
    assert_eq!(
        broker.say(client, &retained("secret/a", "").encode()),
        [Packet::Ack(PUBACK, 1, NOT_AUTHORIZED)]
    );
    assert_eq!(payloads(&broker.say(client, &mqtt::subscribe("#", 0))), ["kept"]);
    broker.publish_all([Publish::new("secret/b", "new secret", 1), Publish::new("open", "new", 1)]);
    assert_eq!(broker.payloads(client), ["new"]);
    assert_eq!(
        broker.connect_as(Connect { user: Some(("thief", "")), ..guest }).1,
        [Packet::Refused(NOT_AUTHORIZED)]
    );
    broker.deny("guest", "");
    broker.0.pass(500);
    assert_eq!(broker.heard(client), [Packet::Disconnect(NOT_AUTHORIZED)]);
    let (_, heard) = broker.connect_as(Connect { user: Some(("thief", "")), ..guest });
    assert_eq!(heard, [Packet::Refused(NOT_AUTHORIZED)], "a disabled user keeps its sessions");
}

#[test]
fn another_authorized_user_can_resume_an_mqtt_session_only_after_it_disconnects() {
    let mut broker = Broker::new();
    broker.deny("nobody", "");
    let as_user = |name| Connect {
        client_id: "truck",
        user: Some((name, "")),
        expiry_s: 60,
        ..Connect::default()
    };
    let (client, _) = broker.connect_as(as_user("fleet"));
    assert_eq!(broker.connect_as(as_user("fleet2")).1, [Packet::Refused(NOT_AUTHORIZED)]);
    broker.say(client, &mqtt::DISCONNECT);
    assert_eq!(broker.connect_as(as_user("fleet2")).1, [Packet::Connected(true)]);
}

#[test]
fn an_invalid_packet_disconnects_the_client_with_a_reason_code() {
    let mut broker = Broker::new();
    let cases: [(&[u8], u8); 6] = [
        (&[0x30, 0xff, 0xff, 0xff, 0x7f], 0x95),
        (&[0x30, 0xff, 0xff, 0xff, 0xff, 0x01], 0x81),
        (&[0x30, 2, 0, 9], 0x81),
        (&Publish::new("a/#", "", 0).encode(), 0x90),
        (&Publish { properties: vec![0x23, 1, 0], ..Publish::new("a", "", 0) }.encode(), 0x94),
        (&Connect::default().encode(), 0x82),
    ];
    for (bytes, reason) in cases {
        let (client, _) = broker.connect("c");
        assert_eq!(broker.say(client, bytes), [Packet::Disconnect(reason)], "{bytes:?}");
        assert!(!broker.0.is_open(client));
    }
    let (client, _) = broker.connect("c");
    for filter in ["a/#/b", "a+", "$share/g", "$share/+/a"] {
        assert_eq!(
            broker.say(client, &mqtt::subscribe(filter, 0)),
            [Packet::Subscribed(0x8f)],
            "{filter}"
        );
    }
    let mute = broker.0.connect();
    broker.0.pass(11_000);
    assert!(!broker.0.is_open(mute) && broker.0.is_open(client));
    assert_eq!(broker.0.world.lock().records, 0);
}

#[test]
fn a_client_without_an_id_that_returns_after_a_failover_cancels_one_will() {
    let mut broker = Broker::new();
    let device = |topic| Connect { will: Some((topic, 0)), ..Connect::default() };
    for topic in ["pump", "fans", "fans", "door"] {
        broker.connect_as(device(topic));
    }
    broker.0.fail_over();
    let watcher = broker.subscriber("watcher", "+", 0);
    for topic in ["pump", "fans"] {
        broker.connect_as(device(topic));
    }
    broker.0.pass(FAILOVER_GRACE_MS);
    assert_eq!(
        Vec::from_iter(messages(&broker.heard(watcher)).map(|it| &it.topic)),
        ["fans", "door"]
    );
}
