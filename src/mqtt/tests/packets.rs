//! Packets and texts that are unusual, and that real clients send.

use super::*;

#[test]
fn no_text_with_a_control_character_reaches_a_subscriber() {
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
