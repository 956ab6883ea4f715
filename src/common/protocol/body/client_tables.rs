//! Response bodies that describe connected clients and configured consumer groups.
//!
//! Empty collections are written too, because Java's getters iterate them without a check.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::data_version::DataVersion;
use crate::fastjson::JsonBody;
use crate::group::SubscriptionGroupConfig;
use crate::heartbeat::{ConsumeFromWhere, ConsumeType, MessageModel, SubscriptionData};
use crate::lenient;
use crate::queue::MessageQueue;

/// Response to `GET_CONSUMER_LIST_BY_GROUP` (38): the members of a consumer group. Never sent empty.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ConsumerIdList {
    #[serde(deserialize_with = "lenient::null_default")]
    pub consumer_id_list: Vec<String>,
}

impl JsonBody for ConsumerIdList {
    const WHAT: &'static str = "list of consumers";
}

/// One client of a group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ClientConnection {
    /// `ip:port` from which the client connected.
    #[serde(deserialize_with = "lenient::null_default")]
    pub client_addr: String,
    #[serde(deserialize_with = "lenient::null_default")]
    pub client_id: String,
    /// The client's language, as a name that RocketMQ 4.9 recognizes.
    #[serde(deserialize_with = "lenient::null_default")]
    pub language: String,
    /// The client's version, as a number.
    pub version: i32,
}

/// Response to `GET_CONSUMER_CONNECTION_LIST` (203).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ConsumerConnection {
    /// The members.
    #[serde(deserialize_with = "lenient::null_default")]
    pub connection_set: Vec<ClientConnection>,
    /// Where a group without committed offsets starts consuming.
    pub consume_from_where: ConsumeFromWhere,
    /// Push, pull or pop.
    pub consume_type: ConsumeType,
    /// Whether each message goes to one member of the group or to all.
    pub message_model: MessageModel,
    /// Subscriptions by topic.
    #[serde(deserialize_with = "lenient::null_default")]
    pub subscription_table: BTreeMap<String, SubscriptionData>,
}

impl JsonBody for ConsumerConnection {
    const WHAT: &'static str = "description of a consumer group's connections";
}

/// Body of `CHECK_CLIENT_CONFIG` (46): the subscription of a consumer that is about to start.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct CheckClientBody {
    #[serde(deserialize_with = "lenient::null_default")]
    pub client_id: String,
    /// The client's consumer group.
    #[serde(deserialize_with = "lenient::null_default")]
    pub group: String,
    /// The subscription to validate.
    pub subscription_data: Option<SubscriptionData>,
}

impl JsonBody for CheckClientBody {
    const WHAT: &'static str = "subscription to check";
}

/// Response to `GET_PRODUCER_CONNECTION_LIST` (204).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ProducerConnection {
    /// The producers.
    #[serde(deserialize_with = "lenient::null_default")]
    pub connection_set: Vec<ClientConnection>,
}

impl JsonBody for ProducerConnection {
    const WHAT: &'static str = "description of a producer group's connections";
}

/// Body of request 9008: a front end's clients, by group. Brokers list them like directly connected clients.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct FrontEndClients {
    /// Consumers by group.
    pub consumers: BTreeMap<String, ConsumerConnection>,
    /// Producers by group.
    pub producers: BTreeMap<String, ProducerConnection>,
}

impl JsonBody for FrontEndClients {
    const WHAT: &'static str = "clients of a front end";
}

/// Response to `QUERY_TOPIC_CONSUME_BY_WHO` (300): the groups that consume a topic.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GroupList {
    /// Consumer group names.
    #[serde(deserialize_with = "lenient::null_default")]
    pub group_list: BTreeSet<String>,
}

impl JsonBody for GroupList {
    const WHAT: &'static str = "list of groups";
}

/// Response to `GET_ALL_SUBSCRIPTIONGROUP_CONFIG` (201).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SubscriptionGroupWrapper {
    /// Version of the table.
    #[serde(deserialize_with = "lenient::null_default")]
    pub data_version: DataVersion,
    /// Denied permissions, by group and topic.
    #[serde(deserialize_with = "lenient::null_default")]
    pub forbidden_table: BTreeMap<String, BTreeMap<String, i32>>,
    /// Settings by group.
    #[serde(deserialize_with = "lenient::null_default")]
    pub subscription_group_table: BTreeMap<String, SubscriptionGroupConfig>,
}

impl JsonBody for SubscriptionGroupWrapper {
    const WHAT: &'static str = "table of subscription groups";
}

/// Body of request 225: consumer groups to create or update.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct GroupConfigList {
    /// The groups' settings. Attributes are given as deltas.
    #[serde(deserialize_with = "lenient::null_default")]
    pub group_config_list: Vec<SubscriptionGroupConfig>,
}

impl JsonBody for GroupConfigList {
    const WHAT: &'static str = "list of subscription groups";
}

/// A producer in the [`ProducerTable`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ProducerInfo {
    #[serde(deserialize_with = "lenient::null_default")]
    pub client_id: String,
    /// `ip:port` from which the producer connected.
    #[serde(rename = "remoteIP", deserialize_with = "lenient::null_default")]
    pub remote_ip: String,
    /// Name of the producer's language.
    #[serde(deserialize_with = "lenient::null_default")]
    pub language: String,
    /// The producer's version, as a number.
    pub version: i32,
    /// Time of the last heartbeat, in milliseconds since 1970.
    pub last_update_timestamp: i64,
}

/// Response to `GET_ALL_PRODUCER_INFO` (328): the producers by group.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProducerTable {
    /// The groups.
    #[serde(deserialize_with = "lenient::null_default")]
    pub data: BTreeMap<String, Vec<ProducerInfo>>,
}

impl JsonBody for ProducerTable {
    const WHAT: &'static str = "table of producers";
}

/// Body of `LOCK_BATCH_MQ` (41) and `UNLOCK_BATCH_MQ` (42).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LockBatchRequest {
    /// The client that locks or unlocks.
    #[serde(deserialize_with = "lenient::null_default")]
    pub client_id: String,
    /// The client's group.
    #[serde(deserialize_with = "lenient::null_default")]
    pub consumer_group: String,
    #[serde(deserialize_with = "lenient::null_default")]
    pub mq_set: BTreeSet<MessageQueue>,
    /// Whether the request must not be passed on to other brokers of the group.
    pub only_this_broker: bool,
}

impl JsonBody for LockBatchRequest {
    const WHAT: &'static str = "request to lock queues";
}

/// Response to `LOCK_BATCH_MQ` (41).
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LockBatchResponse {
    /// The queues that the client has locked now. All others are not locked.
    #[serde(rename = "lockOKMQSet", deserialize_with = "lenient::null_default")]
    pub locked: BTreeSet<MessageQueue>,
}

impl JsonBody for LockBatchResponse {
    const WHAT: &'static str = "list of locked queues";
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn empty_collections_are_serialized_and_not_omitted() {
        assert_eq!(ConsumerIdList::default().encode(), r#"{"consumerIdList":[]}"#);
        assert_eq!(
            ConsumerConnection::default().encode(),
            r#"{"connectionSet":[],"consumeFromWhere":"CONSUME_FROM_LAST_OFFSET","consumeType":"CONSUME_PASSIVELY","messageModel":"CLUSTERING","subscriptionTable":{}}"#
        );
        assert_eq!(
            SubscriptionGroupWrapper::default().encode(),
            r#"{"dataVersion":{"counter":0,"stateVersion":0,"timestamp":0},"forbiddenTable":{},"subscriptionGroupTable":{}}"#
        );
    }

    #[test]
    fn lock_batch_bodies_use_rocketmq_field_names() {
        let request = LockBatchRequest::decode(
            br#"{"clientId":"c","consumerGroup":"g","mqSet":[{"brokerName":"b","queueId":0,"topic":"t"}]}"#,
        )
        .unwrap();
        let response = LockBatchResponse { locked: request.mq_set };
        assert_eq!(
            response.encode(),
            r#"{"lockOKMQSet":[{"brokerName":"b","queueId":0,"topic":"t"}]}"#
        );
    }
}
