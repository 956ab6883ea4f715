//! Encodes and decodes frames. The codec library handles methods and properties; bodies and content headers pass
//! through as bytes.
//!
//! Invariant: a frame's length is validated before its payload is buffered, and the codec library sees only complete
//! frames.

use amq_protocol::frame::{AMQPFrame, WriteContext, gen_frame, parse_frame};
use amq_protocol::protocol::AMQPClass;
use amq_protocol::protocol::basic::{AMQPProperties, gen_properties, parse_properties};
use amq_protocol::types::generation::gen_field_table;
use amq_protocol::types::parsing::parse_field_table;
use amq_protocol::types::{FieldTable, ShortString};
use bytes::{BufMut as _, Bytes, BytesMut};
use raftmq_base::contained::contained;
use raftmq_gateway::Context;

use crate::ChannelId;
use crate::error::{Error, FRAME_ERROR, NOT_IMPLEMENTED};

/// The `frame_max` proposed to clients, the same as RabbitMQ's.
pub const FRAME_BYTES_MAX: usize = 128 << 10;
/// Maximum size of the properties in a content header frame of `FRAME_BYTES_MAX`.
pub const PROPERTIES_BYTES_MAX: usize = FRAME_BYTES_MAX - 20;
/// The smallest `frame_max` that a client may negotiate.
pub const FRAME_BYTES_MIN: usize = 4 << 10;
pub const HEARTBEAT: [u8; 8] = [8, 0, 0, 0, 0, 0, 0, END];
const HEAD_BYTES: usize = 7;
const END: u8 = 0xce;
const BASIC: [u8; 2] = [0, 60];
const BASIC_QOS: [u8; 4] = [0, 60, 0, 10];

/// A frame from a client.
pub enum Frame {
    Method(Box<AMQPClass>),
    /// A content header: the body size and the raw properties.
    Header(u64, Bytes),
    Body(Bytes),
    Heartbeat,
}

/// Takes the next frame and its channel from a connection's input, if it is complete.
pub fn decode(input: &mut BytesMut, bytes_max: usize) -> Result<Option<(u16, Frame)>, Error> {
    let Some(&[kind, high, low, a, b, c, d]) = input.first_chunk::<HEAD_BYTES>() else {
        return Ok(None);
    };
    let bytes = HEAD_BYTES + u32::from_be_bytes([a, b, c, d]) as usize + 1;
    // Some clients do not count the framing overhead towards `frame_max`, and RabbitMQ tolerates that.
    if bytes > bytes_max + HEAD_BYTES + 1 {
        return Err(
            FRAME_ERROR.because(format!("a frame has {bytes} bytes, and frame_max is {bytes_max}"))
        );
    }
    if input.len() < bytes {
        return Ok(None);
    }
    let (whole, channel) = (input.split_to(bytes).freeze(), u16::from_be_bytes([high, low]));
    let payload = whole.slice(HEAD_BYTES..bytes - 1);
    let malformed = || FRAME_ERROR.because(format!("a frame of type {kind} is malformed"));
    let frame = match (kind, payload.first_chunk::<12>()) {
        _ if whole[bytes - 1] != END => return Err(malformed()),
        // Check `prefetch_size` here, because the codec library skips that field.
        (1, _)
            if payload.starts_with(&BASIC_QOS)
                && payload.get(4..8).is_some_and(|it| it != [0; 4]) =>
        {
            return Err(NOT_IMPLEMENTED.because("prefetch_size is not 0"));
        }
        (1, _) => match contained(|| parse_frame(&whole[..]).ok()) {
            Ok(Some((_, AMQPFrame::Method(_, method)))) => Frame::Method(Box::new(method)),
            _ => return Err(malformed()),
        },
        (2, Some([_, _, _, _, size @ ..])) if payload.starts_with(&BASIC) => {
            Frame::Header(u64::from_be_bytes(*size), payload.slice(12..))
        }
        (3, _) => Frame::Body(payload),
        (8, _) if channel == 0 => Frame::Heartbeat,
        _ => return Err(malformed()),
    };
    Ok(Some((channel, frame)))
}

/// Truncates text to fit an AMQP short string.
pub fn short(text: &str) -> ShortString {
    ShortString::truncated(text)
}

/// Sends a method.
pub fn send(context: &mut Context, place: ChannelId, method: AMQPClass) {
    let bytes = encode(place.channel, method);
    context.connections.write(place.connection, |output| output.extend_from_slice(&bytes));
}

/// Encodes a method frame.
pub fn encode(channel: u16, method: AMQPClass) -> Vec<u8> {
    let frame = AMQPFrame::Method(channel, method);
    let written = gen_frame(&frame)(WriteContext::from(Vec::with_capacity(64)));
    written.expect("the server's own methods are valid").write
}

/// Sends the header and the body that follow a method.
pub fn send_content(
    context: &mut Context,
    place: ChannelId,
    frame_bytes_max: usize,
    header: &[u8],
    body: &[u8],
) {
    context.connections.write(place.connection, |output| {
        let mut put = |kind: u8, parts: &[&[u8]]| {
            output.put_u8(kind);
            output.put_u16(place.channel);
            output.put_u32(parts.iter().map(|part| part.len() as u32).sum());
            parts.iter().for_each(|part| output.put_slice(part));
            output.put_u8(END);
        };
        put(2, &[&BASIC, &[0, 0], &(body.len() as u64).to_be_bytes(), header]);
        body.chunks(frame_bytes_max - HEAD_BYTES - 1).for_each(|part| put(3, &[part]));
    });
}

/// Decodes the properties of a content header; `None` if they are malformed.
pub fn properties(header: &[u8]) -> Option<AMQPProperties> {
    let (rest, properties) = contained(|| parse_properties(header).ok()).ok()??;
    rest.is_empty().then_some(properties)
}

/// Encodes properties for a content header; `None` if their tables are nested too deeply.
pub fn header(properties: &AMQPProperties) -> Option<Bytes> {
    Some(gen_properties(properties)(WriteContext::from(Vec::new())).ok()?.write.into())
}

/// Encodes a field table canonically: equal tables yield equal bytes.
pub fn encode_table(table: &FieldTable) -> Option<Vec<u8>> {
    Some(gen_field_table(table)(WriteContext::from(Vec::new())).ok()?.write)
}

/// Decodes the output of [`encode_table`].
pub fn decode_table(bytes: &[u8]) -> Option<FieldTable> {
    contained(|| parse_field_table(bytes).ok()).ok()?.map(|(_, table)| table)
}
