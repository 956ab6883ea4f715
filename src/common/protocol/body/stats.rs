//! Offsets and rates of queues: the bodies whose maps are keyed by queue.
//!
//! These maps are written with plain objects as keys, because Java's tools read nothing else.
//! [`crate::fastjson::normalize`] makes the same text readable here.

use std::collections::BTreeMap;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::fastjson::{self, BodyError};
use crate::lenient;
use crate::queue::{QueueMap, write_json, write_queue_map};

/// The offsets of a topic's queue.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TopicOffset {
    /// Store time of the last message.
    #[serde(deserialize_with = "lenient::integer")]
    pub last_update_timestamp: i64,
    /// Offset of the next message.
    #[serde(deserialize_with = "lenient::integer")]
    pub max_offset: i64,
    /// Offset of the first message that is still stored.
    #[serde(deserialize_with = "lenient::integer")]
    pub min_offset: i64,
}

/// Response to `GET_TOPIC_STATS_INFO` (202).
#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TopicStatsTable {
    /// Offsets by queue.
    pub offset_table: QueueMap<TopicOffset>,
    /// Messages stored per second.
    pub topic_put_tps: f64,
}

impl TopicStatsTable {
    /// Writes fastjson's dialect.
    pub fn encode(&self) -> Bytes {
        let mut out = br#"{"offsetTable":"#.to_vec();
        write_queue_map(&mut out, &self.offset_table);
        out.extend_from_slice(br#","topicPutTps":"#);
        write_json(&mut out, &self.topic_put_tps);
        out.push(b'}');
        Bytes::from(out)
    }

    /// Decodes a broker's response.
    ///
    /// # Errors
    /// When the body is malformed.
    pub fn decode(body: &[u8]) -> Result<Self, BodyError> {
        fastjson::decode(body, "topic statistics")
    }
}

/// A group's progress in one queue.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct OffsetWrapper {
    /// Offset of the next message of the queue.
    #[serde(deserialize_with = "lenient::integer")]
    pub broker_offset: i64,
    /// Offset that the group has committed.
    #[serde(deserialize_with = "lenient::integer")]
    pub consumer_offset: i64,
    /// Store time of the last consumed message, zero if there is none.
    #[serde(deserialize_with = "lenient::integer")]
    pub last_timestamp: i64,
    /// Offset of the group's next pull.
    #[serde(deserialize_with = "lenient::integer")]
    pub pull_offset: i64,
}

/// Response to `GET_CONSUME_STATS` (208).
#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ConsumeStats {
    /// Messages consumed per second.
    pub consume_tps: f64,
    /// Progress by queue.
    pub offset_table: QueueMap<OffsetWrapper>,
}

impl ConsumeStats {
    /// Writes fastjson's dialect.
    pub fn encode(&self) -> Bytes {
        let mut out = br#"{"consumeTps":"#.to_vec();
        write_json(&mut out, &self.consume_tps);
        out.extend_from_slice(br#","offsetTable":"#);
        write_queue_map(&mut out, &self.offset_table);
        out.push(b'}');
        Bytes::from(out)
    }

    /// Decodes a broker's response.
    ///
    /// # Errors
    /// When the body is malformed.
    pub fn decode(body: &[u8]) -> Result<Self, BodyError> {
        fastjson::decode(body, "consumption statistics")
    }

    /// Number of messages in all queues that are not consumed yet.
    pub fn total_diff(&self) -> i64 {
        self.offset_table.0.values().map(|queue| queue.broker_offset - queue.consumer_offset).sum()
    }
}

/// Response to `GET_BROKER_CONSUME_STATS` (317): the progress of every consumer group.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ConsumeStatsList {
    /// Address of the broker that answered.
    pub broker_addr: String,
    /// One table for each topic of a group, by group.
    pub groups: BTreeMap<String, Vec<ConsumeStats>>,
    /// Number of messages in all queues of all groups that are not consumed yet.
    pub total_diff: i64,
}

impl ConsumeStatsList {
    /// Writes fastjson's dialect: a list of maps, each with one group.
    pub fn encode(&self) -> Bytes {
        let mut out = br#"{"brokerAddr":"#.to_vec();
        write_json(&mut out, &self.broker_addr);
        out.extend_from_slice(br#","consumeStatsList":["#);
        for (index, (group, tables)) in self.groups.iter().enumerate() {
            out.extend_from_slice(if index > 0 { b",{" } else { b"{" });
            write_json(&mut out, group);
            out.extend_from_slice(b":[");
            for (index, table) in tables.iter().enumerate() {
                if index > 0 {
                    out.push(b',');
                }
                out.extend_from_slice(&table.encode());
            }
            out.extend_from_slice(b"]}");
        }
        out.extend_from_slice(br#"],"totalDiff":"#);
        write_json(&mut out, &self.total_diff);
        out.extend_from_slice(br#","totalInflightDiff":0}"#);
        Bytes::from(out)
    }

    /// Decodes a broker's response.
    ///
    /// # Errors
    /// When the body is malformed.
    pub fn decode(body: &[u8]) -> Result<Self, BodyError> {
        #[derive(Default, Deserialize)]
        #[serde(rename_all = "camelCase", default)]
        struct Read {
            broker_addr: String,
            consume_stats_list: Vec<BTreeMap<String, Vec<ConsumeStats>>>,
            total_diff: i64,
        }
        let read: Read = fastjson::decode(body, "consumption statistics of all groups")?;
        let groups = read.consume_stats_list.into_iter().flatten().collect();
        Ok(ConsumeStatsList { broker_addr: read.broker_addr, groups, total_diff: read.total_diff })
    }
}

/// The counts of one period in [`BrokerStatsData`].
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BrokerStatsItem {
    /// Average value per recorded event.
    pub avgpt: f64,
    /// Sum over the period.
    pub sum: i64,
    /// Rate per second.
    pub tps: f64,
}

/// Response to `VIEW_BROKER_STATS_DATA` (315): one metric over the last minute, hour and day.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BrokerStatsData {
    /// The last 24 hours.
    pub stats_day: BrokerStatsItem,
    /// The last hour.
    pub stats_hour: BrokerStatsItem,
    /// The last minute.
    pub stats_minute: BrokerStatsItem,
}

impl crate::fastjson::JsonBody for BrokerStatsData {
    const WHAT: &'static str = "broker statistics";
}

/// New offsets by queue: the response to reset request 222, and the body of request 220.
#[derive(Debug, Clone, PartialEq, Eq, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ResetOffsetBody {
    /// New offset by queue.
    pub offset_table: QueueMap<i64>,
}

impl ResetOffsetBody {
    /// Writes fastjson's dialect.
    pub fn encode(&self) -> Bytes {
        let mut out = br#"{"offsetTable":"#.to_vec();
        write_queue_map(&mut out, &self.offset_table);
        out.push(b'}');
        Bytes::from(out)
    }

    /// Reads a broker's body.
    ///
    /// # Errors
    /// When the body is malformed.
    pub fn decode(body: &[u8]) -> Result<Self, BodyError> {
        fastjson::decode(body, "table of offsets")
    }
}

/// A string-to-string map: the response to requests 28, 219 and 103.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct KvTable {
    #[serde(deserialize_with = "lenient::null_default")]
    pub table: BTreeMap<String, String>,
}

impl crate::fastjson::JsonBody for KvTable {
    const WHAT: &'static str = "table of keys and values";
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::queue::MessageQueue;

    fn queue(queue_id: i32) -> MessageQueue {
        MessageQueue { broker_name: "b".into(), queue_id, topic: "t".into() }
    }

    #[test]
    fn topic_stats_round_trip_with_queues_as_json_keys() {
        let table = TopicStatsTable {
            offset_table: QueueMap(
                [
                    (queue(0), TopicOffset { max_offset: 5, ..TopicOffset::default() }),
                    (queue(1), TopicOffset::default()),
                ]
                .into(),
            ),
            topic_put_tps: 0.0,
        };
        let text = table.encode();
        assert_eq!(
            text,
            r#"{"offsetTable":{{"brokerName":"b","queueId":0,"topic":"t"}:{"lastUpdateTimestamp":0,"maxOffset":5,"minOffset":0},{"brokerName":"b","queueId":1,"topic":"t"}:{"lastUpdateTimestamp":0,"maxOffset":0,"minOffset":0}},"topicPutTps":0.0}"#
        );
        assert_eq!(TopicStatsTable::decode(&text).unwrap(), table);
        assert_eq!(
            TopicStatsTable::decode(br#"{"offsetTable":{}}"#).unwrap().offset_table.0.len(),
            0
        );
    }

    #[test]
    fn consume_stats_round_trip() {
        let wrapper = OffsetWrapper {
            broker_offset: 10,
            consumer_offset: 8,
            last_timestamp: 3,
            pull_offset: 9,
        };
        let stats =
            ConsumeStats { consume_tps: 1.5, offset_table: QueueMap([(queue(7), wrapper)].into()) };
        let text = stats.encode();
        assert!(text.starts_with(br#"{"consumeTps":1.5,"offsetTable":{{"brokerName":"b""#));
        let read = ConsumeStats::decode(&text).unwrap();
        assert_eq!(read, stats);
        assert_eq!(read.total_diff(), 2);
    }

    #[test]
    fn consume_stats_of_all_groups_encode_as_a_list_of_maps() {
        let mut list = ConsumeStatsList { broker_addr: "b:1".into(), ..Default::default() };
        assert_eq!(
            list.encode(),
            r#"{"brokerAddr":"b:1","consumeStatsList":[],"totalDiff":0,"totalInflightDiff":0}"#
        );
        list.groups.insert("g".into(), vec![ConsumeStats::default(); 2]);
        list.groups.insert("h".into(), vec![ConsumeStats::default()]);
        let one = r#"{"consumeTps":0.0,"offsetTable":{}}"#;
        let groups = format!(r#"[{{"g":[{one},{one}]}},{{"h":[{one}]}}]"#);
        let text = String::from_utf8(list.encode().to_vec()).unwrap();
        assert!(text.contains(&groups), "{text}");
        assert_eq!(ConsumeStatsList::decode(text.as_bytes()).unwrap(), list);
    }

    #[test]
    fn the_json_body_of_an_offset_reset_round_trips() {
        let body = ResetOffsetBody { offset_table: QueueMap([(queue(0), 123)].into()) };
        assert_eq!(
            body.encode(),
            r#"{"offsetTable":{{"brokerName":"b","queueId":0,"topic":"t"}:123}}"#
        );
        assert_eq!(ResetOffsetBody::decode(&body.encode()).unwrap(), body);
    }

    #[test]
    fn an_offset_table_key_that_is_not_a_message_queue_is_rejected() {
        assert!(ResetOffsetBody::decode(br#"{"offsetTable":{{"x":1}:123}}"#).is_err());
        assert!(ResetOffsetBody::decode(br#"{"offsetTable":{5:123}}"#).is_err());
    }
}
