//! The packets of MQTT 5 that tests send and read.

/// The first byte of a PUBACK.
pub const PUBACK: u8 = 0x40;
/// The first byte of a PUBREC.
pub const PUBREC: u8 = 0x50;
/// The first byte of a PUBREL.
pub const PUBREL: u8 = 0x62;
/// The first byte of a PUBCOMP.
pub const PUBCOMP: u8 = 0x70;
/// A PINGREQ.
pub const PING: [u8; 2] = [0xc0, 0];
/// A normal DISCONNECT.
pub const DISCONNECT: [u8; 2] = [0xe0, 0];

/// A CONNECT packet.
#[derive(Debug, Clone, Copy, Default)]
pub struct Connect<'a> {
    /// The client id.
    pub client_id: &'a str,
    /// Whether to start a new session. A client without a client id always does.
    pub is_clean: bool,
    /// How long the session outlasts the connection.
    pub expiry_s: u32,
    /// The keep-alive interval. Zero disables it.
    pub keep_alive_s: u16,
    /// The highest topic alias that the client accepts.
    pub aliases_max: u8,
    /// Name and password.
    pub user: Option<(&'a str, &'a str)>,
    /// The will topic, and the will delay in seconds.
    pub will: Option<(&'a str, u32)>,
}

/// A PUBLISH in either direction.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Publish {
    /// The topic name.
    pub topic: String,
    /// The message payload.
    pub payload: Vec<u8>,
    /// The quality of service level.
    pub qos: u8,
    /// The packet id, unused if `qos` is zero.
    pub id: u16,
    /// The flag RETAIN.
    pub is_retained: bool,
    /// The flag DUP.
    pub is_dup: bool,
    /// The encoded properties.
    pub properties: Vec<u8>,
}

/// What a server sends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Packet {
    /// A successful CONNACK, with its session present flag.
    Connected(bool),
    /// A CONNACK that rejects the connection, with its reason code.
    Refused(u8),
    /// A message.
    Publish(Publish),
    /// The first byte, the packet id and the reason of an acknowledgement.
    Ack(u8, u16, u8),
    /// A SUBACK or an UNSUBACK, with the reason for its filter.
    Subscribed(u8),
    /// A PINGRESP.
    Pong,
    /// A DISCONNECT, with its reason.
    Disconnect(u8),
}

fn counted(bytes: &[u8]) -> Vec<u8> {
    let (mut length, mut left) = (Vec::new(), bytes.len());
    while left > 0x7f {
        length.push(left as u8 | 0x80);
        left >>= 7;
    }
    [&length[..], &[left as u8], bytes].concat()
}

/// Splits off a field with a varint length prefix. Returns the field and the remaining bytes.
fn split_counted(bytes: &[u8]) -> Option<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_at(bytes.iter().position(|byte| *byte < 0x80)? + 1);
    rest.split_at_checked(length.iter().rfold(0, |sum, byte| sum << 7 | usize::from(byte & 0x7f)))
}

fn text(text: &str) -> Vec<u8> {
    [&(text.len() as u16).to_be_bytes()[..], text.as_bytes()].concat()
}

fn packet(first: u8, parts: &[&[u8]]) -> Vec<u8> {
    [&[first][..], &counted(&parts.concat())].concat()
}

impl Connect<'_> {
    /// Encodes the packet. The will's payload is the client id.
    pub fn encode(&self) -> Vec<u8> {
        let (mut flags, mut payload) =
            (u8::from(self.is_clean || self.client_id.is_empty()) << 1, text(self.client_id));
        if let Some((topic, delay_s)) = self.will {
            flags |= 0x04;
            payload.extend(
                [vec![5, 0x18], delay_s.to_be_bytes().to_vec(), text(topic), text(self.client_id)]
                    .concat(),
            );
        }
        if let Some((name, password)) = self.user {
            flags |= 0xc0;
            payload.extend([text(name), text(password)].concat());
        }
        let properties =
            [&[0x22, 0, self.aliases_max, 0x11][..], &self.expiry_s.to_be_bytes()].concat();
        let (keep_alive, properties) = (self.keep_alive_s.to_be_bytes(), counted(&properties));
        packet(0x10, &[&text("MQTT"), &[5, flags], &keep_alive, &properties, &payload])
    }
}

impl Publish {
    /// A message with the packet id 1.
    pub fn new(topic: &str, payload: impl AsRef<[u8]>, qos: u8) -> Publish {
        Publish {
            topic: topic.to_owned(),
            payload: payload.as_ref().to_vec(),
            qos,
            id: 1,
            ..Publish::default()
        }
    }

    /// Encodes the packet.
    pub fn encode(&self) -> Vec<u8> {
        let first = 0x30 | u8::from(self.is_dup) << 3 | self.qos << 1 | u8::from(self.is_retained);
        let id = &self.id.to_be_bytes()[..if self.qos > 0 { 2 } else { 0 }];
        packet(first, &[&text(&self.topic), id, &counted(&self.properties), &self.payload])
    }

    fn decode(first: u8, body: &[u8]) -> Option<Publish> {
        let (length, rest) = body.split_first_chunk()?;
        let (topic, rest) = rest.split_at_checked(u16::from_be_bytes(*length).into())?;
        let qos = first >> 1 & 3;
        let (id, rest) = if qos > 0 { rest.split_first_chunk()? } else { (&[0; 2], rest) };
        let (properties, payload) = split_counted(rest)?;
        Some(Publish {
            topic: String::from_utf8(topic.to_vec()).ok()?,
            payload: payload.to_vec(),
            qos,
            id: u16::from_be_bytes(*id),
            is_retained: first & 1 > 0,
            is_dup: first & 8 > 0,
            properties: properties.to_vec(),
        })
    }
}

/// A SUBSCRIBE of one filter.
pub fn subscribe(filter: &str, qos: u8) -> Vec<u8> {
    packet(0x82, &[&[0xff, 0xff, 0], &text(filter), &[qos]])
}

/// An UNSUBSCRIBE of one filter.
pub fn unsubscribe(filter: &str) -> Vec<u8> {
    packet(0xa2, &[&[0xff, 0xff, 0], &text(filter)])
}

/// An acknowledgement that begins with this byte.
pub fn ack(first: u8, id: u16) -> Vec<u8> {
    packet(first, &[&id.to_be_bytes()])
}

/// The first packet of a server's bytes, and its length; none if it is not complete.
///
/// # Panics
/// If the packet is malformed.
pub fn decode(input: &[u8]) -> Option<(Packet, usize)> {
    let (&first, rest) = input.split_first()?;
    let (body, behind) = split_counted(rest)?;
    let packet = match (first >> 4, body) {
        (2, [flags, 0, ..]) => Packet::Connected(flags & 1 > 0),
        (2, [_, reason, ..]) => Packet::Refused(*reason),
        (3, _) => Packet::Publish(Publish::decode(first, body).expect("a PUBLISH is well-formed")),
        (4..=7, [high, low, rest @ ..]) => Packet::Ack(
            first,
            u16::from_be_bytes([*high, *low]),
            rest.first().copied().unwrap_or(0),
        ),
        (9 | 11, [_, _, .., reason]) => Packet::Subscribed(*reason),
        (13, []) => Packet::Pong,
        (14, _) => Packet::Disconnect(body.first().copied().unwrap_or(0)),
        _ => panic!("a server does not send {first:#x} with {body:?}"),
    };
    Some((packet, input.len() - behind.len()))
}
