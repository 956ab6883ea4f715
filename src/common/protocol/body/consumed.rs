//! A consumer group's progress in a topic: the responses to requests 221, 223, 303 and 345.
//!
//! An empty table is written too, because Java's tools read it without a check.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::fastjson::{self, BodyError, JsonBody};
use crate::heartbeat::SubscriptionData;
use crate::lenient;
use crate::queue::{MessageQueue, QueueMap, write_json, write_queue_map};

/// The offsets that consumers report.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ConsumerStatusBody {
    /// In a broker's response (request 223): each client's offsets, by client id.
    #[serde(deserialize_with = "lenient::null_default")]
    pub consumer_table: BTreeMap<String, QueueMap<i64>>,
    /// In a client's response (request 221): that client's offsets.
    pub message_queue_table: QueueMap<i64>,
}

impl ConsumerStatusBody {
    /// Writes fastjson's dialect.
    pub fn encode(&self) -> Bytes {
        let mut out = br#"{"consumerTable":{"#.to_vec();
        for (index, (client_id, offsets)) in self.consumer_table.iter().enumerate() {
            if index > 0 {
                out.push(b',');
            }
            write_json(&mut out, client_id);
            out.push(b':');
            write_queue_map(&mut out, offsets);
        }
        out.extend_from_slice(br#"},"messageQueueTable":"#);
        write_queue_map(&mut out, &self.message_queue_table);
        out.push(b'}');
        Bytes::from(out)
    }

    /// Decodes a client's or a broker's response.
    ///
    /// # Errors
    /// When the body is malformed.
    pub fn decode(body: &[u8]) -> Result<Self, BodyError> {
        fastjson::decode(body, "table of consumers' offsets")
    }
}

/// The times between which a queue's messages were stored, and up to which a group has consumed them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct QueueTimeSpan {
    /// Store time of the last consumed message, or of the first message if none is consumed.
    pub consume_time_stamp: i64,
    /// Age of the first message that is not consumed, zero if there is none.
    pub delay_time: i64,
    /// Store time of the last message; -1 if there is none.
    pub max_time_stamp: i64,
    pub message_queue: MessageQueue,
    /// Store time of the first message; -1 if there is none.
    pub min_time_stamp: i64,
}

/// Response to `QUERY_CONSUME_TIME_SPAN` (303).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ConsumeTimeSpanBody {
    /// One time span per queue of the topic.
    #[serde(deserialize_with = "lenient::null_default")]
    pub consume_time_span_set: Vec<QueueTimeSpan>,
}

impl JsonBody for ConsumeTimeSpanBody {
    const WHAT: &'static str = "list of queue time spans";
}

/// Response to request 345: a group's subscription to a topic.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SubscriptionBody {
    #[serde(deserialize_with = "lenient::null_default")]
    pub group: String,
    /// The subscription, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subscription_data: Option<SubscriptionData>,
    #[serde(deserialize_with = "lenient::null_default")]
    pub topic: String,
}

impl JsonBody for SubscriptionBody {
    const WHAT: &'static str = "subscription of a group";
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn consumer_status_round_trips_with_queues_as_json_keys() {
        let queue = MessageQueue { broker_name: "b".into(), queue_id: 1, topic: "t".into() };
        let offsets = QueueMap([(queue, 7)].into());
        let body = ConsumerStatusBody {
            consumer_table: [("one".into(), offsets.clone()), ("two".into(), offsets)].into(),
            ..ConsumerStatusBody::default()
        };
        let map = r#"{{"brokerName":"b","queueId":1,"topic":"t"}:7}"#;
        let text =
            format!(r#"{{"consumerTable":{{"one":{map},"two":{map}}},"messageQueueTable":{{}}}}"#);
        assert_eq!(body.encode(), text);
        assert_eq!(ConsumerStatusBody::decode(text.as_bytes()).unwrap(), body);
        let of_java = format!(r#"{{"consumerTable":null,"messageQueueTable":{map}}}"#);
        let read = ConsumerStatusBody::decode(of_java.as_bytes()).unwrap();
        assert_eq!(read.message_queue_table, body.consumer_table["one"]);
    }
}
