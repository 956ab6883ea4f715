//! Messages as consumers get them, and the formats in which remoting carries them.

use std::collections::BTreeMap;

const MAGIC: i64 = 0xDAA3_20A7;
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

/// Decodes the records in a response body. Returns `None` if a record is malformed.
pub fn decode(bytes: &[u8]) -> Option<Vec<Record>> {
    let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
    let records = StoredRecord::decode_all(bytes)?.into_iter().map(|stored| Record {
        topic: text(stored.topic),
        queue: stored.queue_id as usize,
        offset: stored.queue_offset,
        position: stored.position,
        attempt: stored.reconsume_times as u32,
        body: text(stored.body),
        properties: stored.properties(),
    });
    Some(records.collect())
}

/// A message in the format of the CommitLog, in which pulls and pops return it.
#[derive(Debug, Clone, Copy)]
pub struct StoredRecord<'a> {
    pub topic: &'a [u8],
    pub queue_id: i32,
    pub queue_offset: i64,
    pub position: i64,
    pub store_timestamp_ms: i64,
    pub reconsume_times: i32,
    pub body: &'a [u8],
    properties: &'a [u8],
}

impl StoredRecord<'_> {
    /// Splits a response body into its records. Returns `None` if one is truncated or lacks the magic number.
    pub fn decode_all(mut bytes: &[u8]) -> Option<Vec<StoredRecord<'_>>> {
        let mut records = Vec::new();
        while !bytes.is_empty() {
            let total = usize::try_from(Reader(bytes).number(4)?).ok()?;
            records.push(Reader(bytes.split_off(..total)?).record()?);
        }
        Some(records)
    }

    pub fn properties(&self) -> BTreeMap<String, String> {
        let text = String::from_utf8_lossy(self.properties);
        let pairs = text.split('\u{2}').filter_map(|pair| pair.split_once('\u{1}'));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }
}

struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn number(&mut self, bytes: usize) -> Option<i64> {
        Some(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | i64::from(*byte)))
    }

    fn field(&mut self, length_bytes: usize) -> Option<&'a [u8]> {
        let length = usize::try_from(self.number(length_bytes)?).ok()?;
        self.take(length)
    }

    /// Skips a host, and returns the timestamp before it.
    fn timestamp_and_host(&mut self, is_v6: bool) -> Option<i64> {
        let timestamp_ms = self.number(8)?;
        self.take(if is_v6 { 20 } else { 8 })?;
        Some(timestamp_ms)
    }

    fn record(mut self) -> Option<StoredRecord<'a>> {
        let (_size, magic, _checksum) = (self.take(4)?, self.number(4)?, self.take(4)?);
        let (queue_id, _flag) = (self.number(4)? as i32, self.take(4)?);
        let (queue_offset, position, sys_flag) =
            (self.number(8)?, self.number(8)?, self.number(4)?);
        self.timestamp_and_host(sys_flag & FLAG_BORN_HOST_V6 != 0)?;
        let store_timestamp_ms = self.timestamp_and_host(sys_flag & FLAG_STORE_HOST_V6 != 0)?;
        let (reconsume_times, _prepared_offset) = (self.number(4)? as i32, self.take(8)?);
        let (body, topic, properties) = (self.field(4)?, self.field(1)?, self.field(2)?);
        (magic == MAGIC).then_some(StoredRecord {
            topic,
            queue_id,
            queue_offset,
            position,
            store_timestamp_ms,
            reconsume_times,
            body,
            properties,
        })
    }
}
