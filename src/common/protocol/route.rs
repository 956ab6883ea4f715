//! The route of a topic, as the name server sends it and clients cache it.
//!
//! The JSON is compact, has quoted integer keys and always includes `brokerAddrs`, because Go clients parse it by
//! string splitting. Keys are accepted with or without quotes, because Java name servers omit them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::fastjson::JsonBody;
use super::lenient;
use super::queue::MessageQueue;
use super::topic::{TopicConfig, permission};

/// The id under which every client knows a broker group's leader.
pub const MASTER_ID: i64 = 0;

/// The member addresses of one broker group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BrokerData {
    /// Broker id to `ip:port`.
    #[serde(deserialize_with = "lenient::null_default")]
    pub broker_addrs: BTreeMap<i64, String>,
    /// Name of the group.
    #[serde(deserialize_with = "lenient::null_default")]
    pub broker_name: String,
    /// The group's cluster.
    #[serde(deserialize_with = "lenient::null_default")]
    pub cluster: String,
    /// Whether a slave may stand in for the master.
    pub enable_acting_master: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone_name: Option<String>,
}

impl BrokerData {
    /// The master's address.
    pub fn master(&self) -> Option<&str> {
        self.broker_addrs.get(&MASTER_ID).map(String::as_str)
    }
}

impl TopicRouteData {
    /// The addresses of the masters. Broker names without a master are left out.
    pub fn masters(&self) -> impl Iterator<Item = &str> {
        self.broker_datas.iter().filter_map(BrokerData::master)
    }

    /// The queues for consumers, by broker name and id.
    pub fn readable_queues(&self, topic: &str) -> Vec<MessageQueue> {
        let readable = self.queue_datas.iter().filter(|data| permission::is_readable(data.perm));
        let mut queues = Vec::from_iter(readable.flat_map(|data| {
            (0..data.read_queue_nums).map(|queue_id| MessageQueue {
                broker_name: data.broker_name.clone(),
                queue_id,
                topic: topic.to_owned(),
            })
        }));
        queues.sort_by(|a, b| (&a.broker_name, a.queue_id).cmp(&(&b.broker_name, b.queue_id)));
        queues
    }
}

/// A topic's queues on one broker group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct QueueData {
    /// Name of the group.
    #[serde(deserialize_with = "lenient::null_default")]
    pub broker_name: String,
    pub perm: i32,
    /// Queues consumers see.
    pub read_queue_nums: i32,
    /// RocketMQ's topic flag bits: 1 is `UNIT`, 2 is `UNIT_SUBSCRIBED`.
    pub topic_sys_flag: i32,
    /// Queues producers see.
    pub write_queue_nums: i32,
}

impl QueueData {
    /// The queues that a topic has on a broker name.
    pub fn of(config: &TopicConfig, broker_name: &str) -> QueueData {
        QueueData {
            broker_name: broker_name.to_owned(),
            perm: config.perm,
            read_queue_nums: config.read_queue_nums,
            topic_sys_flag: config.topic_sys_flag,
            write_queue_nums: config.write_queue_nums,
        }
    }
}

/// The route of one topic.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TopicRouteData {
    /// The addresses of each broker group that hosts the topic.
    #[serde(deserialize_with = "lenient::null_default")]
    pub broker_datas: Vec<BrokerData>,
    /// Obsolete, always empty.
    #[serde(deserialize_with = "lenient::null_default")]
    pub filter_server_table: BTreeMap<String, Vec<String>>,
    /// `brokerName:queueNum;…`, without a trailing separator.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order_topic_conf: Option<String>,
    /// The topic's queues on each broker group.
    #[serde(deserialize_with = "lenient::null_default")]
    pub queue_datas: Vec<QueueData>,
}

impl JsonBody for TopicRouteData {
    const WHAT: &'static str = "topic route";
}

/// Every broker of every cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClusterInfo {
    /// Addresses by broker name.
    #[serde(deserialize_with = "lenient::null_default")]
    pub broker_addr_table: BTreeMap<String, BrokerData>,
    /// Broker names by cluster.
    #[serde(deserialize_with = "lenient::null_default")]
    pub cluster_addr_table: BTreeMap<String, BTreeSet<String>>,
}

impl JsonBody for ClusterInfo {
    const WHAT: &'static str = "cluster description";
}

/// Names of topics.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct TopicList {
    /// Address of one broker, in lists of system topics.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broker_addr: Option<String>,
    #[serde(deserialize_with = "lenient::null_default")]
    pub topic_list: BTreeSet<String>,
}

impl JsonBody for TopicList {
    const WHAT: &'static str = "topic list";
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn route() -> TopicRouteData {
        TopicRouteData {
            broker_datas: vec![BrokerData {
                broker_addrs: [(0, "10.0.0.1:10911".to_owned()), (1, "10.0.0.2:10911".to_owned())]
                    .into(),
                broker_name: "broker-a".to_owned(),
                cluster: "DefaultCluster".to_owned(),
                ..BrokerData::default()
            }],
            order_topic_conf: Some("broker-a:8".to_owned()),
            queue_datas: vec![QueueData {
                broker_name: "broker-a".to_owned(),
                perm: 6,
                read_queue_nums: 8,
                topic_sys_flag: 0,
                write_queue_nums: 8,
            }],
            ..TopicRouteData::default()
        }
    }

    #[test]
    fn route_json_is_encoded_with_quoted_broker_ids() {
        assert_eq!(
            route().encode(),
            r#"{"brokerDatas":[{"brokerAddrs":{"0":"10.0.0.1:10911","1":"10.0.0.2:10911"},"brokerName":"broker-a","cluster":"DefaultCluster","enableActingMaster":false}],"filterServerTable":{},"orderTopicConf":"broker-a:8","queueDatas":[{"brokerName":"broker-a","perm":6,"readQueueNums":8,"topicSysFlag":0,"writeQueueNums":8}]}"#
        );
    }

    #[test]
    fn route_json_with_unquoted_broker_ids_is_decoded() {
        let text = r#"{"brokerDatas":[{"brokerAddrs":{0:"10.0.0.1:10911",1:"10.0.0.2:10911"},"brokerName":"broker-a","cluster":"DefaultCluster"}],"filterServerTable":{},"orderTopicConf":"broker-a:8","queueDatas":[{"brokerName":"broker-a","perm":6,"readQueueNums":8,"topicSynFlag":0,"writeQueueNums":8}]}"#;
        assert_eq!(TopicRouteData::decode(text.as_bytes()).unwrap(), route());
        let info = ClusterInfo::decode(
            br#"{"brokerAddrTable":{"broker-a":{"brokerAddrs":{0:"a:1"},"brokerName":"broker-a","cluster":"c"}},"clusterAddrTable":{"c":["broker-a"]}}"#,
        )
        .unwrap();
        assert_eq!(info.broker_addr_table["broker-a"].master(), Some("a:1"));
    }

    #[test]
    fn topic_list_json_omits_an_unset_broker_address() {
        let list = TopicList { broker_addr: None, topic_list: ["b".into(), "a".into()].into() };
        assert_eq!(list.encode(), r#"{"topicList":["a","b"]}"#);
    }
}
