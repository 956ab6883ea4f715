//! Batched acks of popped messages (request 200151).

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize, Serialize};

use crate::fastjson::JsonBody;
use crate::lenient;

/// The request's body.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BatchAckBody {
    /// The broker that has the messages.
    #[serde(deserialize_with = "lenient::null_default")]
    pub broker_name: String,
    /// The acks, grouped by POP request and queue.
    #[serde(deserialize_with = "lenient::null_default")]
    pub acks: Vec<BatchAck>,
}

/// Acks for messages that one POP request returned from one queue. Fields are serialized with short names; the long
/// names are accepted too.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BatchAck {
    #[serde(rename = "c", alias = "consumerGroup", deserialize_with = "lenient::null_default")]
    pub consumer_group: String,
    /// The topic that the consumer named.
    #[serde(rename = "t", alias = "topic", deserialize_with = "lenient::null_default")]
    pub topic: String,
    /// `0` if the messages came from the topic itself, `1` if from its retry topic.
    #[serde(rename = "r", alias = "retry", deserialize_with = "lenient::null_default")]
    pub retry: String,
    /// The start offset in the messages' handles.
    #[serde(rename = "so", alias = "startOffset")]
    pub start_offset: i64,
    #[serde(rename = "q", alias = "queueId")]
    pub queue_id: i32,
    /// The `reviveQid` in the messages' handles.
    #[serde(rename = "rq", alias = "reviveQueueId")]
    pub revive_queue_id: i32,
    /// The pop time in the messages' handles.
    #[serde(rename = "pt", alias = "popTime")]
    pub pop_time_ms: i64,
    /// The invisible time in the messages' handles.
    #[serde(rename = "it", alias = "invisibleTime")]
    pub invisible_ms: i64,
    /// Base64 bitmap of the acked offsets, relative to the start offset, in the layout of Java's `BitSet`.
    #[serde(rename = "b", alias = "bitSet", deserialize_with = "lenient::null_default")]
    pub bits: String,
}

impl JsonBody for BatchAckBody {
    const WHAT: &'static str = "list of acknowledgements";
}

impl BatchAck {
    /// Encodes offsets relative to the start offset as a bitmap.
    pub fn bits_of(distances: &[u32]) -> String {
        let bytes = distances.iter().max().map_or(0, |last| *last as usize / 8 + 1);
        let mut bits = vec![0_u8; bytes];
        distances.iter().for_each(|at| bits[*at as usize / 8] |= 1 << (at % 8));
        STANDARD.encode(bits)
    }

    /// Decodes the bitmap into at most `messages_max` offsets relative to the start offset. Returns `None` for invalid
    /// Base64.
    pub fn distances(&self, messages_max: usize) -> Option<Vec<u32>> {
        let bytes = STANDARD.decode(&self.bits).ok()?;
        let bits = (0_u32..).zip(&bytes).flat_map(|(at, byte)| {
            (0..8).filter(move |bit| byte & 1 << bit != 0).map(move |bit| at * 8 + bit)
        });
        Some(bits.take(messages_max).collect())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_ack_decodes_with_short_or_long_field_names() {
        let short = br#"{"brokerName":"b","acks":[{"c":"g","t":"T","r":"1","so":7,"q":2,"rq":3,"pt":5,"it":60,"b":"BQE="}]}"#;
        let long = br#"{"brokerName":"b","acks":[{"consumerGroup":"g","topic":"T","retry":"1","startOffset":7,"queueId":2,"reviveQueueId":3,"popTime":5,"invisibleTime":60,"bitSet":"BQE="}]}"#;
        let body = BatchAckBody::decode(short).unwrap();
        assert_eq!(BatchAckBody::decode(long).unwrap(), body);
        assert_eq!(body.encode(), &short[..]);
        assert_eq!((body.acks[0].start_offset, body.acks[0].queue_id), (7, 2));
        assert_eq!(body.acks[0].distances(32), Some(vec![0, 2, 8]));
        assert_eq!(body.acks[0].distances(2), Some(vec![0, 2]));
        assert_eq!(BatchAck::bits_of(&[0, 2, 8]), body.acks[0].bits);
    }

    #[test]
    fn a_batch_ack_with_an_invalid_bit_set_is_rejected() {
        let ack = BatchAck { bits: "?".into(), ..BatchAck::default() };
        assert_eq!(ack.distances(32), None);
    }
}
