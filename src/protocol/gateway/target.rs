//! The names by which rights know a message of MQTT or AMQP, or the place to which it is published.

use std::borrow::Cow;
use std::fmt;

use super::{
    AMQP_EXCHANGE, AMQP_ROUTING_KEY, AMQP_TOPIC, FIRST_AMQP_NAME, FIRST_MQTT_TOPIC, MQTT_TOPIC,
    ORIGIN_TOPIC, SHARED_EXCHANGE, first_level,
};
use crate::properties;

/// What the names of AMQP's resources begin with in rules.
pub const AMQP_PREFIX: &str = "amqp:";

/// A resource of AMQP. The first text is the virtual host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AmqpResource<'a> {
    /// All of a virtual host.
    Host(&'a str),
    /// An exchange.
    Exchange(&'a str, &'a str),
    /// A queue.
    Queue(&'a str, &'a str),
}

impl fmt::Display for AmqpResource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (host, kind, name) = match *self {
            AmqpResource::Host(host) => (host, "", ""),
            AmqpResource::Exchange(host, name) => (host, "exchange:", name),
            AmqpResource::Queue(host, name) => (host, "queue:", name),
        };
        // Otherwise a rule for the host `a` would cover the host `a:b`.
        write!(f, "{AMQP_PREFIX}{}:{kind}{name}", host.replace(':', "%3A"))
    }
}

/// See the module.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target<'a> {
    /// The RocketMQ topic that stores the message.
    pub topic: &'a str,
    /// The topic that would store it if that existed: the first level, the exchange, or the queue.
    pub name: &'a str,
    /// Its MQTT topic, or a filter.
    pub mqtt_topic: Option<Cow<'a, str>>,
    /// The exchange or the queue through which a client of AMQP reaches it.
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

    /// A message that was sent to `topic`. Names that lead to another topic do not count: a consumer that forwards a
    /// message keeps its properties.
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

/// Whether a topic stores the messages of many names.
pub fn is_default_topic(topic: &str) -> bool {
    topic == MQTT_TOPIC || topic == AMQP_TOPIC
}

/// The [`Target::name`] of what is published to an exchange with a key.
pub fn amqp_name<'a>(exchange: &'a str, key: &'a str) -> &'a str {
    match exchange {
        "" => key,
        SHARED_EXCHANGE => key.split('.').next().unwrap_or_default(),
        _ => exchange,
    }
}
