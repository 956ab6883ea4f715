//! A consumer's status report: the response to `GET_CONSUMER_RUNNING_INFO` (307), which the broker relays.
//!
//! Fields that clients of other languages leave out are empty or zero. Additional fields are ignored.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::fastjson::{self, BodyError};
use crate::heartbeat::SubscriptionData;
use crate::lenient;
use crate::queue::{QueueMap, write_queue_map};

/// The current activity of a consumer.
#[derive(Debug, Clone, PartialEq, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ConsumerRunningInfo {
    /// Stacks of the consumer's threads, if they were requested.
    pub jstack: Option<String>,
    /// State by queue.
    pub mq_table: QueueMap<ProcessQueueInfo>,
    /// The consumer's settings: text, or numbers and enums as its language writes them.
    #[serde(deserialize_with = "lenient::null_default")]
    pub properties: BTreeMap<String, serde_json::Value>,
    /// Rates by topic.
    #[serde(deserialize_with = "lenient::null_default")]
    pub status_table: BTreeMap<String, ConsumeStatus>,
    #[serde(deserialize_with = "lenient::null_default")]
    pub subscription_set: Vec<SubscriptionData>,
    /// Values that the application adds.
    #[serde(deserialize_with = "lenient::null_default")]
    pub user_consumer_info: BTreeMap<String, String>,
}

impl ConsumerRunningInfo {
    /// Decodes a client's response.
    ///
    /// # Errors
    /// When the body is malformed.
    pub fn decode(body: &[u8]) -> Result<Self, BodyError> {
        fastjson::decode(body, "description of a running consumer")
    }

    /// Encodes in the Java clients' fastjson dialect, in which queue maps have objects as keys.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = br#"{"mqTable":"#.to_vec();
        write_queue_map(&mut out, &self.mq_table);
        let others = json!({
            "jstack": self.jstack,
            "properties": self.properties,
            "statusTable": self.status_table,
            "subscriptionSet": self.subscription_set,
            "userConsumerInfo": self.user_consumer_info,
        });
        out.push(b',');
        out.extend_from_slice(others.to_string().trim_start_matches('{').as_bytes());
        out
    }

    /// A setting as text; empty if the consumer does not report it.
    pub fn property(&self, name: &str) -> String {
        match self.properties.get(name) {
            Some(serde_json::Value::String(text)) => text.clone(),
            Some(value) => value.to_string(),
            None => String::new(),
        }
    }
}

/// A consumer's state of one queue.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
#[allow(missing_docs, reason = "RocketMQ's names say what they are")]
pub struct ProcessQueueInfo {
    pub commit_offset: i64,
    pub cached_msg_min_offset: i64,
    pub cached_msg_max_offset: i64,
    pub cached_msg_count: i64,
    #[serde(rename = "cachedMsgSizeInMiB")]
    pub cached_msg_mib: i64,
    pub transaction_msg_min_offset: i64,
    pub transaction_msg_max_offset: i64,
    pub transaction_msg_count: i64,
    pub locked: bool,
    pub try_unlock_times: i64,
    pub last_lock_timestamp: i64,
    pub droped: bool,
    pub last_pull_timestamp: i64,
    pub last_consume_timestamp: i64,
}

/// A consumer's rates of pulling and consuming one topic.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs, reason = "RocketMQ's names say what they are")]
pub struct ConsumeStatus {
    #[serde(rename = "pullRT")]
    pub pull_rt: f64,
    #[serde(rename = "pullTPS")]
    pub pull_tps: f64,
    #[serde(rename = "consumeRT")]
    pub consume_rt: f64,
    #[serde(rename = "consumeOKTPS")]
    pub consume_ok_tps: f64,
    #[serde(rename = "consumeFailedTPS")]
    pub consume_failed_tps: f64,
    #[serde(rename = "consumeFailedMsgs")]
    pub consume_failed_messages: i64,
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn consumer_running_info_from_a_java_client_decodes() {
        let info = ConsumerRunningInfo::decode(
            br#"{"jstack":null,"mqPopTable":{},"mqTable":{{"brokerName":"b","queueId":1,"topic":"T"}:{"cachedMsgCount":3,"cachedMsgSizeInMiB":2,"commitOffset":6,"droped":false}},"properties":{"PROP_CONSUME_TYPE":"CONSUME_PASSIVELY","PROP_CONSUMER_START_TIMESTAMP":17},"statusTable":{"T":{"pullRT":1.5,"consumeFailedMsgs":2}},"subscriptionSet":[{"topic":"T","subString":"*"}],"userConsumerInfo":{}}"#,
        )
        .unwrap();
        let (queue, held) = info.mq_table.0.iter().next().unwrap();
        assert_eq!((queue.queue_id, held.commit_offset), (1, 6));
        assert_eq!((held.cached_msg_count, held.cached_msg_mib), (3, 2));
        assert_eq!(info.property("PROP_CONSUME_TYPE"), "CONSUME_PASSIVELY");
        assert_eq!(info.property("PROP_CONSUMER_START_TIMESTAMP"), "17");
        assert_eq!((info.property("no"), info.subscription_set.len()), (String::new(), 1));
        let status = info.status_table["T"];
        assert_eq!((status.pull_rt, status.consume_failed_messages), (1.5, 2));
        assert_eq!(ConsumerRunningInfo::decode(&info.encode()).unwrap(), info);
        assert!(info.encode().starts_with(br#"{"mqTable":{{"#), "as fastjson writes it");
    }
}
