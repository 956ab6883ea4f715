//! Tests unusual packets and strings that real clients send.

use super::*;

#[test]
fn control_characters_in_topics_and_properties_are_replaced_on_delivery() {
    let mut broker = Broker::new();
    let client = broker.subscriber("s", "#", 0);
    let properties = b"\x26\0\x02n\0\0\x03a\nb".to_vec();
    broker.publish_all([Publish { properties, ..Publish::new("a\u{85}\u{ffff}", "m", 1) }]);
    let [Packet::Publish(got)] = &broker.heard(client)[..] else { panic!("one message comes") };
    assert_eq!(
        (&*got.topic, &got.properties[..]),
        ("a\u{fffd}\u{fffd}", &b"\x26\0\x02n \0\x03a b"[..])
    );
}

#[test]
fn mqtt_5_accepts_zero_message_expiry_and_an_empty_client_id_without_clean_start() {
    let mut broker = Broker::new();
    let watcher = broker.subscriber("s", "t", 0);
    let client = broker.0.connect();
    let connect = b"\x10\x19\0\x04MQTT\x05\x04\0\0\0\0\0\x05\x02\0\0\0\0\0\x01t\0\x01w";
    assert_eq!(broker.say(client, connect), [Packet::Connected(false)]);
    let properties = b"\x26\0\x01n\0\x01v\x02\0\0\0\0".to_vec();
    broker.say(client, &Publish { properties, ..Publish::new("t", "m", 1) }.encode());
    broker.0.send(client, None);
    assert_eq!(broker.payloads(watcher), ["m", "w"]);
}

#[test]
fn pubrel_with_the_dup_flag_is_accepted_only_in_mqtt_3_1() {
    let mut broker = Broker::new();
    for (connect, is_legal) in [
        (&b"\x10\x0f\0\x06MQIsdp\x03\x02\0\0\0\x01a"[..], true),
        (b"\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01b", false),
    ] {
        let client = broker.0.connect();
        broker.0.send(client, Some(&[connect, b"\x6a\x02\0\x01"].concat()));
        assert_eq!(broker.0.is_open(client), is_legal);
    }
}

#[test]
fn an_mqtt_bridge_receives_the_retain_flag_as_published_and_no_echo_of_its_messages() {
    let mut broker = Broker::new();
    let bridge = broker.0.connect();
    let connect = b"\x10\x0d\0\x04MQTT\x84\x02\0\0\0\x01b";
    broker.0.send(
        bridge,
        Some(&[&connect[..], b"\x82\x06\0\x01\0\x01#\0", b"\x30\x04\0\x01ax"].concat()),
    );
    broker.publish_all([retained("b", "y")]);
    assert_eq!(broker.0.received(bridge)[..], *b"\x20\x02\0\0\x90\x03\0\x01\0\x31\x04\0\x01by");
}

#[test]
fn unsupported_delayed_and_sys_topics_are_rejected() {
    let mut broker = Broker::new();
    let (client, _) = broker.connect("c");
    for (name, published, subscribed) in [
        ("$delayed/5/t", 0x83, 0x8f),
        ("$SYS/broker/uptime", 0x83, 0x8f),
        ("$SYS/broker/connection/edge/state", 0, 0),
        ("$own", 0, 0),
    ] {
        let heard = broker
            .say(client, &[Publish::new(name, "", 1).encode(), mqtt::subscribe(name, 0)].concat());
        assert_eq!(
            heard,
            [Packet::Ack(PUBACK, 1, published), Packet::Subscribed(subscribed)],
            "{name}"
        );
    }
}

#[test]
fn a_persistent_mqtt_3_session_expires_after_the_configured_time() {
    let mut broker = Broker(Harness::new(|rows, host| {
        load(rows, host, Settings { session_expiry_s: 5, ..Settings::default() })
    }));
    for (away_ms, is_present) in [(0, 0), (4_900, 1), (5_000, 0)] {
        broker.0.fail_over();
        broker.0.pass(away_ms);
        let client = broker.0.connect();
        broker.0.send(client, Some(b"\x10\x0d\0\x04MQTT\x04\0\0\0\0\x01a\xe0\0"));
        assert_eq!(broker.0.received(client)[..], [0x20, 2, is_present, 0]);
    }
}

#[test]
fn a_nul_in_an_mqtt_string_or_a_username_without_its_flag_closes_the_connection() {
    let mut broker = Broker::new();
    for (packets, is_legal) in [
        (&b"\x10\x10\0\x04MQTT\x04\x82\0\0\0\x01a\0\x01u"[..], true),
        (b"\x10\x10\0\x04MQTT\x04\x02\0\0\0\x01b\0\x01u", false),
        (b"\x10\x10\0\x04MQTT\x04\x82\0\0\0\x01c\0\x01\0", false),
        (b"\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01\0", false),
        (b"\x10\x0d\0\x04MQTT\x04\x02\0\0\0\x01d\x82\x06\0\x01\0\x01\0\0", false),
    ] {
        let client = broker.0.connect();
        broker.0.send(client, Some(packets));
        assert_eq!(broker.0.is_open(client), is_legal, "{packets:?}");
    }
}

#[test]
fn an_ack_of_the_wrong_type_disconnects_and_the_message_is_redelivered() {
    for (qos, kind) in [(1, PUBREC), (1, PUBCOMP), (2, PUBACK), (2, PUBCOMP)] {
        let mut broker = Broker::new();
        let client = broker.subscriber("c", "t", qos);
        broker.publish("t", "kept", qos);
        let id = messages(&broker.heard(client)).next().unwrap().id;
        broker.say(client, &mqtt::ack(kind, id));
        assert!(!broker.0.is_open(client));
        assert_eq!(payloads(&broker.connect("c").1), ["kept"]);
    }
}
