//! Messages as consumers get them, and the formats in which remoting carries them.

use std::collections::BTreeMap;

const FLAG_BORN_HOST_V6: i64 = 0x10;
const FLAG_STORE_HOST_V6: i64 = 0x20;

pub type Properties = BTreeMap<String, String>;

/// A message that a broker has handed out.
#[derive(Debug, Clone, Default)]
pub struct Record {
    pub topic: String,
    pub queue: usize,
    pub offset: i64,
    /// The log position, which identifies the message in a send-back request.
    pub position: i64,
    /// The number of earlier deliveries to the consumer group.
    pub attempt: u32,
    pub body: String,
    pub properties: Properties,
}

impl Record {
    pub fn property(&self, name: &str) -> Option<&str> {
        self.properties.get(name).map(String::as_str)
    }
}

pub fn encode_properties(properties: &Properties) -> String {
    properties.iter().flat_map(|(name, value)| [name, "\u{1}", value, "\u{2}"]).collect()
}

/// One message of a batch.
pub fn encode_element(body: &str, properties: &Properties) -> Vec<u8> {
    let properties = encode_properties(properties);
    let total = 22 + body.len() + properties.len();
    let mut bytes = [total, 0, 0, 0, body.len()].map(|field| (field as u32).to_be_bytes()).concat();
    bytes.extend(body.as_bytes());
    bytes.extend((properties.len() as u16).to_be_bytes());
    bytes.extend(properties.as_bytes());
    bytes
}

/// Decodes the records in a response body. Returns `None` if a record is truncated.
pub fn decode(mut bytes: &[u8]) -> Option<Vec<Record>> {
    let mut records = Vec::new();
    while !bytes.is_empty() {
        let total = usize::try_from(Reader(bytes).number(4)?).ok()?;
        let (record, rest) = bytes.split_at_checked(total)?;
        records.push(Reader(record).record()?);
        bytes = rest;
    }
    Some(records)
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn number(&mut self, bytes: usize) -> Option<i64> {
        Some(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | i64::from(*byte)))
    }

    fn text(&mut self, length_bytes: usize) -> Option<String> {
        let length = usize::try_from(self.number(length_bytes)?).ok()?;
        Some(String::from_utf8_lossy(self.take(length)?).into_owned())
    }

    fn record(mut self) -> Option<Record> {
        // Size, magic and checksum.
        self.take(12)?;
        let (queue, _flag) = (self.number(4)? as usize, self.number(4)?);
        let (offset, position, sys_flag) = (self.number(8)?, self.number(8)?, self.number(4)?);
        for is_v6 in [FLAG_BORN_HOST_V6, FLAG_STORE_HOST_V6].map(|flag| sys_flag & flag != 0) {
            // A timestamp and a host.
            self.take(if is_v6 { 28 } else { 16 })?;
        }
        let (attempt, _prepared_offset) = (self.number(4)? as u32, self.number(8)?);
        let (body, topic, properties) = (self.text(4)?, self.text(1)?, self.text(2)?);
        let pairs = properties.split('\u{2}').filter_map(|pair| pair.split_once('\u{1}'));
        let properties = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Some(Record { topic, queue, offset, position, attempt, body, properties })
    }
}
