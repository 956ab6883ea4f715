//! Request frames that are encoded once and then patched, and a parser for the few needed fields of responses.
//!
//! Invariant: a patched field keeps its width, so that the lengths in the template stay right. The opaque has ten
//! digits, the born timestamp thirteen, and the unique id thirty-two.

use std::io::Write as _;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use memchr::memmem::Finder;
use raftmq_protocol::batch;
use raftmq_protocol::code::request::{SEND_BATCH_MESSAGE, SEND_MESSAGE_V2};

use super::signing::{self, Digest, NO_SIGNATURE};

/// The lowest opaque, so that every opaque has ten digits.
const OPAQUE_BASE: i32 = 1_000_000_000;
/// Java's broker limits a frame to 16 MiB. A longer response means that the stream is corrupt.
pub(super) const FRAME_BYTES_MAX: usize = 64 * 1024 * 1024;
/// The client version in the request headers. Brokers send routes in standard JSON from version 401 on.
const CLIENT_VERSION: i32 = 479;

/// The needed fields of a response.
#[derive(Debug, Clone)]
pub(super) struct Answer {
    pub code: i32,
    pub slot: usize,
    pub header: Bytes,
    pub body: Bytes,
}

/// A request that sends a message or a batch to one queue.
pub(super) struct SendTemplate {
    frame: Vec<u8>,
    opaque_at: usize,
    born_at: usize,
    unique_id_at: usize,
    body_at: usize,
    /// The offset in the body of each unique id of a batch.
    batch_ids_at: Vec<usize>,
    signing: Option<Signing>,
}

/// The signed parts of a send request, and the signature's offset in the frame.
struct Signing {
    signature_at: usize,
    /// Digest of the fields before the born timestamp.
    begun: Digest,
    /// The tag, and the fields after the properties.
    rest: String,
}

impl SendTemplate {
    /// The request that sends `body` to one queue of `topic`, `count` times.
    pub(super) fn new(
        topic: &str,
        broker_name: &str,
        queue_id: u32,
        tag: Option<&str>,
        body: &[u8],
        count: u16,
    ) -> SendTemplate {
        let tagged = tag.map(|tag| format!("TAGS\x01{tag}\x02")).unwrap_or_default();
        let is_batch = count > 1;
        let (body, batch_ids_at) =
            if is_batch { batch_of(body, &tagged, count) } else { (body.into(), Vec::new()) };
        let begun = Digest::begin();
        let signed = begun.as_ref().map(|(user, _)| {
            let user = serde_json::Value::from(*user);
            format!(r#""AccessKey":{user},"Signature":"{NO_SIGNATURE}","#)
        });
        let header = format!(
            concat!(
                r#"{{"code":{},"extFields":{{{}"a":"raftmq_bench","b":"{}","c":"TBW102","d":"8","#,
                r#""e":"{}","f":"0","g":"{:013}","h":"0","#,
                r#""i":"UNIQ_KEY\u0001{:032}\u0002WAIT\u0001true\u0002{}","#,
                r#""j":"0","k":"false","m":"{}","n":"{}"}},"flag":0,"language":"JAVA","#,
                r#""opaque":{},"serializeTypeCurrentRPC":"JSON","version":{}}}"#
            ),
            if is_batch { SEND_BATCH_MESSAGE } else { SEND_MESSAGE_V2 },
            signed.unwrap_or_default(),
            topic,
            queue_id,
            0,
            0,
            tagged.replace('\x01', r"\u0001").replace('\x02', r"\u0002"),
            is_batch,
            broker_name,
            OPAQUE_BASE,
            CLIENT_VERSION
        );
        let mut frame = Vec::with_capacity(8 + header.len() + body.len());
        put_frame(&mut frame, header.as_bytes(), &body);
        let body_at = frame.len() - body.len();
        let after = |needle: &str| {
            let at = memchr::memmem::find(&frame, needle.as_bytes());
            at.expect("the header was formatted with this field just above") + needle.len()
        };
        let opaque_at = after(r#""opaque":"#);
        let born_at = after(r#""g":""#);
        let unique_id_at = after(r#"UNIQ_KEY\u0001"#);
        let signing = begun.map(|(_, digest)| Signing {
            signature_at: after(r#""Signature":""#),
            begun: digest.with(format!("raftmq_bench{topic}TBW1028{queue_id}0").as_bytes()),
            rest: format!("{tagged}0false{is_batch}{broker_name}"),
        });
        SendTemplate { frame, opaque_at, born_at, unique_id_at, body_at, batch_ids_at, signing }
    }

    /// Appends the request to `out`.
    pub(super) fn write(&self, out: &mut BytesMut, slot: usize, born_ms: i64, id: UniqueId) {
        let start = out.len();
        out.extend_from_slice(&self.frame);
        let frame = &mut out[start..];
        let opaque = OPAQUE_BASE as u64 + slot as u64;
        put_digits(&mut frame[self.opaque_at..self.opaque_at + 10], opaque);
        put_digits(&mut frame[self.born_at..self.born_at + 13], born_ms.max(0) as u64);
        id.write(&mut frame[self.unique_id_at..self.unique_id_at + 32]);
        for (number, at) in (0..).zip(&self.batch_ids_at) {
            id.in_batch(number).write(&mut frame[self.body_at + at..]);
        }
        if let Some(signing) = &self.signing {
            let digest = signing.begun.clone();
            let digest = digest.with(&frame[self.born_at..self.born_at + 13]);
            let digest = digest.with(b"0UNIQ_KEY\x01");
            let digest = digest.with(&frame[self.unique_id_at..self.unique_id_at + 32]);
            let digest = digest.with(b"\x02WAIT\x01true\x02").with(signing.rest.as_bytes());
            let digest = digest.with(&frame[self.body_at..]);
            let at = signing.signature_at;
            digest.finish(&mut frame[at..at + NO_SIGNATURE.len()]);
        }
    }
}

/// Returns the body of a batch, and the offset of each message's unique id in it.
fn batch_of(body: &[u8], tagged: &str, count: u16) -> (BytesMut, Vec<usize>) {
    let (properties, mut out) = (format!("{tagged}UNIQ_KEY\x01{:032}", 0), BytesMut::new());
    let ids_at = Vec::from_iter((0..count).map(|_| {
        batch::encode(0, body, properties.as_bytes(), &mut out);
        out.len() - 32
    }));
    (out, ids_at)
}

/// The unique id of a benchmark's message: the run, and the message's number within it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct UniqueId {
    pub run: u64,
    pub sequence: u64,
}

/// The lowest bits of the number hold the connection and the number of the send on it. The bits above hold the time.
const CONNECTION_BITS: u32 = 12;
const NUMBER_BITS: u32 = 16;

impl UniqueId {
    /// The id of a send that began at the time `begun` after the start of the run. `number` counts the sends of a
    /// connection.
    pub(super) fn timed(run: u64, begun: Duration, connection: usize, number: u64) -> UniqueId {
        let connection = connection as u64 & ((1 << CONNECTION_BITS) - 1);
        let number = number & ((1 << NUMBER_BITS) - 1);
        let micros = (begun.as_micros() as u64) << (CONNECTION_BITS + NUMBER_BITS);
        UniqueId { run, sequence: micros | connection << NUMBER_BITS | number }
    }

    /// The id of a message of the batch that has this id.
    pub(super) fn in_batch(self, number: u16) -> UniqueId {
        UniqueId { run: self.run ^ u64::from(number) << 48, ..self }
    }

    /// Returns the send's start time encoded in the id, with microsecond precision.
    pub(super) fn begun(self) -> Duration {
        Duration::from_micros(self.sequence >> (CONNECTION_BITS + NUMBER_BITS))
    }

    fn write(self, out: &mut [u8]) {
        put_hex(&mut out[..16], self.run);
        put_hex(&mut out[16..32], self.sequence);
    }

    /// Parses an id; `None` if it is not an id of a benchmark.
    pub(super) fn parse(text: &[u8]) -> Option<UniqueId> {
        let text = std::str::from_utf8(text).ok().filter(|text| text.len() == 32)?;
        let run = u64::from_str_radix(&text[..16], 16).ok()?;
        let sequence = u64::from_str_radix(&text[16..], 16).ok()?;
        Some(UniqueId { run, sequence })
    }
}

impl std::fmt::Display for UniqueId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:016X}{:016X}", self.run, self.sequence)
    }
}

/// Appends a request that has no template. The ext fields are JSON text.
pub(super) fn write_request(
    out: &mut BytesMut,
    code: i32,
    slot: usize,
    ext_fields: &str,
    body: &[u8],
) {
    let signed = signing::signed(ext_fields, body);
    let ext_fields = signed.as_deref().unwrap_or(ext_fields);
    let header = format!(
        concat!(
            r#"{{"code":{},"extFields":{{{}}},"flag":0,"language":"JAVA","opaque":{},"#,
            r#""serializeTypeCurrentRPC":"JSON","version":{}}}"#
        ),
        code,
        ext_fields,
        OPAQUE_BASE as i64 + slot as i64,
        CLIENT_VERSION
    );
    let mut frame = Vec::with_capacity(8 + header.len() + body.len());
    put_frame(&mut frame, header.as_bytes(), body);
    out.extend_from_slice(&frame);
}

fn put_frame(frame: &mut Vec<u8>, header: &[u8], body: &[u8]) {
    frame.extend_from_slice(&((4 + header.len() + body.len()) as u32).to_be_bytes());
    frame.extend_from_slice(&(header.len() as u32).to_be_bytes());
    frame.extend_from_slice(header);
    frame.extend_from_slice(body);
}

fn put_digits(out: &mut [u8], mut value: u64) {
    for digit in out.iter_mut().rev() {
        *digit = b'0' + (value % 10) as u8;
        value /= 10;
    }
}

fn put_hex(out: &mut [u8], mut value: u64) {
    for digit in out.iter_mut().rev() {
        *digit = b"0123456789ABCDEF"[(value & 15) as usize];
        value >>= 4;
    }
}

/// Why a broker's response cannot be parsed.
#[derive(Debug, thiserror::Error)]
pub(super) enum ResponseError {
    #[error("a frame of {0} bytes: not a remoting server, or a broken stream")]
    FrameLength(usize),
    #[error("an answer without code or opaque: {0}")]
    Header(String),
}

/// Splits a stream of bytes into responses.
pub(super) struct ResponseReader {
    code: Finder<'static>,
    opaque: Finder<'static>,
}

impl ResponseReader {
    pub(super) fn new() -> ResponseReader {
        ResponseReader { code: Finder::new(r#""code":"#), opaque: Finder::new(r#""opaque":"#) }
    }

    /// The next response to one of our requests, if a whole one has arrived. Requests that the server sends on its own
    /// are skipped.
    pub(super) fn next(&self, input: &mut BytesMut) -> Result<Option<Answer>, ResponseError> {
        loop {
            let Some((header, body)) = cut_frame(input)? else { return Ok(None) };
            let binary = header.first() != Some(&b'{');
            let (code, opaque) =
                if binary { read_binary(&header)? } else { self.read_json(&header)? };
            if opaque >= OPAQUE_BASE {
                let slot = (opaque - OPAQUE_BASE) as usize;
                return Ok(Some(Answer { code, slot, header, body }));
            }
        }
    }

    fn read_json(&self, header: &[u8]) -> Result<(i32, i32), ResponseError> {
        let number = |finder: &Finder<'_>| {
            let at = finder.find(header)? + finder.needle().len();
            parse_number(&header[at..])
        };
        match (number(&self.code), number(&self.opaque)) {
            (Some(code), Some(opaque)) => Ok((code, opaque)),
            _ => Err(ResponseError::Header(String::from_utf8_lossy(header).into_owned())),
        }
    }
}

fn cut_frame(input: &mut BytesMut) -> Result<Option<(Bytes, Bytes)>, ResponseError> {
    let Some(head) = input.first_chunk::<8>() else { return Ok(None) };
    let length = u32::from_be_bytes([head[0], head[1], head[2], head[3]]) as usize;
    let header_bytes = u32::from_be_bytes([0, head[5], head[6], head[7]]) as usize;
    if length > FRAME_BYTES_MAX || length < 4 + header_bytes {
        return Err(ResponseError::FrameLength(length));
    }
    if input.len() < 4 + length {
        // Reserves the space for a long response at once, instead of doubling the buffer repeatedly.
        input.reserve(4 + length - input.len());
        return Ok(None);
    }
    let mut frame = input.split_to(4 + length).freeze();
    let body = frame.split_off(8 + header_bytes);
    Ok(Some((frame.split_off(8), body)))
}

fn read_binary(header: &[u8]) -> Result<(i32, i32), ResponseError> {
    match header {
        [c0, c1, _, _, _, o0, o1, o2, o3, ..] => Ok((
            i32::from(i16::from_be_bytes([*c0, *c1])),
            i32::from_be_bytes([*o0, *o1, *o2, *o3]),
        )),
        _ => Err(ResponseError::Header(format!("{header:?}"))),
    }
}

fn parse_number<N: std::str::FromStr>(text: &[u8]) -> Option<N> {
    let text = text.trim_ascii_start();
    let is_part = |(at, byte): (usize, &u8)| byte.is_ascii_digit() || (at == 0 && *byte == b'-');
    let end = text.iter().enumerate().take_while(|part| is_part(*part)).count();
    std::str::from_utf8(&text[..end]).ok()?.parse().ok()
}

/// The value of a numeric ext field in the JSON header of a response.
pub(super) fn ext_number(header: &[u8], key: &str) -> Option<i64> {
    parse_number(after_key(header, key)?)
}

/// The value of an ext field that contains no quotes.
pub(super) fn ext_text<'a>(header: &'a [u8], key: &str) -> Option<&'a str> {
    let value = after_key(header, key)?;
    std::str::from_utf8(&value[..memchr::memchr(b'"', value)?]).ok()
}

fn after_key<'a>(header: &'a [u8], key: &str) -> Option<&'a [u8]> {
    let mut needle = [0u8; 64];
    let mut rest = &mut needle[..];
    write!(rest, "\"{key}\":\"").ok()?;
    let unused = rest.len();
    let needle = &needle[..64 - unused];
    let at = memchr::memmem::find(header, needle)? + needle.len();
    Some(&header[at..])
}

/// The remark of a response, or the whole header if it has none.
pub(super) fn remark(header: &[u8]) -> String {
    match serde_json::from_slice::<serde_json::Value>(header) {
        Ok(value) => value.get("remark").and_then(|r| r.as_str()).unwrap_or_default().to_owned(),
        Err(_) => String::from_utf8_lossy(header).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header_of(frame: &[u8]) -> serde_json::Value {
        let header_bytes = u32::from_be_bytes(frame[4..8].try_into().unwrap()) as usize;
        serde_json::from_slice(&frame[8..8 + header_bytes]).unwrap()
    }

    #[test]
    fn the_benchmark_frame_template_produces_valid_send_requests() {
        let template = SendTemplate::new("T", "broker-a", 11, None, b"hello", 1);
        let mut out = BytesMut::new();
        template.write(&mut out, 7, 1_700_000_000_123, UniqueId { run: 0xAB, sequence: 1 });
        template.write(&mut out, 123_456, 1_700_000_000_124, UniqueId { run: 0xAB, sequence: 2 });
        assert_eq!(out.len(), 2 * template.frame.len());
        let second = &out[template.frame.len()..];
        let header = header_of(second);
        assert_eq!(header["code"], 310);
        assert_eq!(header["opaque"], 1_000_123_456);
        assert_eq!(header["extFields"]["e"], "11");
        assert_eq!(header["extFields"]["g"], "1700000000124");
        let properties = header["extFields"]["i"].as_str().unwrap();
        let id = properties.strip_prefix("UNIQ_KEY\u{1}").unwrap().split('\u{2}').next().unwrap();
        assert_eq!(UniqueId::parse(id.as_bytes()), Some(UniqueId { run: 0xAB, sequence: 2 }));
        assert!(second.ends_with(b"hello"));
    }

    #[test]
    fn a_benchmark_message_id_is_unique_and_round_trips_its_send_time() {
        let begun = Duration::from_micros(3_600_000_123);
        let id = |connection, number| UniqueId::timed(7, begun, connection, number);
        let mut text = [0u8; 32];
        id(9, 70_000).write(&mut text);
        let read = UniqueId::parse(&text).unwrap();
        assert_eq!((read.run, read.begun()), (7, begun));
        assert_eq!(read.to_string().as_bytes(), text);
        assert!(id(9, 1) != id(9, 2) && id(9, 1) != id(8, 1));
    }

    #[test]
    fn responses_are_reassembled_from_partial_reads() {
        let reader = ResponseReader::new();
        let mut stream = BytesMut::new();
        let json = br#"{"code":14,"extFields":{"queueOffset":"42"},"flag":1,"opaque":1000000005}"#;
        let mut frame = Vec::new();
        put_frame(&mut frame, json, b"body");
        stream.extend_from_slice(&frame[..frame.len() - 1]);
        assert!(reader.next(&mut stream).unwrap().is_none());
        stream.extend_from_slice(&frame[frame.len() - 1..]);
        let answer = reader.next(&mut stream).unwrap().unwrap();
        assert_eq!((answer.code, answer.slot), (14, 5));
        assert_eq!(ext_number(&answer.header, "queueOffset"), Some(42));
        assert_eq!(&answer.body[..], b"body");
        assert!(reader.next(&mut stream).unwrap().is_none());
    }

    #[test]
    fn the_response_reader_skips_server_initiated_requests() {
        let mut stream = BytesMut::new();
        let mut frame = Vec::new();
        put_frame(&mut frame, br#"{"code":40,"flag":2,"opaque":3}"#, b"");
        put_frame(&mut frame, br#"{"code":0,"flag":1,"opaque":1000000000}"#, b"");
        stream.extend_from_slice(&frame);
        assert_eq!(ResponseReader::new().next(&mut stream).unwrap().unwrap().slot, 0);
    }

    #[test]
    fn the_response_reader_rejects_non_remoting_bytes() {
        let mut stream = BytesMut::from(&b"HTTP/1.1 400 Bad Request\r\n"[..]);
        assert!(ResponseReader::new().next(&mut stream).is_err());
    }

    #[test]
    fn each_message_of_a_batch_has_its_own_unique_id() {
        let (mut out, id) = (BytesMut::new(), UniqueId { run: 7, sequence: 9 });
        SendTemplate::new("T", "broker-a", 0, Some("T1"), b"hello", 2).write(&mut out, 0, 0, id);
        let messages = batch::decode(cut_frame(&mut out).unwrap().unwrap().1, 2).unwrap();
        let expected = [0, 1].map(|nth| format!("TAGS\x01T1\x02UNIQ_KEY\x01{}", id.in_batch(nth)));
        assert_ne!(expected[0], expected[1]);
        assert_eq!(Vec::from_iter(messages.into_iter().map(|it| it.properties)), expected);
    }
}
