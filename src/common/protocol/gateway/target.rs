//! The resource names used to authorize access to an MQTT or AMQP message or publish destination.

use std::borrow::Cow;
use std::fmt;

use super::{
    AMQP_EXCHANGE, AMQP_ROUTING_KEY, AMQP_TOPIC, FIRST_AMQP_NAME, FIRST_MQTT_TOPIC, MQTT_TOPIC,
    ORIGIN_TOPIC, SHARED_EXCHANGE, first_level,
};
use crate::properties;

/// Prefix of AMQP resource names in ACL rules.
pub const AMQP_PREFIX: &str = "amqp:";

/// An AMQP resource. The first field of each variant is the virtual host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AmqpResource<'a> {
    /// An entire virtual host.
    Host(&'a str),
    Exchange(&'a str, &'a str),
    Queue(&'a str, &'a str),
}

impl fmt::Display for AmqpResource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (host, kind, name) = match *self {
            AmqpResource::Host(host) => (host, "", ""),
            AmqpResource::Exchange(host, name) => (host, "exchange:", name),
            AmqpResource::Queue(host, name) => (host, "queue:", name),
        };
        // Escape colons; otherwise a rule for the virtual host `a` would also cover `a:b`.
        write!(f, "{AMQP_PREFIX}{}:{kind}{name}", host.replace(':', "%3A"))
    }
}

/// The names under which ACL rules can match an MQTT or AMQP message or destination.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target<'a> {
    /// The RocketMQ topic that stores the message.
    pub topic: &'a str,
    /// The RocketMQ topic that would store the message if that topic existed: the first MQTT topic level, the exchange,
    /// or the queue.
    pub name: &'a str,
    /// The message's MQTT topic, or a topic filter.
    pub mqtt_topic: Option<Cow<'a, str>>,
    /// The exchange or queue through which an AMQP client accesses the message.
    pub amqp: Option<AmqpResource<'a>>,
}

impl<'a> Target<'a> {
    /// An MQTT topic or filter whose messages are stored in `topic`.
    pub fn of_mqtt(topic: &'a str, mqtt_topic: &'a str) -> Target<'a> {
        Target {
            topic,
            name: first_level(mqtt_topic),
            mqtt_topic: Some(mqtt_topic.into()),
            amqp: None,
        }
    }

    /// Builds the target of a message sent to `topic`. Properties that refer to a different topic are ignored, because
    /// a consumer that forwards a message keeps its properties.
    pub fn of_message(topic: &'a str, message: &'a [u8]) -> Target<'a> {
        let property = |name| properties::get(message, name);
        let origin = property(ORIGIN_TOPIC).or_else(|| property(FIRST_MQTT_TOPIC));
        if let Some(origin) = origin.filter(|it| topic == MQTT_TOPIC || first_level(it) == topic) {
            return Target::of_mqtt(topic, origin);
        }
        let published = || {
            let [exchange, key] =
                [AMQP_EXCHANGE, AMQP_ROUTING_KEY].map(|it| property(it).unwrap_or_default());
            property(FIRST_AMQP_NAME).unwrap_or_else(|| amqp_name(exchange, key))
        };
        Target {
            topic,
            name: if is_default_topic(topic) { published() } else { topic },
            mqtt_topic: None,
            amqp: None,
        }
    }
}

/// Returns whether `topic` is a fallback topic, shared by many MQTT topics or AMQP exchanges.
pub fn is_default_topic(topic: &str) -> bool {
    topic == MQTT_TOPIC || topic == AMQP_TOPIC
}

/// Returns the [`Target::name`] of a message published to `exchange` with routing key `key`.
pub fn amqp_name<'a>(exchange: &'a str, key: &'a str) -> &'a str {
    match exchange {
        "" => key,
        SHARED_EXCHANGE => key.split('.').next().unwrap_or_default(),
        _ => exchange,
    }
}
