//! A message's property string: `key \u0001 value \u0002 key \u0001 value \u0002 …`.
//!
//! Reading follows Java's reader. The last separator may be missing, a part without a key or value is skipped, and of
//! two entries with the same key the last one counts. Writing never produces an entry that such a reader would skip.

use bytes::{BufMut, BytesMut};

use crate::short_search::find;

/// Separates a key from its value.
pub const NAME_VALUE_SEPARATOR: u8 = 1;
/// Ends an entry.
pub const PROPERTY_SEPARATOR: u8 = 2;
/// Maximum size of a property string, whose length a record stores as a signed 16-bit number.
pub const PROPERTIES_BYTES_MAX: usize = i16::MAX as usize;

/// User keys, separated by one blank.
pub const KEYS: &str = "KEYS";
pub const TAGS: &str = "TAGS";
/// Whether the producer waits for the store.
pub const WAIT: &str = "WAIT";
/// Delay level, 1 to 18.
pub const DELAY: &str = "DELAY";
/// Original topic of a message in a retry topic.
pub const RETRY_TOPIC: &str = "RETRY_TOPIC";
/// On a consumer group's retry or dead-letter copy: the topic from which the group consumed the message, if that
/// differs from `RETRY_TOPIC`. A raftmq extension.
pub const CONSUMED_FROM: &str = "CONSUMED_FROM";
/// Real destination of a delayed or half message.
pub const REAL_TOPIC: &str = "REAL_TOPIC";
/// Queue of [`REAL_TOPIC`].
pub const REAL_QID: &str = "REAL_QID";
/// Marks a half message.
pub const TRAN_MSG: &str = "TRAN_MSG";
/// Producer group of a half message.
pub const PGROUP: &str = "PGROUP";
/// Unique id from the producer's client, which users call the message id.
pub const UNIQ_KEY: &str = "UNIQ_KEY";
/// Id of the first message in a retry chain.
pub const ORIGIN_MESSAGE_ID: &str = "ORIGIN_MESSAGE_ID";
/// Number of attempts so far, on a message that its consumer has sent back as a new message.
pub const RECONSUME_TIME: &str = "RECONSUME_TIME";
/// Maximal number of attempts, on a message that its consumer has sent back as a new message.
pub const MAX_RECONSUME_TIMES: &str = "MAX_RECONSUME_TIMES";
/// Region of the broker.
pub const MSG_REGION: &str = "MSG_REGION";
/// Whether message trace is on.
pub const TRACE_ON: &str = "TRACE_ON";
pub const TRANSACTION_ID: &str = "__transactionId__";
/// Number of transaction status checks made for a half message.
pub const TRANSACTION_CHECK_TIMES: &str = "TRANSACTION_CHECK_TIMES";
/// Age of a half message at its first transaction status check.
pub const CHECK_IMMUNITY_TIME_IN_SECONDS: &str = "CHECK_IMMUNITY_TIME_IN_SECONDS";
/// Cluster of the broker that stored a request of request-reply.
pub const CLUSTER: &str = "CLUSTER";
/// Pairs a reply with its request.
pub const CORRELATION_ID: &str = "CORRELATION_ID";
/// Client that waits for a reply.
pub const REPLY_TO_CLIENT: &str = "REPLY_TO_CLIENT";
/// How long a request waits for its reply.
pub const TTL: &str = "TTL";
/// `reply` on the answer in request-reply.
pub const MSG_TYPE: &str = "MSG_TYPE";
/// When a broker handed a reply to the client that waits for it.
pub const PUSH_REPLY_TIME: &str = "PUSH_REPLY_TIME";
/// Check point of a popped message.
pub const POP_CK: &str = "POP_CK";
/// When a message was popped first, in milliseconds since the Unix epoch.
pub const FIRST_POP_TIME: &str = "1ST_POP_TIME";
/// The consumer group for which a copy in a retry topic is meant.
pub const ORIGIN_GROUP: &str = "ORIGIN_GROUP";
/// Relative delay in seconds.
pub const TIMER_DELAY_SEC: &str = "TIMER_DELAY_SEC";
/// Relative delay in milliseconds.
pub const TIMER_DELAY_MS: &str = "TIMER_DELAY_MS";
/// Absolute delivery time in milliseconds.
pub const TIMER_DELIVER_MS: &str = "TIMER_DELIVER_MS";
/// The lite topic to which a message belongs, see [`super::lite_topic`].
pub const LITE_TOPIC: &str = "__LITE_TOPIC";
/// The light queues that a message enters, see [`super::light_queue`].
pub const INNER_MULTI_DISPATCH: &str = "INNER_MULTI_DISPATCH";
/// The message's offset in each of its light queues.
pub const INNER_MULTI_QUEUE_OFFSET: &str = "INNER_MULTI_QUEUE_OFFSET";
/// When a message that waits in the timer topic is due, in milliseconds since the Unix epoch.
pub const TIMER_OUT_MS: &str = "TIMER_OUT_MS";
/// Topic from which a message was moved to its dead letter topic.
pub const DLQ_ORIGIN_TOPIC: &str = "DLQ_ORIGIN_TOPIC";
/// Id of a message before it was moved to its dead letter topic.
pub const DLQ_ORIGIN_MESSAGE_ID: &str = "DLQ_ORIGIN_MESSAGE_ID";
/// The message group: messages with the same one are consumed in order.
pub const SHARDING_KEY: &str = "__SHARDINGKEY";
/// The message's priority. Higher numbers come first.
pub const PRIORITY: &str = "_SYS_MSG_PRIORITY_";

/// The entries in order of appearance.
pub fn iter(properties: &[u8]) -> Iter<'_> {
    Iter { rest: properties }
}

/// See [`iter`].
#[derive(Debug, Clone)]
pub struct Iter<'a> {
    rest: &'a [u8],
}

impl<'a> Iterator for Iter<'a> {
    type Item = (&'a [u8], &'a [u8]);

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        while !self.rest.is_empty() {
            let entry = match find(self.rest, [PROPERTY_SEPARATOR]) {
                Some(end) => {
                    let entry = &self.rest[..end];
                    self.rest = &self.rest[end + 1..];
                    entry
                }
                None => std::mem::take(&mut self.rest),
            };
            if let Some(middle) = find(entry, [NAME_VALUE_SEPARATOR])
                && middle > 0
                && middle + 1 < entry.len()
            {
                return Some((&entry[..middle], &entry[middle + 1..]));
            }
        }
        None
    }
}

/// Value of `key`, if it exists and is valid text.
pub fn get<'a>(properties: &'a [u8], key: &str) -> Option<&'a str> {
    let value = iter(properties).filter(|(name, _)| *name == key.as_bytes()).last()?.1;
    std::str::from_utf8(value).ok()
}

/// The properties that an index needs, found in one pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Indexed<'a> {
    /// [`TAGS`].
    pub tags: Option<&'a str>,
    /// [`KEYS`] as one text. [`Indexed::each_key`] splits it.
    pub keys: Option<&'a str>,
    /// [`UNIQ_KEY`].
    pub unique_key: Option<&'a str>,
}

impl<'a> Indexed<'a> {
    /// Extracts the indexed properties from a property string.
    pub fn of(properties: &'a [u8]) -> Self {
        let mut found = Self::default();
        for (name, value) in iter(properties) {
            let slot = match name {
                b"TAGS" => &mut found.tags,
                b"KEYS" => &mut found.keys,
                b"UNIQ_KEY" => &mut found.unique_key,
                _ => continue,
            };
            *slot = std::str::from_utf8(value).ok();
        }
        found
    }

    /// Returns the individual keys in [`KEYS`].
    pub fn each_key(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        self.keys.unwrap_or_default().split(' ').filter(|key| !key.is_empty())
    }

    /// Tag hash of the message.
    pub fn tags_code(&self) -> i64 {
        self.tags.map_or(0, super::tags::tags_code)
    }
}

/// Notes the destination of a message that waits in another topic.
pub fn append_destination(properties: &mut BytesMut, topic: &str, queue_id: i32) {
    append(properties, REAL_TOPIC, topic);
    append(properties, REAL_QID, &queue_id.to_string());
}

/// The topic and queue that [`append_destination`] noted.
pub fn destination(properties: &[u8]) -> Option<(&str, i32)> {
    Some((get(properties, REAL_TOPIC)?, get(properties, REAL_QID)?.parse().ok()?))
}

/// Appends one entry, and first the separator of the entry before if it is missing. An entry with
/// an empty key or value, or with a separator in one of them, cannot be represented and is left
/// out.
#[inline]
pub fn append(properties: &mut BytesMut, key: &str, value: &str) {
    let separates =
        |text: &str| find(text.as_bytes(), [NAME_VALUE_SEPARATOR, PROPERTY_SEPARATOR]).is_some();
    if key.is_empty() || value.is_empty() || separates(key) || separates(value) {
        return;
    }
    if properties.last().is_some_and(|last| *last != PROPERTY_SEPARATOR) {
        properties.extend_from_slice(&[PROPERTY_SEPARATOR]);
    }
    properties.reserve(key.len() + value.len() + 2);
    properties.extend_from_slice(key.as_bytes());
    properties.extend_from_slice(&[NAME_VALUE_SEPARATOR]);
    properties.extend_from_slice(value.as_bytes());
    properties.extend_from_slice(&[PROPERTY_SEPARATOR]);
}

/// A copy of the properties without the entries of `keys`.
pub fn without(properties: &[u8], keys: &[&str]) -> BytesMut {
    let mut out = BytesMut::with_capacity(properties.len() + 1);
    for (name, value) in iter(properties) {
        if keys.iter().any(|key| key.as_bytes() == name) {
            continue;
        }
        out.put_slice(name);
        out.put_u8(NAME_VALUE_SEPARATOR);
        out.put_slice(value);
        out.put_u8(PROPERTY_SEPARATOR);
    }
    out
}

/// A copy of the properties with `key` set to `value`.
pub fn with(properties: &[u8], key: &str, value: &str) -> BytesMut {
    let mut out = without(properties, &[key]);
    append(&mut out, key, value);
    out
}

/// Builds a property string.
#[derive(Debug, Clone, Default)]
pub struct PropertiesBuilder {
    text: BytesMut,
}

impl PropertiesBuilder {
    /// An empty builder.
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends one entry like [`append`].
    pub fn put(&mut self, key: &str, value: &str) -> &mut Self {
        append(&mut self.text, key, value);
        self
    }

    /// The complete property string.
    pub fn build(self) -> bytes::Bytes {
        self.text.freeze()
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn malformed_and_duplicate_properties_are_parsed_as_in_java() {
        let text = b"A\x011\x02\x02B\x02\x01x\x02C\x01\x02TAGS\x01t\x02A\x012";
        let entries: Vec<_> = iter(text).collect();
        assert_eq!(entries, [(&b"A"[..], &b"1"[..]), (b"TAGS", b"t"), (b"A", b"2")]);
        assert_eq!(get(text, "A"), Some("2"), "the last one counts");
        assert_eq!(get(text, "B"), None);
    }

    #[test]
    fn tags_and_keys_are_extracted_from_properties_for_indexing() {
        let text = b"KEYS\x01k1  k2\x02UNIQ_KEY\x01u\x02TAGS\x01TagA\x02";
        let found = Indexed::of(text);
        assert_eq!(found.tags, Some("TagA"));
        assert_eq!(found.tags_code(), 2_598_919);
        assert_eq!(found.unique_key, Some("u"));
        assert_eq!(found.each_key().collect::<Vec<_>>(), ["k1", "k2"]);
        assert_eq!(Indexed::of(b"").tags_code(), 0);
    }

    #[test]
    fn replacing_one_property_keeps_the_others() {
        let changed = with(b"A\x011\x02B\x012", "A", "9");
        assert_eq!(get(&changed, "A"), Some("9"));
        assert_eq!(get(&changed, "B"), Some("2"));
        assert_eq!(iter(&changed).count(), 2);
    }

    proptest! {
        #[test]
        fn message_properties_round_trip(
            entries in prop::collection::vec(("[a-zA-Z_]{1,8}", "[^\u{1}\u{2}]{1,20}"), 0..10)
        ) {
            let mut builder = PropertiesBuilder::new();
            for (key, value) in &entries {
                builder.put(key, value);
            }
            let text = builder.build();
            let read: Vec<_> = iter(&text)
                .map(|(key, value)| {
                    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
                    (text(key), text(value))
                })
                .collect();
            prop_assert_eq!(read, entries);
        }

        #[test]
        fn property_parsing_never_panics_on_arbitrary_bytes(text in prop::collection::vec(0u8..6, 0..60)) {
            for (key, value) in iter(&text) {
                prop_assert!(!key.is_empty() && !value.is_empty());
            }
        }
    }
}
