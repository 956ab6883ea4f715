//! Encodes and decodes packets. Other modules see only MQTT 5 packets; this module converts to and from 3.1 and 3.1.1.
//!
//! Invariant: a packet's length is validated before its body is buffered, and the codec library sees only complete
//! packets.

use bytes::{Bytes, BytesMut};
use raftmq_base::contained::contained;
use rmqtt_codec::error::DecodeError;
use rmqtt_codec::v3;
use rmqtt_codec::v5::{self, DisconnectReasonCode as Reason, Packet, QoS};
use tokio_util::codec::{Decoder as _, Encoder as _};

use crate::normalize::{normalize, surplus_bytes};
use crate::subscribe::SHARED_PREFIX;

/// Maximum size of a packet, not counting the payload of a PUBLISH.
pub const CONTROL_BYTES_MAX: usize = 128 << 10;
/// So many bytes of a CONNECT show whether it is of version 5. No CONNECT is shorter.
pub const VERSION_BYTES: usize = 12;
pub const CONNECT: u8 = 0x10;
pub const PUBLISH: u8 = 0x30;
/// The protocol level bit with which a mosquitto bridge requests No Local and Retain As Published.
pub const BRIDGE: u8 = 0x80;

/// The version that a connection speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Version {
    /// 3.1 or 3.1.1, with the protocol level of its CONNECT.
    Three(u8),
    Five,
}

/// An error that closes a connection.
#[derive(Debug)]
pub struct ConnectionError {
    pub reason: Reason,
    pub text: String,
    /// The CONNACK reason code, if the error is in a CONNECT and should be reported to the client.
    pub refusal: Option<v5::ConnectAckReason>,
}

impl ConnectionError {
    pub fn new(reason: Reason, text: impl Into<String>) -> ConnectionError {
        ConnectionError { reason, text: text.into(), refusal: None }
    }
}

/// Returns the lengths of the first packet and of its fixed header; `None` if the header is incomplete.
pub fn lengths(input: &[u8]) -> Result<Option<(usize, usize)>, ConnectionError> {
    let mut remaining = 0;
    for (at, byte) in input.iter().skip(1).take(4).enumerate() {
        remaining |= usize::from(byte & 0x7f) << (7 * at);
        if byte & 0x80 == 0 {
            return Ok(Some((remaining + at + 2, at + 2)));
        }
    }
    match input.len() {
        0..5 => Ok(None),
        _ => Err(ConnectionError::new(
            Reason::MalformedPacket,
            "a packet's length has more than four bytes",
        )),
    }
}

/// Takes the next packet from a connection's input, if it is complete. The first one sets the version.
pub fn decode(
    input: &mut BytesMut,
    version: &mut Option<Version>,
    payload_bytes_max: usize,
) -> Result<Option<Packet>, ConnectionError> {
    let Some(&first) = input.first() else { return Ok(None) };
    if version.is_none() && first != CONNECT {
        return Err(ConnectionError::new(Reason::ProtocolError, "the first packet is not CONNECT"));
    }
    let Some((bytes, header_bytes)) = lengths(input)? else { return Ok(None) };
    let bytes_max = CONTROL_BYTES_MAX + if first & 0xf0 == PUBLISH { payload_bytes_max } else { 0 };
    if bytes > bytes_max {
        let text = format!("a packet has {bytes} bytes, but at most {bytes_max} are allowed");
        return Err(ConnectionError::new(Reason::PacketTooLarge, text));
    }
    if input.len() < bytes {
        return Ok(None);
    }
    let mut packet = input.split_to(bytes);
    let version = *version.get_or_insert_with(|| version_of(&packet[header_bytes..]));
    normalize(&mut packet, header_bytes, version);
    let has_surplus =
        first == CONNECT && surplus_bytes(&mut packet[header_bytes..], version) > Some(0);
    let decoded = contained(|| match version {
        Version::Five => Ok(v5::Codec::new(0, 0).decode(&mut packet)?.map(|(it, _)| it)),
        Version::Three(level) => Ok(v3::Codec::new(0)
            .decode(&mut packet)?
            .and_then(|(it, _)| to_v5(it, level & BRIDGE != 0))),
    });
    let error = match decoded.unwrap_or(Err(DecodeError::MalformedPacket)) {
        Ok(Some(packet)) if has_surplus || has_null(&packet) => DecodeError::MalformedPacket,
        Ok(Some(packet)) => return Ok(Some(packet)),
        Ok(None) => DecodeError::UnsupportedPacketType,
        Err(error) => error,
    };
    let refusal = match error {
        DecodeError::UnsupportedProtocolLevel => {
            Some(v5::ConnectAckReason::UnsupportedProtocolVersion)
        }
        DecodeError::InvalidClientId => Some(v5::ConnectAckReason::ClientIdentifierNotValid),
        _ => (version == Version::Five).then_some(v5::ConnectAckReason::MalformedPacket),
    };
    Err(ConnectionError { reason: Reason::MalformedPacket, text: error.to_string(), refusal })
}

/// Reads the version from the bytes of a CONNECT that follow its fixed header.
fn version_of(connect: &[u8]) -> Version {
    match connect {
        [0, 4, b'M', b'Q', b'T', b'T', 5, ..] => Version::Five,
        [0, length, rest @ ..] => {
            Version::Three(rest.get(usize::from(*length)).copied().unwrap_or(0))
        }
        _ => Version::Three(0),
    }
}

/// Returns the CONNACK that refuses a client, of whose CONNECT only the first [`VERSION_BYTES`] are needed. It is empty
/// if the input begins with something else.
pub fn not_authorized(input: &[u8], reason: &str) -> Bytes {
    let mut output = BytesMut::new();
    if let ([CONNECT, ..], Ok(Some((_, header_bytes)))) = (input, lengths(input)) {
        let ack = v5::ConnectAck {
            reason_code: v5::ConnectAckReason::NotAuthorized,
            reason_string: Some(reason.into()),
            ..v5::ConnectAck::default()
        };
        let version = version_of(&input[header_bytes..]);
        encode(Packet::ConnectAck(Box::new(ack)), version, usize::MAX, &mut output);
    }
    output.freeze()
}

/// Whether a name contains U+0000, which the standard forbids. C programs would truncate the name there.
fn has_null(packet: &Packet) -> bool {
    match packet {
        Packet::Connect(connect) => {
            let will = connect.last_will.as_ref().map(|it| &it.topic);
            connect
                .username
                .iter()
                .chain(will)
                .chain([&connect.client_id])
                .any(|it| it.contains('\0'))
        }
        Packet::Subscribe(packet) => packet.topic_filters.iter().any(|it| it.0.contains('\0')),
        Packet::Unsubscribe(packet) => packet.topic_filters.iter().any(|it| it.contains('\0')),
        _ => false,
    }
}

/// Appends an encoded packet, or nothing if the version has no such packet. Returns false and appends nothing if it
/// exceeds `bytes_max`.
pub fn encode(packet: Packet, version: Version, bytes_max: usize, output: &mut BytesMut) -> bool {
    let before = output.len();
    let encoded = match version {
        Version::Five => v5::Codec::new(0, 0).encode(packet, output),
        Version::Three(_) => {
            to_v3(packet).map_or(Ok(()), |it| v3::Codec::new(0).encode(it, output))
        }
    };
    let fits = encoded.is_ok() && output.len() - before <= bytes_max;
    if !fits {
        output.truncate(before);
    }
    fits
}

/// The quality of service with this number.
pub fn qos(level: u32) -> QoS {
    match level {
        0 => QoS::AtMostOnce,
        1 => QoS::AtLeastOnce,
        _ => QoS::ExactlyOnce,
    }
}

/// Converts a client's MQTT 3 packet to MQTT 5.
fn to_v5(packet: v3::Packet, is_bridge: bool) -> Option<Packet> {
    let ack = |packet_id| v5::PublishAck { packet_id, ..v5::PublishAck::default() };
    let ack2 = |packet_id| v5::PublishAck2 { packet_id, ..v5::PublishAck2::default() };
    Some(match packet {
        v3::Packet::Connect(connect) => Packet::Connect(Box::new(connect_to_v5(*connect))),
        v3::Packet::Publish(publish) => Packet::Publish(publish),
        v3::Packet::PublishAck { packet_id } => Packet::PublishAck(ack(packet_id)),
        v3::Packet::PublishReceived { packet_id } => Packet::PublishReceived(ack(packet_id)),
        v3::Packet::PublishRelease { packet_id } => Packet::PublishRelease(ack2(packet_id)),
        v3::Packet::PublishComplete { packet_id } => Packet::PublishComplete(ack2(packet_id)),
        v3::Packet::Subscribe { packet_id, topic_filters } => {
            let filters = topic_filters.into_iter().map(|(filter, qos)| {
                let no_local = is_bridge && !filter.starts_with(SHARED_PREFIX);
                (
                    filter,
                    v5::SubscriptionOptions {
                        qos,
                        no_local,
                        retain_as_published: is_bridge,
                        ..Default::default()
                    },
                )
            });
            let (topic_filters, user_properties) = (filters.collect(), Vec::new());
            Packet::Subscribe(v5::Subscribe { packet_id, id: None, user_properties, topic_filters })
        }
        v3::Packet::Unsubscribe { packet_id, topic_filters } => {
            let user_properties = Vec::new();
            Packet::Unsubscribe(v5::Unsubscribe { packet_id, user_properties, topic_filters })
        }
        v3::Packet::PingRequest => Packet::PingRequest,
        v3::Packet::Disconnect => Packet::Disconnect(v5::Disconnect::default()),
        _ => return None,
    })
}

fn connect_to_v5(connect: v3::Connect) -> v5::Connect {
    let will = |v3::LastWill { qos, retain, topic, message }| v5::LastWill {
        qos,
        retain,
        topic,
        message,
        will_delay_interval_sec: None,
        correlation_data: None,
        message_expiry_interval: None,
        content_type: None,
        user_properties: Vec::new(),
        is_utf8_payload: None,
        response_topic: None,
    };
    v5::Connect {
        clean_start: connect.clean_session,
        session_expiry_interval_secs: if connect.clean_session { 0 } else { u32::MAX },
        keep_alive: connect.keep_alive,
        last_will: connect.last_will.map(will),
        client_id: connect.client_id,
        username: connect.username,
        password: connect.password,
        ..v5::Connect::default()
    }
}

/// Converts a server packet to MQTT 3.1.1. Returns `None` for DISCONNECT, which 3.1.1 servers do not send.
fn to_v3(packet: Packet) -> Option<v3::Packet> {
    Some(match packet {
        Packet::ConnectAck(ack) => {
            use {v3::ConnectAckReason as Three, v5::ConnectAckReason as Five};
            let return_code = match ack.reason_code {
                Five::Success => Three::ConnectionAccepted,
                Five::UnsupportedProtocolVersion => Three::UnacceptableProtocolVersion,
                Five::ClientIdentifierNotValid => Three::IdentifierRejected,
                Five::BadUserNameOrPassword => Three::BadUserNameOrPassword,
                Five::NotAuthorized => Three::NotAuthorized,
                _ => Three::ServiceUnavailable,
            };
            let session_present = ack.session_present;
            v3::Packet::ConnectAck(v3::ConnectAck { return_code, session_present })
        }
        Packet::Publish(publish) => v3::Packet::Publish(publish),
        Packet::PublishAck(ack) => v3::Packet::PublishAck { packet_id: ack.packet_id },
        Packet::PublishReceived(ack) => v3::Packet::PublishReceived { packet_id: ack.packet_id },
        Packet::PublishRelease(ack) => v3::Packet::PublishRelease { packet_id: ack.packet_id },
        Packet::PublishComplete(ack) => v3::Packet::PublishComplete { packet_id: ack.packet_id },
        Packet::SubscribeAck(ack) => {
            let code = |reason| match u8::from(reason) {
                level @ 0..=2 => v3::SubscribeReturnCode::Success(qos(level.into())),
                _ => v3::SubscribeReturnCode::Failure,
            };
            let status = ack.status.into_iter().map(code).collect();
            v3::Packet::SubscribeAck { packet_id: ack.packet_id, status }
        }
        Packet::UnsubscribeAck(ack) => v3::Packet::UnsubscribeAck { packet_id: ack.packet_id },
        Packet::PingResponse => v3::Packet::PingResponse,
        _ => return None,
    })
}
