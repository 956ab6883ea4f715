//! Converts application messages between MQTT packets and log records. Records use the same tag and properties as
//! Apache's RocketMQ MQTT bridge.
//!
//! Invariant: a subscriber gets the MQTT 5 properties as published and in order, except for characters that could make
//! it disconnect.

use std::net::SocketAddr;
use std::num::{NonZeroU16, NonZeroU32};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{Bytes, BytesMut};
use prost::Message as _;
use raftmq_gateway::properties::{CLIENT_ID, MQTT_PROPERTIES, QOS, RETAIN, complete, spread};
use raftmq_gateway::{Publication, StoredMessage};
use raftmq_protocol::gateway::{ORIGIN_TOPIC, Target};
use raftmq_protocol::properties::{TAGS, append};
use rmqtt_codec::types::Publish;
use rmqtt_codec::v5::{LastWill, PublishProperties};

use crate::codec;
use crate::rows::{InFlight, Message, Properties};

/// The RocketMQ tag of every message published over MQTT.
const TAG: &str = "MQTT_COMMON";
/// Replaces an illegal character in a topic. A space could turn the name into that of another topic.
const UNKNOWN: &str = "\u{fffd}";

/// Replaces control characters and noncharacters (MQTT 5, 1.5.4). libmosquitto disconnects when it receives one, so its
/// session would never get past the message.
fn sanitize<T: for<'a> From<&'a str>>(text: &str, replacement: &str) -> T {
    let is_illegal = |it: char| {
        it.is_control() || matches!(it, '\u{fdd0}'..='\u{fdef}') || u32::from(it) & 0xfffe == 0xfffe
    };
    if text.contains(is_illegal) {
        T::from(&text.replace(is_illegal, replacement))
    } else {
        T::from(text)
    }
}

impl From<PublishProperties> for Properties {
    fn from(given: PublishProperties) -> Properties {
        let users = given.user_properties.iter().flat_map(|(name, value)| [name, value]);
        Properties {
            users: users.map(ToString::to_string).collect(),
            content_type: given.content_type.map(|text| text.to_string()),
            response_topic: given.response_topic.map(|text| text.to_string()),
            correlation_data: given.correlation_data.map(|data| data.to_vec()),
            expiry_s: given.message_expiry_interval.map_or(0, NonZeroU32::get),
            is_utf8: given.is_utf8_payload,
        }
    }
}

impl Properties {
    fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.users.as_chunks().0.iter().map(|[name, value]| (&**name, &**value))
    }
}

impl Message {
    /// Builds a client's will message.
    pub fn of_will(will: LastWill, client_id: &str) -> Message {
        let properties = PublishProperties {
            correlation_data: will.correlation_data,
            message_expiry_interval: will.message_expiry_interval,
            content_type: will.content_type,
            user_properties: will.user_properties,
            is_utf8_payload: will.is_utf8_payload.unwrap_or(false),
            response_topic: will.response_topic,
            ..PublishProperties::default()
        };
        Message {
            topic: will.topic.to_string(),
            // Copy the payload, so that a long-lived will does not pin the connection's read buffer.
            payload: Bytes::copy_from_slice(&will.message),
            qos: u8::from(will.qos).into(),
            is_retained: will.retain,
            client_id: client_id.to_owned(),
            properties: properties.into(),
            ..Message::default()
        }
    }

    /// Decodes a record, whichever protocol published it.
    pub fn of_record(stored: &StoredMessage) -> Message {
        let own = stored.property(MQTT_PROPERTIES).and_then(|text| STANDARD.decode(text).ok());
        let properties = own.and_then(|bytes| Properties::decode(&bytes[..]).ok());
        let users = || stored.users_properties().flat_map(|(name, value)| [name, value]);
        Message {
            topic: stored.property(ORIGIN_TOPIC).unwrap_or_default().to_owned(),
            payload: stored.payload(),
            // A message from another protocol has no QoS. Use the highest, so that the subscription's QoS applies.
            qos: stored.property(QOS).and_then(|text| text.parse().ok()).unwrap_or(2),
            is_retained: stored.property(RETAIN).is_some(),
            client_id: stored.property(CLIENT_ID).unwrap_or_default().to_owned(),
            properties: properties.unwrap_or_else(|| Properties {
                users: users().map(str::to_owned).collect(),
                ..Properties::default()
            }),
            stored_ms: stored.stored_ms,
            stored_in: stored.topic.clone(),
            user: String::new(),
        }
    }

    /// Builds the record to store in the topic [`Message::stored_in`]; `None` if the properties are too long.
    pub fn record(&self, born_host: SocketAddr) -> Option<Publication> {
        let mut own = BytesMut::with_capacity(256);
        append(&mut own, TAGS, TAG);
        append(&mut own, ORIGIN_TOPIC, &self.topic);
        append(&mut own, QOS, ["0", "1", "2"][self.qos.min(2) as usize]);
        append(&mut own, CLIENT_ID, &self.client_id);
        if self.is_retained {
            append(&mut own, RETAIN, "true");
        }
        append(&mut own, MQTT_PROPERTIES, &STANDARD.encode(self.properties.encode_to_vec()));
        let (properties, body) = complete(own, self.properties.pairs(), self.payload.clone())?;
        let (topic, spread) = (self.stored_in.as_str().into(), spread(&self.topic));
        Some(Publication { topic, spread, queues: Vec::new(), born_host, properties, body })
    }

    /// Returns the message's RocketMQ and MQTT topics, for permission checks.
    pub fn target(&self) -> Target<'_> {
        Target::of_mqtt(&self.stored_in, &self.topic)
    }

    /// Whether the message has expired.
    pub fn has_expired(&self, now_ms: i64) -> bool {
        self.expires_ms().is_some_and(|due_ms| due_ms <= now_ms)
    }

    /// Returns when the message expires, if it has an expiry interval.
    pub fn expires_ms(&self) -> Option<i64> {
        (self.properties.expiry_s > 0)
            .then(|| self.stored_ms + i64::from(self.properties.expiry_s) * 1_000)
    }

    /// Builds the PUBLISH packet for a delivery. Any expiry interval is set to the remaining time, at least one second.
    pub fn packet(&self, flight: &InFlight, dup: bool, now_ms: i64) -> Publish {
        let own = &self.properties;
        let waited_s = u32::try_from((now_ms - self.stored_ms).max(0) / 1_000).unwrap_or(u32::MAX);
        let left_s = own.expiry_s.saturating_sub(waited_s).max(own.expiry_s.min(1));
        let properties = PublishProperties {
            topic_alias: None,
            correlation_data: own.correlation_data.clone().map(Bytes::from),
            message_expiry_interval: NonZeroU32::new(left_s),
            content_type: own.content_type.as_deref().map(|text| sanitize(text, " ")),
            user_properties: own
                .pairs()
                .map(|(name, value)| (sanitize(name, " "), sanitize(value, " ")))
                .collect(),
            is_utf8_payload: own.is_utf8,
            response_topic: own
                .response_topic
                .as_deref()
                .filter(|it| !it.contains(['+', '#']))
                .map(|it| sanitize(it, UNKNOWN)),
            subscription_ids: Vec::from_iter(NonZeroU32::new(flight.identifier)),
        };
        Publish {
            dup,
            retain: flight.keeps_retain && self.is_retained,
            qos: codec::qos(flight.qos),
            topic: sanitize(&self.topic, UNKNOWN),
            packet_id: flight.id(),
            payload: self.payload.clone(),
            properties: Some(properties),
        }
    }
}

impl InFlight {
    /// Returns the packet id; `None` for QoS 0.
    pub fn id(&self) -> Option<NonZeroU16> {
        NonZeroU16::new(u16::try_from(self.packet_id).ok()?)
    }
}
