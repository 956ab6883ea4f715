//! Handles the messages that clients publish.
//!
//! Invariant: a message is acked only by the step (atomic write batch) that stores it. MQTT 3.1.1 has no negative ack,
//! so a rejected publish closes the connection.

use std::num::NonZeroU16;

use bytes::Bytes;
use prost::Message as _;
use raftmq_gateway::{ConnectionId, Context, Host, Refusal, User};
use raftmq_protocol::gateway::{self, MQTT_TOPIC, Target};
use rmqtt_codec::types::Publish;
use rmqtt_codec::v5::{
    DisconnectReasonCode as Reason, Packet, PublishAck, PublishAck2, PublishAck2Reason,
    PublishAckReason, QoS,
};

use crate::Mqtt;
use crate::codec::{ConnectionError, Version};
use crate::connect::ALIASES_MAX;
use crate::rows::{self, Message};

/// Maximum number of messages with QoS 2 from an MQTT 5 client that may await their PUBREL.
pub const RECEIVE_MAX: u16 = 1_024;

/// Top-level topic names with a special meaning in other brokers. They are rejected, because as ordinary topics they
/// would fail silently.
const UNSUPPORTED_PREFIXES: [&str; 9] = [
    "$SYS",
    "$CONTROL",
    "$share",
    "$queue",
    "$delayed",
    "$exclusive",
    "$local",
    "$oshare",
    "$events",
];
/// The topic prefix under which bridges publish their connection state.
const BRIDGE_STATES: &str = "$SYS/broker/connection/";

/// Whether a topic or filter is supported, that is, has no special prefix that raftmq does not implement.
pub fn is_supported(name: &str) -> bool {
    !UNSUPPORTED_PREFIXES.contains(&gateway::first_level(name)) || name.starts_with(BRIDGE_STATES)
}

/// Pairs an MQTT topic or filter with the RocketMQ topic that stores its messages.
pub fn target_of<'a>(host: &dyn Host, topic: &'a str) -> Target<'a> {
    let stored_in =
        Some(gateway::first_level(topic)).filter(|first| host.topic_position(first).is_some());
    Target::of_mqtt(stored_in.unwrap_or(MQTT_TOPIC), topic)
}

impl Mqtt {
    pub(crate) fn handle_publish(
        &mut self,
        context: &mut Context,
        (id, session_id): (ConnectionId, u64),
        publish: Publish,
    ) -> Result<(), ConnectionError> {
        let topic = self.topic_of(id, &publish)?;
        let (connection, session) = (&self.connections[&id], &self.sessions[&session_id]);
        let is_five = connection.version == Some(Version::Five);
        let once = publish.packet_id.filter(|_| publish.qos == QoS::ExactlyOnce);
        let once = once.map(|packet_id| u32::from(packet_id.get()));
        let is_repeated = once.is_some_and(|packet_id| session.received.contains(&packet_id));
        if is_five && once.is_some() && !is_repeated && session.received.len() >= RECEIVE_MAX.into()
        {
            return Err(ConnectionError::new(
                Reason::ReceiveMaximumExceeded,
                "too many QoS 2 messages await PUBREL",
            ));
        }
        let message = Message {
            topic,
            payload: publish.payload,
            qos: u8::from(publish.qos).into(),
            is_retained: publish.retain,
            client_id: session.row.client_id.clone(),
            properties: publish.properties.map(Into::into).unwrap_or_default(),
            ..Message::default()
        };
        let user = session.user.clone();
        let stored =
            if is_repeated { Ok(()) } else { self.publish(context, &user, message, false) };
        if stored.is_ok() && !is_repeated {
            self.connections.get_mut(&id).expect("it is being read").published_in =
                context.step_number();
        }
        let mut ack = PublishAck::default();
        match (&stored, once) {
            (Ok(()), Some(packet_id)) => {
                _ = self.dirty_session(context, session_id).received.insert(packet_id)
            }
            (Ok(()), None) => {}
            (Err(refusal), _) => {
                let (reason, reason_code) = match refusal {
                    Refusal::Denied(_) => (Reason::NotAuthorized, PublishAckReason::NotAuthorized),
                    Refusal::Busy(_) => (Reason::QuotaExceeded, PublishAckReason::QuotaExceeded),
                    Refusal::Invalid(_) => (
                        Reason::ImplementationSpecificError,
                        PublishAckReason::ImplementationSpecificError,
                    ),
                };
                let (connection, text) = (&self.connections[&id], refusal.to_string());
                if !is_five || publish.packet_id.is_none() {
                    context.warn(&format!("MQTT publish rejected, disconnecting client: {text}"));
                    return Err(ConnectionError::new(reason, text));
                }
                let reason_string = connection.reason(&text).filter(|_| connection.takes_reasons);
                (ack.reason_code, ack.reason_string) = (reason_code, reason_string.map(Into::into));
            }
        }
        if let Some(packet_id) = publish.packet_id {
            let kind = if once.is_some() { Packet::PublishReceived } else { Packet::PublishAck };
            self.send(context, id, kind(PublishAck { packet_id, ..ack }));
        }
        Ok(())
    }

    /// Returns the topic of a PUBLISH, resolving or registering its topic alias.
    fn topic_of(&mut self, id: ConnectionId, publish: &Publish) -> Result<String, ConnectionError> {
        let properties = publish.properties.as_ref();
        if properties.is_some_and(|it| !it.subscription_ids.is_empty()) {
            return Err(ConnectionError::new(
                Reason::ProtocolError,
                "only a server sets subscription identifiers",
            ));
        }
        let alias = properties.and_then(|it| it.topic_alias).map(NonZeroU16::get);
        let aliases = &mut self.connections.get_mut(&id).expect("it is being read").aliases;
        match alias {
            Some(alias) if alias > ALIASES_MAX => Err(ConnectionError::new(
                Reason::TopicAliasInvalid,
                format!("the highest alias is {ALIASES_MAX}"),
            )),
            Some(alias) if publish.topic.is_empty() => {
                let unknown =
                    || ConnectionError::new(Reason::ProtocolError, "the alias has no topic yet");
                aliases.get(&alias).cloned().ok_or_else(unknown)
            }
            _ if !gateway::is_topic_name(&publish.topic) => {
                let text = "a topic has 1 to 2,048 bytes, without +, # or a control character";
                Err(ConnectionError::new(Reason::TopicNameInvalid, text))
            }
            _ => {
                aliases.extend(alias.map(|alias| (alias, publish.topic.to_string())));
                Ok(publish.topic.to_string())
            }
        }
    }

    /// Stores a message, and retains it if its retain flag is set. A will is exempt from the state quota, because its
    /// session already counted towards it.
    pub(crate) fn publish(
        &mut self,
        context: &mut Context,
        user: &User,
        mut message: Message,
        is_will: bool,
    ) -> Result<(), Refusal> {
        if !is_supported(&message.topic) {
            return Err(Refusal::Invalid(format!(
                "{} is not supported: use another top-level topic",
                gateway::first_level(&message.topic)
            )));
        }
        message.stored_in = target_of(&*context.host, &message.topic).topic.to_owned();
        context.host.check_publish(user, &message.target(), message.payload.len())?;
        let too_long = || Refusal::Invalid("the properties of a message are too long".to_owned());
        let record = message.record(user.address).ok_or_else(too_long)?;
        if message.is_retained {
            message.stored_ms = context.host.now_ms();
            message.user.clone_from(&user.name);
            self.retain(context, message, record.weight(), is_will)?;
        }
        context.publish(record);
        Ok(())
    }

    fn retain(
        &mut self,
        context: &mut Context,
        message: Message,
        weight: usize,
        is_will: bool,
    ) -> Result<(), Refusal> {
        let key = format!("{}{}", rows::RETAINED, message.topic);
        if message.payload.is_empty() {
            self.retained.remove(&message.topic);
            context.remove(key);
            return Ok(());
        }
        // A retained message is written twice in one batch: as a record and as a row.
        let bytes_max = context.limits.work_bytes_max / 2;
        if weight > bytes_max {
            return Err(Refusal::Invalid(format!(
                "a retained message has at most {bytes_max} bytes"
            )));
        }
        let row = Bytes::from(message.encode_to_vec());
        let user = context.host.pools().charge(&message.user);
        let growth =
            row.len().saturating_sub(self.retained.get(&message.topic).map_or(0, Bytes::len));
        if !is_will && growth > 0 {
            context.check_state_quota(&user, growth).map_err(Refusal::Busy)?;
        }
        context.put(key, row.clone());
        self.retained.insert(message.topic, row, context.step_number(), user);
        Ok(())
    }

    /// Handles a PUBREL, which frees the packet id for reuse.
    pub(crate) fn release(
        &mut self,
        context: &mut Context,
        (id, session): (ConnectionId, u64),
        packet_id: NonZeroU16,
    ) {
        let reason_code =
            match self.dirty_session(context, session).received.remove(&packet_id.get().into()) {
                true => PublishAck2Reason::Success,
                false => PublishAck2Reason::PacketIdNotFound,
            };
        let ack = PublishAck2 { packet_id, reason_code, ..PublishAck2::default() };
        self.send(context, id, Packet::PublishComplete(ack));
    }
}
