//! The tap for MQTT. A client has no timeout for an acknowledgement, so a lost one means a lost connection.

use std::collections::HashMap;
use std::num::NonZeroU16;

use bytes::{Bytes, BytesMut};
use raftmq_mqtt::codec::{self, CONNECT, Version};
use raftmq_scenario::Action;
use rmqtt_codec::types::Publish;
use rmqtt_codec::v5::{Packet, PublishAck, PublishAckReason, QoS};

use super::{FRAME_BYTES_MAX, Framed, Output};
use crate::chaos::journal::{Message, Protocol};
use crate::chaos::traffic::{Commit, Delivery, PendingSend, SharedTraffic};

const PROTOCOL: Protocol = Protocol::Mqtt;
const DUP_FLAG: u8 = 0x08;

#[derive(Default)]
pub(super) struct Mqtt {
    traffic: SharedTraffic,
    is_web_socket: Option<bool>,
    version: Option<Version>,
    client_id: String,
    /// The topic aliases of the application, and those of the broker.
    aliases: [HashMap<NonZeroU16, String>; 2],
    sends: HashMap<NonZeroU16, PendingSend>,
    /// Unacknowledged deliveries with their packets.
    deliveries: HashMap<NonZeroU16, (Delivery, Bytes)>,
}

fn message(publish: &Publish, aliases: &mut HashMap<NonZeroU16, String>) -> Message {
    let mut topic = publish.topic.to_string();
    match publish.properties.as_ref().and_then(|it| it.topic_alias) {
        Some(alias) if topic.is_empty() => topic = aliases.get(&alias).cloned().unwrap_or_default(),
        Some(alias) => drop(aliases.insert(alias, topic.clone())),
        None => {}
    }
    Message::new(&topic, "", Vec::new(), &publish.payload)
}

impl Mqtt {
    pub(super) fn new(traffic: SharedTraffic) -> Mqtt {
        traffic.lock().connected();
        Mqtt { traffic, ..Mqtt::default() }
    }

    fn decode(&mut self, frame: &[u8]) -> Option<Packet> {
        self.is_web_socket.filter(|it| !it)?;
        codec::decode(&mut frame.into(), &mut self.version, FRAME_BYTES_MAX).ok()?
    }

    /// Returns whether the broker gets the packet.
    fn publish(&mut self, publish: &Publish, output: &mut Output) -> bool {
        let messages = vec![message(publish, &mut self.aliases[0])];
        let Some(packet_id) = publish.packet_id else {
            self.traffic.unconfirmed(PROTOCOL, &messages);
            return true;
        };
        if let Some(send) = PendingSend::begin(&self.traffic, PROTOCOL, messages) {
            self.sends.insert(packet_id, send);
            return true;
        }
        // Version 3 has no refusal, and the broker would miss an alias that this packet defines.
        if self.version == Some(Version::Five) && self.aliases[0].is_empty() {
            let ack = PublishAck {
                packet_id,
                reason_code: PublishAckReason::UnspecifiedError,
                ..PublishAck::default()
            };
            let packet = if publish.qos == QoS::ExactlyOnce {
                Packet::PublishReceived
            } else {
                Packet::PublishAck
            };
            codec::encode(packet(ack), Version::Five, usize::MAX, &mut output.to_application);
        } else {
            // At the end of a run, the connection still has a backlog to receive.
            output.closes = self.traffic.lock().closure.is_none();
        }
        false
    }

    /// Returns whether the broker gets the packet.
    fn commit(&mut self, packet_id: NonZeroU16, kind: Commit, output: &mut Output) -> bool {
        let Some((delivery, packet)) = self.deliveries.remove(&packet_id) else { return true };
        let fault = self.traffic.lock().commit(PROTOCOL, &[delivery], kind);
        if fault == Some(Action::Redeliver) {
            let mut again = BytesMut::from(packet);
            again[0] |= DUP_FLAG;
            self.on_broker(again.freeze(), output);
        }
        fault.is_none()
    }
}

impl Framed for Mqtt {
    fn frame_bytes(&mut self, input: &[u8]) -> Option<usize> {
        if *self.is_web_socket.get_or_insert(*input.first()? != CONNECT) {
            self.traffic.lock().unreadable = Some("MQTT over WebSocket");
            return Some(input.len());
        }
        codec::lengths(input).map_or(Some(input.len()), |it| it.map(|(whole, _)| whole))
    }

    fn on_application(&mut self, frame: Bytes, output: &mut Output) {
        let passes = match self.decode(&frame) {
            Some(Packet::Connect(connect)) => {
                self.client_id = connect.client_id.to_string();
                true
            }
            Some(Packet::Publish(publish)) => self.publish(&publish, output),
            Some(Packet::PublishAck(ack)) => self.commit(ack.packet_id, Commit::Ack, output),
            Some(Packet::PublishComplete(ack)) => {
                self.commit(ack.packet_id, Commit::Implicit, output)
            }
            _ => true,
        };
        if passes {
            output.to_broker.extend_from_slice(&frame);
        }
    }

    fn on_broker(&mut self, frame: Bytes, output: &mut Output) {
        match self.decode(&frame) {
            Some(Packet::Publish(publish)) => {
                let message = message(&publish, &mut self.aliases[1]);
                let delivery =
                    self.traffic.lock().deliver(PROTOCOL, &self.client_id, message, publish.dup);
                self.deliveries.extend(publish.packet_id.map(|id| (id, (delivery, frame.clone()))));
            }
            Some(Packet::PublishAck(ack) | Packet::PublishReceived(ack)) => {
                let is_stored =
                    u8::from(ack.reason_code) < u8::from(PublishAckReason::UnspecifiedError);
                output.closes =
                    self.sends.remove(&ack.packet_id).is_some_and(|send| !send.answer(is_stored));
            }
            _ => {}
        }
        if !output.closes {
            output.to_application.extend_from_slice(&frame);
        }
    }
}
