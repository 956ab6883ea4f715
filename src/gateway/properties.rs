//! Users' properties and bodies in the records of messages, so that every protocol reads those of the others.
//!
//! Invariant: no property that a client of a gateway names is one on which a broker or a RocketMQ client acts.

use bytes::{Bytes, BytesMut};
use raftmq_protocol::gateway::{self, COPIES_TOPIC, PROPERTIES_BYTES_MAX, Target};
use raftmq_protocol::properties::{self, CONSUMED_FROM, INNER_MULTI_DISPATCH, KEYS, RETRY_TOPIC};
use raftmq_protocol::{exactly_once, reserved};

use super::host::Stored;

/// The quality of service with which a message was published. The name is that of Apache's bridge.
pub const QOS: &str = "qosLevel";
/// The client id of its publisher, as in that bridge.
pub const CLIENT_ID: &str = "clientId";
/// Set if it was published to be retained.
pub const RETAIN: &str = "mqttRetain";
/// Its properties of MQTT 5, in base64.
pub const MQTT_PROPERTIES: &str = "mqttProperties";
/// Set if its body is empty, as in that bridge. The record then has one byte, because Java consumers need a body.
const IS_EMPTY: &str = "IS_EMPTY_MSG";
/// Left free for the unique key and the region, which the broker adds.
const ADDED_BYTES: usize = 128;

const OWN: [&str; 13] = [
    QOS,
    CLIENT_ID,
    RETAIN,
    MQTT_PROPERTIES,
    IS_EMPTY,
    gateway::ORIGIN_TOPIC,
    gateway::AMQP_EXCHANGE,
    gateway::AMQP_ROUTING_KEY,
    gateway::AMQP_HEADER,
    gateway::FIRST_MQTT_TOPIC,
    gateway::FIRST_AMQP_NAME,
    INNER_MULTI_DISPATCH,
    CONSUMED_FROM,
];

fn is_users(name: &str) -> bool {
    let is_taken = reserved::is_reserved(name)
        || reserved::is_internal(name)
        || name.starts_with(exactly_once::PREFIX)
        || OWN.contains(&name);
    !is_taken || name == KEYS
}

/// Completes the properties of a record, and returns them with its body. Users' properties are there for other
/// protocols, and are added as far as they have room. None if the gateway's own are too long.
pub fn complete<'a>(
    mut own: BytesMut,
    users: impl Iterator<Item = (&'a str, &'a str)>,
    mut body: Bytes,
) -> Option<(Bytes, Bytes)> {
    if body.is_empty() {
        properties::append(&mut own, IS_EMPTY, "true");
        body = Bytes::from_static(&[0]);
    }
    let bytes_max = PROPERTIES_BYTES_MAX - ADDED_BYTES;
    for (name, value) in users.filter(|(name, _)| is_users(name)) {
        if own.len() + name.len() + value.len() + 2 <= bytes_max {
            properties::append(&mut own, name, value);
        }
    }
    (own.len() <= bytes_max).then(|| (own.freeze(), body))
}

/// A number that keeps messages with the same name in one queue of their topic.
pub fn spread(name: &str) -> u32 {
    crc32fast::hash(name.as_bytes())
}

impl Stored {
    /// The value of a property.
    pub fn property(&self, name: &str) -> Option<&str> {
        properties::get(&self.properties, name)
    }

    /// The names under which it was first published.
    pub fn target(&self) -> Target<'_> {
        let first = self.property(RETRY_TOPIC).filter(|_| self.topic == COPIES_TOPIC);
        Target::of_message(first.unwrap_or(&self.topic), &self.properties)
    }

    /// The properties that its sender has given it.
    pub fn users_properties(&self) -> impl Iterator<Item = (&str, &str)> {
        let text = |(name, value)| Some((str::from_utf8(name).ok()?, str::from_utf8(value).ok()?));
        properties::iter(&self.properties).filter_map(text).filter(|(name, _)| is_users(name))
    }

    /// About how many bytes its delivery takes.
    pub fn bytes(&self) -> usize {
        self.properties.len() + self.body.len()
    }

    /// The body as it was sent.
    pub fn payload(&self) -> Bytes {
        let is_empty = self.body.len() == 1 && self.property(IS_EMPTY) == Some("true");
        if is_empty { Bytes::new() } else { self.body.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_cannot_set_what_a_broker_acts_on() {
        let names = ["DELAY", "RETRY_TOPIC", "CONSUMED_FROM", "RAFTMQ_DEDUP_KEY", "amqpHeader"];
        let users = names.into_iter().chain(["colour", "a\u{2}DELAY", "KEYS"]).map(|it| (it, "1"));
        let (properties, body) = complete(BytesMut::new(), users, Bytes::new()).unwrap();
        assert_eq!(properties, "IS_EMPTY_MSG\u{1}true\u{2}colour\u{1}1\u{2}KEYS\u{1}1\u{2}");
        let stored =
            Stored { offset: 0, position: 0, topic: String::new(), stored_ms: 0, properties, body };
        assert_eq!(Vec::from_iter(stored.users_properties()), [("colour", "1"), ("KEYS", "1")]);
        assert!(stored.payload().is_empty());
    }
}
