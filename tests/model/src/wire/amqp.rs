//! The AMQP 0-9-1 frames that tests send and read. All but the handshake use channel 1.

/// The flag of a passive declare, which only inspects a queue.
pub const PASSIVE: u8 = 1;
/// The flag of a durable queue.
pub const DURABLE: u8 = 2;
/// The flag of an exclusive queue.
pub const EXCLUSIVE: u8 = 4;
/// The flag of a queue that is deleted when its last consumer leaves.
pub const AUTO_DELETE: u8 = 8;
/// The number of replies to [`opening`].
pub const OPENING_ANSWERS: usize = 4;

const FRAME_BYTES: u32 = 128 << 10;

/// Arguments by name. A value of digits is sent as a number.
pub type Arguments<'a> = &'a [(&'a str, &'a str)];

/// A message from a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delivery {
    /// The delivery tag.
    pub tag: u64,
    /// The flag `redelivered`.
    pub is_again: bool,
    /// The encoded message properties.
    pub header: Vec<u8>,
    /// The message body.
    pub body: Vec<u8>,
}

/// What a server sends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// The server closes the channel or the connection with this code.
    Closed(u16),
    /// A publisher confirm: the message's sequence number, and true for an ack or false for a nack.
    Confirm(u64, bool),
    /// A message for a consumer, or the reply to basic.get.
    Delivery(Delivery),
    /// An unroutable message was returned.
    Returned,
    /// A queue was declared and holds this many ready messages.
    Declared(u32),
    /// Another method, by its class and its number; or a heartbeat, with zeros.
    Other(u16, u16),
}

fn short(text: &str) -> Vec<u8> {
    [&[text.len() as u8][..], text.as_bytes()].concat()
}

fn long(bytes: &[u8]) -> Vec<u8> {
    [&(bytes.len() as u32).to_be_bytes()[..], bytes].concat()
}

fn table(arguments: Arguments<'_>) -> Vec<u8> {
    let field = |(name, value): &(&str, &str)| match value.parse::<i32>() {
        Ok(number) => [&short(name)[..], b"I", &number.to_be_bytes()].concat(),
        Err(_) => [&short(name)[..], b"S", &long(value.as_bytes())].concat(),
    };
    long(&Vec::from_iter(arguments.iter().flat_map(field)))
}

fn frame(kind: u8, channel: u8, parts: &[&[u8]]) -> Vec<u8> {
    [&[kind, 0, channel][..], &long(&parts.concat()), &[0xce]].concat()
}

/// A method with its encoded fields.
pub fn method(class: u8, number: u8, fields: &[&[u8]]) -> Vec<u8> {
    frame(1, u8::from(class != 10), &[&[0, class, 0, number], &fields.concat()])
}

/// The handshake without heartbeats, and the opening of channel 1.
pub fn opening((name, password): (&str, &str)) -> Vec<u8> {
    opening_with(&table(&[]), "PLAIN", format!("\0{name}\0{password}").as_bytes())
}

/// As [`opening`], with the client's encoded properties, and with its response for any mechanism.
pub fn opening_with(properties: &[u8], mechanism: &str, response: &[u8]) -> Vec<u8> {
    let start = method(10, 11, &[properties, &short(mechanism), &long(response), &short("en_US")]);
    let (tune, open) = (
        method(10, 31, &[&[0, 1], &FRAME_BYTES.to_be_bytes(), &[0, 0]]),
        method(10, 40, &[&short("/"), &[0, 0]]),
    );
    [b"AMQP\0\0\x09\x01".to_vec(), start, tune, open, method(20, 10, &[&[0]])].concat()
}

/// Confirms the server's close of channel 1, and reopens the channel.
pub fn reopen() -> Vec<u8> {
    [method(20, 41, &[]), method(20, 10, &[&[0]])].concat()
}

/// exchange.declare
pub fn declare_exchange(name: &str, kind: &str) -> Vec<u8> {
    declare_exchange_with(name, kind, &[])
}

/// exchange.declare, with arguments.
pub fn declare_exchange_with(name: &str, kind: &str, arguments: Arguments<'_>) -> Vec<u8> {
    method(40, 10, &[&[0, 0], &short(name), &short(kind), &[DURABLE], &table(arguments)])
}

/// exchange.delete
pub fn delete_exchange(name: &str) -> Vec<u8> {
    method(40, 20, &[&[0, 0], &short(name), &[0]])
}

/// exchange.bind
pub fn bind_exchange(destination: &str, source: &str, key: &str) -> Vec<u8> {
    method(40, 30, &[&[0, 0], &short(destination), &short(source), &short(key), &[0], &table(&[])])
}

/// queue.declare
pub fn declare_queue(name: &str, flags: u8, arguments: Arguments<'_>) -> Vec<u8> {
    method(50, 10, &[&[0, 0], &short(name), &[flags], &table(arguments)])
}

/// queue.bind
pub fn bind(queue: &str, exchange: &str, key: &str) -> Vec<u8> {
    bind_with(queue, exchange, key, &[])
}

/// queue.bind, with arguments.
pub fn bind_with(queue: &str, exchange: &str, key: &str, arguments: Arguments<'_>) -> Vec<u8> {
    method(
        50,
        20,
        &[&[0, 0], &short(queue), &short(exchange), &short(key), &[0], &table(arguments)],
    )
}

/// queue.purge
pub fn purge(queue: &str) -> Vec<u8> {
    method(50, 30, &[&[0, 0], &short(queue), &[0]])
}

/// queue.delete
pub fn delete_queue(queue: &str) -> Vec<u8> {
    method(50, 40, &[&[0, 0], &short(queue), &[0]])
}

/// basic.qos
pub fn prefetch(count: u16) -> Vec<u8> {
    method(60, 10, &[&[0; 4], &count.to_be_bytes(), &[0]])
}

/// basic.consume, with acknowledgements.
pub fn consume(queue: &str) -> Vec<u8> {
    consume_with(queue, "", &[])
}

/// As [`consume`], with a consumer tag and arguments.
pub fn consume_with(queue: &str, tag: &str, arguments: Arguments<'_>) -> Vec<u8> {
    method(60, 20, &[&[0, 0], &short(queue), &short(tag), &[0], &table(arguments)])
}

/// The encoded properties of a message with only a priority.
pub fn priority(priority: u8) -> [u8; 3] {
    [0x08, 0, priority]
}

/// basic.consume of the pseudo-queue for direct replies, and the encoded properties of a request that names it.
pub fn direct_reply_to() -> (Vec<u8>, Vec<u8>) {
    let name = short("amq.rabbitmq.reply-to");
    (
        method(60, 20, &[&[0, 0], &name, &short(""), &[2], &table(&[])]),
        [&[2, 0], &name[..]].concat(),
    )
}

/// basic.publish, mandatory, with its content.
pub fn publish(exchange: &str, key: &str, body: impl AsRef<[u8]>) -> Vec<u8> {
    publish_with(exchange, key, &[0, 0], body.as_ref())
}

/// As [`publish`], with encoded properties.
pub fn publish_with(exchange: &str, key: &str, properties: &[u8], body: &[u8]) -> Vec<u8> {
    let publish = method(60, 40, &[&[0, 0], &short(exchange), &short(key), &[1]]);
    let header = frame(2, 1, &[&[0, 60, 0, 0], &(body.len() as u64).to_be_bytes(), properties]);
    let parts = body.chunks(100_000).map(|part| frame(3, 1, &[part]));
    [publish, header].into_iter().chain(parts).flatten().collect()
}

/// basic.get, to be acknowledged.
pub fn get(queue: &str) -> Vec<u8> {
    method(60, 70, &[&[0, 0], &short(queue), &[0]])
}

/// basic.ack
pub fn ack(tag: u64) -> Vec<u8> {
    method(60, 80, &[&tag.to_be_bytes(), &[0]])
}

/// basic.reject
pub fn reject(tag: u64, requeues: bool) -> Vec<u8> {
    method(60, 90, &[&tag.to_be_bytes(), &[requeues.into()]])
}

/// confirm.select
pub fn select_confirms() -> Vec<u8> {
    method(85, 10, &[&[0]])
}

/// Consumes one frame from `input` and returns its payload.
fn payload<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let ([_, _, _, size @ ..], rest) = input.split_first_chunk::<7>()?;
    let (payload, rest) = rest.split_at_checked(u32::from_be_bytes(*size) as usize)?;
    assert_eq!(*rest.first()?, 0xce, "a frame has its end");
    *input = &rest[1..];
    Some(payload)
}

/// Consumes a content header and body from `input`. `fields` start with the delivery tag.
fn delivery(fields: &[u8], input: &mut &[u8]) -> Option<Delivery> {
    let (([_, _, _, _, size @ ..], header), mut body) =
        (payload(input)?.split_first_chunk::<12>()?, Vec::new());
    while (body.len() as u64) < u64::from_be_bytes(*size) {
        body.extend(payload(input)?);
    }
    let (tag, rest) = fields.split_first_chunk()?;
    Some(Delivery {
        tag: u64::from_be_bytes(*tag),
        is_again: rest[0] == 1,
        header: header.to_vec(),
        body,
    })
}

/// The first event in a server's bytes, and its length; none if it is not complete.
///
/// # Panics
/// If a frame is malformed.
pub fn decode(input: &[u8]) -> Option<(Event, usize)> {
    let mut rest = input;
    let ([_, class, _, number], fields) =
        payload(&mut rest)?.split_first_chunk().unwrap_or((&[0; 4], &[]));
    let behind_text = || &fields[1 + usize::from(fields[0])..];
    let event = match (class, number) {
        (10, 50) | (20, 40) => Event::Closed(u16::from_be_bytes(*fields.first_chunk()?)),
        (50, 11) => Event::Declared(u32::from_be_bytes(*behind_text().first_chunk()?)),
        (60, 50) => delivery(fields, &mut rest).map(|_| Event::Returned)?,
        (60, 60) => Event::Delivery(delivery(behind_text(), &mut rest)?),
        (60, 71) => Event::Delivery(delivery(fields, &mut rest)?),
        (60, 80 | 120) => Event::Confirm(u64::from_be_bytes(*fields.first_chunk()?), *number == 80),
        _ => Event::Other((*class).into(), (*number).into()),
    };
    Some((event, input.len() - rest.len()))
}
