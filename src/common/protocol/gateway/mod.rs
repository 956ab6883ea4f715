//! Definitions shared by the MQTT and AMQP gateways and the replicated state machine.
//!
//! A gateway stores its state as key-value *rows*. Its messages are records in ordinary topics, and are also indexed in
//! the gateway's own light queues. The state machine interprets two kinds of rows:
//!
//! | key | says |
//! |---|---|
//! | `q/ID` | the light queue with this number is in use; see [`held_offset`] for the value |
//! | `r/ID/PATTERN` | it gets the messages whose [`ORIGIN_TOPIC`] matches the pattern |
//!
//! Invariant: a gateway never reuses a queue id. No client can address a gateway's queue, because the names of clients'
//! light queues cannot contain a slash.

pub mod operation;
pub mod report;
mod routes;
mod target;

pub use self::routes::{FanOut, Routes};
pub use self::target::{AMQP_PREFIX, AmqpResource, Target, amqp_name, is_default_topic};

/// Fallback topic for MQTT messages whose first topic level is not a RocketMQ topic.
pub const MQTT_TOPIC: &str = "MQTT_DEFAULT";
/// Fallback topic for AMQP messages whose exchange is not a RocketMQ topic.
pub const AMQP_TOPIC: &str = "AMQP_DEFAULT";
/// The topic for additional copies of an AMQP message, such as dead letters. Access to a dead letter is authorized
/// against its original topic.
pub const COPIES_TOPIC: &str = "%DLQ%AMQP_DEFAULT";
/// The exchange that AMQP shares with the other protocols.
pub const SHARED_EXCHANGE: &str = "amq.topic";

/// The property with a message's MQTT topic. The name is that of Apache's bridge.
pub const ORIGIN_TOPIC: &str = "originMqttTopic";
/// The property with the exchange to which a message was published.
pub const AMQP_EXCHANGE: &str = "amqpExchange";
/// The property that holds a message's AMQP routing key.
pub const AMQP_ROUTING_KEY: &str = "amqpRoutingKey";
/// The property that holds a message's AMQP content header properties, in base64.
pub const AMQP_HEADER: &str = "amqpHeader";
/// Property of a copied message: the original's MQTT topic, so that the same permissions apply to the copy.
pub const FIRST_MQTT_TOPIC: &str = "firstMqttTopic";
/// Property of a copied message whose original has no MQTT topic: the original's [`Target::name`], for authorization.
pub const FIRST_AMQP_NAME: &str = "firstAmqpName";
/// Property of a dead letter: whether [`FIRST_AMQP_NAME`] names a `queue`, an `exchange`, or a key of `amq.topic`.
pub const FIRST_AMQP_KIND: &str = "firstAmqpKind";

/// Registration field with which a leader reports that its group serves MQTT or AMQP.
pub const SERVES_GATEWAYS: &str = "servesGateways";
/// Field of the registration response: another group in the cluster that serves MQTT or AMQP.
pub const GATEWAY_GROUP: &str = "gatewayGroup";

/// The longest MQTT topic or filter.
pub const TOPIC_BYTES_MAX: usize = 2_048;
/// Maximum number of one gateway's queues that a record is dispatched to. Bounded because their names and offsets are
/// stored in the record's properties.
pub const QUEUES_MAX: usize = 192;
/// How many more queues a record may name, for users who have few of the first [`QUEUES_MAX`].
pub const RESERVED_QUEUES: usize = 16;
/// Maximum size of a record's properties, excluding the gateway queue names and offsets.
pub const PROPERTIES_BYTES_MAX: usize = 16_000;
/// The most bytes that one queue adds to the properties of a record, with an id of 13 digits.
pub const QUEUE_BYTES_MAX: usize = 39;
const _: () = assert!(
    PROPERTIES_BYTES_MAX + 2 * (QUEUES_MAX + RESERVED_QUEUES) * QUEUE_BYTES_MAX + 512
        < super::properties::PROPERTIES_BYTES_MAX
);

/// Key prefix of queue rows.
pub const QUEUE_ROWS: &str = "q/";
/// Key prefix of route rows.
pub const ROUTE_ROWS: &str = "r/";
/// The prefix of AMQP's rows with the account of a deleted user, without its secret. The state machine writes one at
/// each deletion, and the gateway removes those that no route needs.
pub const FORMER_USER_ROWS: &str = "former/";

/// A gateway protocol whose state is replicated in the log. The discriminants are persisted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gateway {
    /// MQTT 3.1.1 and 5.
    Mqtt = 0,
    /// AMQP 0-9-1.
    Amqp = 1,
}

impl Gateway {
    /// All gateways, ordered by discriminant.
    pub const ALL: [Gateway; 2] = [Gateway::Mqtt, Gateway::Amqp];

    /// Returns the gateway's name, as used in keys, labels and queue names.
    pub fn name(self) -> &'static str {
        match self {
            Gateway::Mqtt => "mqtt",
            Gateway::Amqp => "amqp",
        }
    }

    /// The gateway of that name.
    pub fn named(name: &str) -> Option<Gateway> {
        Gateway::ALL.into_iter().find(|gateway| gateway.name() == name)
    }

    /// Returns the fallback topic for this gateway's messages that map to no RocketMQ topic.
    pub fn default_topic(self) -> &'static str {
        match self {
            Gateway::Mqtt => MQTT_TOPIC,
            Gateway::Amqp => AMQP_TOPIC,
        }
    }

    /// Returns the name of this gateway's light queue `id`.
    pub fn queue(self, id: u64) -> String {
        format!("{}/{id}", self.name())
    }
}

/// The gateway and the number of a light queue, if the queue is a gateway's.
pub fn queue_of(name: &str) -> Option<(Gateway, u64)> {
    let (gateway, id) = (Gateway::named(name.get(..4)?)?, name[4..].strip_prefix('/')?);
    Some((gateway, id.parse().ok()?))
}

/// Whether a light queue is a gateway's.
pub fn is_queue(name: &str) -> bool {
    queue_of(name).is_some()
}

/// Returns what a row counts towards `gatewayStateBytesMax`: about its memory on each member.
pub fn row_bytes(key: &str, value_bytes: usize) -> usize {
    /// The memory of a row beside its key and value.
    const ROW_OVERHEAD_BYTES: usize = 256;
    /// The memory of the light queue that a queue row keeps alive.
    const LIGHT_QUEUE_BYTES: usize = 300;
    key.len()
        + value_bytes
        + ROW_OVERHEAD_BYTES
        + if key.starts_with(QUEUE_ROWS) { LIGHT_QUEUE_BYTES } else { 0 }
}

/// The key of a queue's row.
pub fn queue_key(id: u64) -> String {
    format!("{QUEUE_ROWS}{id}")
}

/// Returns the offset from which a queue's messages are protected from retention: the first eight bytes of its row, if
/// present.
pub fn held_offset(row: &[u8]) -> Option<i64> {
    row.first_chunk().copied().map(i64::from_be_bytes)
}

/// The key of a route's row.
pub fn route_key(id: u64, pattern: &str) -> String {
    format!("{ROUTE_ROWS}{id}/{pattern}")
}

/// The queue and the pattern, if this is the key of a route.
pub fn route_of(key: &str) -> Option<(u64, &str)> {
    let (id, pattern) = key.strip_prefix(ROUTE_ROWS)?.split_once('/')?;
    Some((id.parse().ok()?, pattern))
}

/// Whether a message can be published to this MQTT topic.
pub fn is_topic_name(topic: &str) -> bool {
    (1..=TOPIC_BYTES_MAX).contains(&topic.len())
        && !topic.bytes().any(|byte| matches!(byte, b'+' | b'#') || byte.is_ascii_control())
}

/// The first level of an MQTT topic or filter.
pub fn first_level(topic: &str) -> &str {
    topic.split('/').next().unwrap_or_default()
}

/// Converts between an MQTT topic and an AMQP routing key by swapping dots and slashes.
pub fn translated(name: &str) -> String {
    let swap = |character| match character {
        '.' => '/',
        '/' => '.',
        other => other,
    };
    name.chars().map(swap).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::light_queue;

    #[test]
    fn internal_amqp_queue_names_are_invalid_as_client_topic_names() {
        let name = Gateway::Amqp.queue(7);
        assert_eq!(queue_of(&name), Some((Gateway::Amqp, 7)));
        assert!(!light_queue::is_light(&name) && crate::names::validate_topic(&name).is_err());
        for other in ["%LMQ%a", "amqp", "amqp/x", "mqt\u{e4}/1", ""] {
            assert!(!is_queue(other), "{other}");
        }
    }

    #[test]
    fn a_stored_binding_key_round_trips_a_pattern_with_slashes_and_wildcards() {
        assert_eq!(route_of(&route_key(3, "a//+/#")), Some((3, "a//+/#")));
        assert_eq!(route_of(&queue_key(3)), None);
        assert_eq!(translated("a/b.c"), "a.b/c");
    }
}
