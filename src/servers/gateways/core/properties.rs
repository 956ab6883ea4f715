//! Stores user properties and bodies in records in a common form, so that each protocol can read the others' messages.
//!
//! Invariant: a gateway client cannot set a system property that a broker or RocketMQ client acts on.

use bytes::{Bytes, BytesMut};
use raftmq_protocol::gateway::{self, COPIES_TOPIC, PROPERTIES_BYTES_MAX, Target};
use raftmq_protocol::properties::{self, CONSUMED_FROM, INNER_MULTI_DISPATCH, KEYS, RETRY_TOPIC};
use raftmq_protocol::{exactly_once, reserved};

use super::host::StoredMessage;

/// Property with the quality of service of the publish. The name matches Apache's RocketMQ MQTT bridge.
pub const QOS: &str = "qosLevel";
/// Property with the publisher's client id, named as in Apache's MQTT bridge.
pub const CLIENT_ID: &str = "clientId";
/// Property that is set if the message was published with the retain flag.
pub const RETAIN: &str = "mqttRetain";
/// Property with the message's MQTT 5 properties, in base64.
pub const MQTT_PROPERTIES: &str = "mqttProperties";
/// Property that marks an empty body, as in Apache's MQTT bridge. The record then has a one-byte placeholder, because
/// Java consumers need a body.
const IS_EMPTY: &str = "IS_EMPTY_MSG";
/// Property space reserved for the unique key and the region, which the broker adds.
const ADDED_BYTES: usize = 128;

const OWN: [&str; 14] = [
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
    gateway::FIRST_AMQP_KIND,
    INNER_MULTI_DISPATCH,
    CONSUMED_FROM,
];

fn is_user_property(name: &str) -> bool {
    let is_taken = reserved::is_reserved(name)
        || reserved::is_internal(name)
        || name.starts_with(exactly_once::PREFIX)
        || OWN.contains(&name);
    !is_taken || name == KEYS
}

/// Returns a record's final properties and body. User properties are appended for other protocols to read, as far as
/// they fit. Returns `None` if the gateway's own properties are too long.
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
    for (name, value) in users.filter(|(name, _)| is_user_property(name)) {
        if own.len() + name.len() + value.len() + 2 <= bytes_max {
            properties::append(&mut own, name, value);
        }
    }
    (own.len() <= bytes_max).then(|| (own.freeze(), body))
}

/// Returns a partitioning hash, which keeps messages with the same routing key or MQTT topic in one queue.
pub fn spread(name: &str) -> u32 {
    crc32fast::hash(name.as_bytes())
}

impl StoredMessage {
    /// The value of a property.
    pub fn property(&self, name: &str) -> Option<&str> {
        properties::get(&self.properties, name)
    }

    /// Returns the target (topic and exchange or MQTT topic) that the message was originally published to.
    pub fn target(&self) -> Target<'_> {
        let first = self.property(RETRY_TOPIC).filter(|_| self.topic == COPIES_TOPIC);
        Target::of_message(first.unwrap_or(&self.topic), &self.properties)
    }

    /// Returns the user properties set by the publisher.
    pub fn users_properties(&self) -> impl Iterator<Item = (&str, &str)> {
        let text = |(name, value)| Some((str::from_utf8(name).ok()?, str::from_utf8(value).ok()?));
        properties::iter(&self.properties)
            .filter_map(text)
            .filter(|(name, _)| is_user_property(name))
    }

    /// Returns the approximate size of the message on delivery.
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
    fn reserved_broker_properties_set_by_a_client_are_dropped() {
        let names = ["DELAY", "RETRY_TOPIC", "CONSUMED_FROM", "RAFTMQ_DEDUP_KEY", "amqpHeader"];
        let users = names.into_iter().chain(["colour", "a\u{2}DELAY", "KEYS"]).map(|it| (it, "1"));
        let (properties, body) = complete(BytesMut::new(), users, Bytes::new()).unwrap();
        assert_eq!(properties, "IS_EMPTY_MSG\u{1}true\u{2}colour\u{1}1\u{2}KEYS\u{1}1\u{2}");
        let stored = StoredMessage {
            offset: 0,
            position: 0,
            topic: String::new(),
            stored_ms: 0,
            properties,
            body,
        };
        assert_eq!(Vec::from_iter(stored.users_properties()), [("colour", "1"), ("KEYS", "1")]);
        assert!(stored.payload().is_empty());
    }
}
