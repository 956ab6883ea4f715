//! What the gateways for MQTT and AMQP have in common with the replicated state.
//!
//! A gateway keeps its state as *rows*: keys with values. Its messages are records of ordinary topics, and enter light
//! queues of its own. The state machine understands two kinds of rows:
//!
//! | key | says |
//! |---|---|
//! | `q/ID` | the light queue with this number is in use; see [`held_offset`] for the value |
//! | `r/ID/PATTERN` | it gets the messages whose [`ORIGIN_TOPIC`] matches the pattern |
//!
//! Invariant: a gateway never uses a number twice, and no client can name a gateway's queue, because the names of
//! clients' light queues have no slash.

pub mod operation;
pub mod report;
mod routes;
mod target;

pub use self::routes::Routes;
pub use self::target::{AMQP_PREFIX, AmqpResource, Target, amqp_name, is_default_topic};

/// The topic for messages of MQTT whose first level names no topic.
pub const MQTT_TOPIC: &str = "MQTT_DEFAULT";
/// The topic for messages of AMQP whose exchange names no topic.
pub const AMQP_TOPIC: &str = "AMQP_DEFAULT";
/// The topic for AMQP's second copies of a message. Rights to a dead letter follow the topic that it came from.
pub const COPIES_TOPIC: &str = "%DLQ%AMQP_DEFAULT";
/// The exchange that AMQP shares with the other protocols.
pub const SHARED_EXCHANGE: &str = "amq.topic";

/// The property with a message's MQTT topic. The name is that of Apache's bridge.
pub const ORIGIN_TOPIC: &str = "originMqttTopic";
/// The property with the exchange to which a message was published.
pub const AMQP_EXCHANGE: &str = "amqpExchange";
/// The property with its routing key.
pub const AMQP_ROUTING_KEY: &str = "amqpRoutingKey";
/// The property with the properties of its content header, in base64.
pub const AMQP_HEADER: &str = "amqpHeader";
/// The property in which a copy has the MQTT topic of its original, so that rights follow the message.
pub const FIRST_MQTT_TOPIC: &str = "firstMqttTopic";
/// The same for the [`Target::name`] of an original without an MQTT topic.
pub const FIRST_AMQP_NAME: &str = "firstAmqpName";

/// The field of a registration with which a leader says that its group serves MQTT or AMQP.
pub const SERVES_GATEWAYS: &str = "servesGateways";
/// The field of the answer that names another group of the cluster that does.
pub const GATEWAY_GROUP: &str = "gatewayGroup";

/// The longest MQTT topic or filter.
pub const TOPIC_BYTES_MAX: usize = 2_048;
/// The most queues of one gateway that one record enters. Their names and offsets are among its properties.
pub const QUEUES_MAX: usize = 192;
/// The most bytes of properties beside those names and offsets.
pub const PROPERTIES_BYTES_MAX: usize = 16_000;
/// The most bytes that one queue adds to the properties of a record.
pub const QUEUE_BYTES_MAX: usize = 42;
const _: () = assert!(
    PROPERTIES_BYTES_MAX + 2 * QUEUES_MAX * QUEUE_BYTES_MAX + 512
        < super::properties::PROPERTIES_BYTES_MAX
);

/// What the keys of the rows of queues begin with.
pub const QUEUE_ROWS: &str = "q/";
/// What the keys of the rows of routes begin with.
pub const ROUTE_ROWS: &str = "r/";

/// A protocol whose state is in the log. The numbers are stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gateway {
    /// MQTT 3.1.1 and 5.
    Mqtt = 0,
    /// AMQP 0-9-1.
    Amqp = 1,
}

impl Gateway {
    /// All, by their numbers.
    pub const ALL: [Gateway; 2] = [Gateway::Mqtt, Gateway::Amqp];

    /// Its name in keys, labels and the names of its queues.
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

    /// The topic for its messages that name none.
    pub fn default_topic(self) -> &'static str {
        match self {
            Gateway::Mqtt => MQTT_TOPIC,
            Gateway::Amqp => AMQP_TOPIC,
        }
    }

    /// The name of one of its light queues.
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

/// The key of a queue's row.
pub fn queue_key(id: u64) -> String {
    format!("{QUEUE_ROWS}{id}")
}

/// The offset from which a queue keeps its messages from retention: the first eight bytes of its row, if it has any.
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

/// The routing key for an MQTT topic, or the topic for a routing key: dots and slashes change places.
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
    fn no_client_can_name_a_gateways_queue() {
        let name = Gateway::Amqp.queue(7);
        assert_eq!(queue_of(&name), Some((Gateway::Amqp, 7)));
        assert!(!light_queue::is_light(&name) && crate::names::validate_topic(&name).is_err());
        for other in ["%LMQ%a", "amqp", "amqp/x", "mqt\u{e4}/1", ""] {
            assert!(!is_queue(other), "{other}");
        }
    }

    #[test]
    fn a_pattern_is_read_from_its_key_whatever_it_holds() {
        assert_eq!(route_of(&route_key(3, "a//+/#")), Some((3, "a//+/#")));
        assert_eq!(route_of(&queue_key(3)), None);
        assert_eq!(translated("a/b.c"), "a.b/c");
    }
}
