//! Typed admin API.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use raftmq_protocol::absent::{ABSENT_GROUPS, AbsentGroup};
use raftmq_protocol::body::{ConsumeStats, ConsumerConnection, GroupList, KvTable};
use raftmq_protocol::body::{RaftStatus, TopicStatsTable};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::ended::{ENDED_BROKERS, EndedBroker};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::message_id::OffsetMessageId;
use raftmq_protocol::names::AUTO_CREATE_TOPIC;
use raftmq_protocol::properties;
use raftmq_protocol::record::records;
use raftmq_protocol::route::{ClusterInfo, TopicList, TopicRouteData};
use raftmq_protocol::topic::TopicConfig;
use tokio::time::Instant;

use super::error::ClientError;
use super::instance::Client;
use super::message::ReceivedMessage;
use super::remote::{Answer, Ask};
use super::route::when_ready;
use super::timeout_budget::TimeoutBudget;

/// A broker as the NameServer reports it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct BrokerAddress {
    /// Name of the cluster.
    pub cluster: String,
    /// Name of the broker group.
    pub broker_name: String,
    /// The broker id; zero for the leader.
    pub broker_id: i64,
    /// The address for clients.
    pub address: String,
}

/// A stored message with details of its record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredMessage {
    /// The message as a consumer receives it.
    pub message: ReceivedMessage,
    /// The topic that stores the message. For a retried message, this is the consumer group's retry topic.
    pub topic: String,
    /// Length of the record in bytes.
    pub record_bytes: usize,
    /// Checksum of the body as it is stored.
    pub body_crc: i32,
    /// Position of the half message of a transaction, zero without a transaction.
    pub prepared_transaction_offset: i64,
}

/// Administrative calls.
pub struct Admin {
    client: Client,
    /// Time budget shared by all requests that time out. With `None`, only the per-request timeout applies.
    patience: Option<TimeoutBudget>,
}

impl Admin {
    /// Creates an admin handle on top of `client`.
    pub fn new(client: &Client) -> Admin {
        Admin { client: client.clone(), patience: None }
    }

    /// Creates an admin handle for one CLI command. `patience` bounds the total wait for unresponsive brokers.
    pub fn for_a_command(client: &Client, patience: Duration) -> Admin {
        Admin { client: client.clone(), patience: Some(TimeoutBudget::new(patience)) }
    }

    /// Resets the timeout budget for a new command.
    pub fn renew_patience(&self) {
        if let Some(patience) = &self.patience {
            patience.renew();
        }
    }

    async fn name_server(&self, ask: &Ask) -> Result<Answer, ClientError> {
        self.ask_name_server(ask).await?.success()
    }

    /// Tries the name servers in turn and returns the first response, regardless of its code.
    pub(super) async fn ask_name_server(&self, ask: &Ask) -> Result<Answer, ClientError> {
        self.client.shared.routes.ask_name_server(ask).await
    }

    pub(super) async fn broker(&self, address: &str, ask: &Ask) -> Result<Answer, ClientError> {
        self.ask(address, ask).await?.success()
    }

    /// Sends a request and returns the response, regardless of its code.
    #[doc(hidden)]
    pub async fn ask(&self, address: &str, ask: &Ask) -> Result<Answer, ClientError> {
        let remote = &self.client.shared.remote;
        let Some(patience) = &self.patience else { return remote.ask(address, ask).await };
        let limit = patience.with(address, remote.timeout())?;
        let asked_at = Instant::now();
        let answer = remote.ask_within(address, ask, limit).await;
        let waited = asked_at.elapsed();
        if answer.is_err() && waited >= limit {
            patience.record_timeout(address, waited);
        }
        answer
    }

    /// Like [`Admin::ask`], for slow requests. With a shared timeout budget, the server is first probed with a quick
    /// request, so that a slow server is not mistaken for an unresponsive one.
    #[doc(hidden)]
    pub async fn ask_within(
        &self,
        address: &str,
        ask: &Ask,
        limit: Duration,
    ) -> Result<Answer, ClientError> {
        if self.patience.is_some() {
            self.ask(address, &Ask::new(request::GET_BROKER_RUNTIME_INFO)).await?;
        }
        self.client.shared.remote.ask_within(address, ask, limit).await
    }

    /// The client that these calls use.
    pub fn client(&self) -> &Client {
        &self.client
    }

    /// The addresses of the name servers.
    pub fn name_servers(&self) -> &[String] {
        self.client.shared.routes.name_servers()
    }

    /// The brokers that one particular name server knows.
    ///
    /// # Errors
    /// When the name server does not answer.
    pub async fn brokers_known_to(
        &self,
        name_server: &str,
    ) -> Result<Vec<BrokerAddress>, ClientError> {
        let ask = Ask::new(request::GET_BROKER_CLUSTER_INFO);
        let info = self.broker(name_server, &ask).await?.decode(ClusterInfo::decode)?;
        Ok(brokers_of(&info, None))
    }

    /// Returns the registered brokers, and the absent groups if the name server remembers any groups. Without
    /// `name_server`, the first one that answers is asked.
    #[doc(hidden)]
    pub async fn groups_known_to(
        &self,
        name_server: Option<&str>,
    ) -> Result<(Vec<BrokerAddress>, Option<Vec<AbsentGroup>>), ClientError> {
        let ask = Ask::new(request::GET_BROKER_CLUSTER_INFO)
            .with(raftmq_protocol::alias::WITHOUT, true)
            .with(ABSENT_GROUPS, true);
        let answer = match name_server {
            Some(address) => self.broker(address, &ask).await?,
            None => self.name_server(&ask).await?,
        };
        let absent = answer.text(ABSENT_GROUPS).and_then(|it| serde_json::from_str(it).ok());
        Ok((brokers_of(&answer.decode(ClusterInfo::decode)?, None), absent))
    }

    /// Returns the names and addresses of the brokers that a name server has fenced for having a different history id.
    #[doc(hidden)]
    pub async fn fenced_known_to(
        &self,
        name_server: &str,
    ) -> Result<Vec<(String, String)>, ClientError> {
        let answer = self.broker(name_server, &Ask::new(request::GET_BROKER_CLUSTER_INFO)).await?;
        let listed = answer.text(raftmq_protocol::history::FENCED_BROKERS);
        Ok(listed.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default())
    }

    /// Makes a name server forget the history of a stopped broker group. Returns its id, if one was known.
    #[doc(hidden)]
    pub async fn forget_history(
        &self,
        name_server: &str,
        broker_name: &str,
    ) -> Result<Option<String>, ClientError> {
        let ask = Ask::new(request::FORGET_HISTORY).with("brokerName", broker_name);
        let answer = self.broker(name_server, &ask).await?;
        Ok(answer.text(raftmq_protocol::history::HISTORY).map(str::to_owned))
    }

    /// Returns the brokers that disappeared from a name server without a graceful shutdown.
    #[doc(hidden)]
    pub async fn ended_known_to(&self, name_server: &str) -> Result<Vec<EndedBroker>, ClientError> {
        let ask = Ask::new(request::GET_BROKER_CLUSTER_INFO).with(ENDED_BROKERS, true);
        let answer = self.broker(name_server, &ask).await?;
        Ok(answer
            .text(ENDED_BROKERS)
            .and_then(|it| serde_json::from_str(it).ok())
            .unwrap_or_default())
    }

    /// Returns the broker's effective configuration.
    ///
    /// # Errors
    /// When the broker does not answer, or refuses.
    pub async fn broker_config(
        &self,
        address: &str,
    ) -> Result<BTreeMap<String, String>, ClientError> {
        let answer = self.broker(address, &Ask::new(request::GET_BROKER_CONFIG)).await?;
        Ok(properties_of(answer.body()))
    }

    /// All brokers of all clusters.
    pub async fn cluster_info(&self) -> Result<ClusterInfo, ClientError> {
        let ask =
            Ask::new(request::GET_BROKER_CLUSTER_INFO).with(raftmq_protocol::alias::WITHOUT, true);
        let answer = self.name_server(&ask).await?;
        answer.decode(ClusterInfo::decode)
    }

    /// The brokers of one cluster or of all, ordered by cluster, broker name and id.
    ///
    /// # Errors
    /// When the cluster does not exist, or the NameServer does not answer.
    pub async fn brokers(&self, cluster: Option<&str>) -> Result<Vec<BrokerAddress>, ClientError> {
        let info = self.cluster_info().await?;
        if let Some(name) = cluster
            && !info.cluster_addr_table.contains_key(name)
        {
            let what = format!("the name server knows no cluster {name}");
            return Err(ClientError::IllegalArgument(what));
        }
        Ok(brokers_of(&info, cluster))
    }

    /// A broker's counters and gauges.
    pub async fn runtime_info(
        &self,
        address: &str,
    ) -> Result<BTreeMap<String, String>, ClientError> {
        let answer = self.broker(address, &Ask::new(request::GET_BROKER_RUNTIME_INFO)).await?;
        Ok(answer.decode(KvTable::decode)?.table)
    }

    /// The names of all topics that the NameServer knows.
    pub async fn topics(&self) -> Result<Vec<String>, ClientError> {
        let ask = Ask::new(request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER);
        let list = self.name_server(&ask).await?.decode(TopicList::decode)?;
        Ok(list.topic_list.into_iter().collect())
    }

    /// A topic's route.
    pub async fn route(&self, topic: &str) -> Result<TopicRouteData, ClientError> {
        when_ready(|| self.client.shared.routes.fetch(topic, false)).await
    }

    /// The offsets of a topic's queues on one broker.
    pub async fn topic_stats(
        &self,
        address: &str,
        topic: &str,
    ) -> Result<TopicStatsTable, ClientError> {
        let ask = Ask::new(request::GET_TOPIC_STATS_INFO).with("topic", topic);
        self.broker(address, &ask).await?.decode(TopicStatsTable::decode)
    }

    /// The groups that consume a topic.
    pub async fn groups_of_topic(
        &self,
        address: &str,
        topic: &str,
    ) -> Result<Vec<String>, ClientError> {
        let ask = Ask::new(request::QUERY_TOPIC_CONSUME_BY_WHO).with("topic", topic);
        let list = self.broker(address, &ask).await?.decode(GroupList::decode)?;
        Ok(list.group_list.into_iter().collect())
    }

    /// Creates or changes a topic on a broker.
    pub async fn update_topic(
        &self,
        address: &str,
        topic: &TopicConfig,
        attributes: Option<&str>,
    ) -> Result<(), ClientError> {
        let ask = Ask::new(request::UPDATE_AND_CREATE_TOPIC)
            .with("topic", &topic.topic_name)
            .with("defaultTopic", AUTO_CREATE_TOPIC)
            .with("readQueueNums", topic.read_queue_nums)
            .with("writeQueueNums", topic.write_queue_nums)
            .with("perm", topic.perm)
            .with("topicFilterType", topic.topic_filter_type.as_str())
            .with("topicSysFlag", topic.topic_sys_flag)
            .with("order", topic.order)
            .with_some("attributes", attributes);
        self.broker(address, &ask).await.map(drop)
    }

    /// Deletes a topic on a broker.
    pub async fn delete_topic_in_broker(
        &self,
        address: &str,
        topic: &str,
    ) -> Result<(), ClientError> {
        let ask = Ask::new(request::DELETE_TOPIC_IN_BROKER).with("topic", topic);
        self.broker(address, &ask).await.map(drop)
    }

    /// Deletes a topic of one cluster from every NameServer.
    pub async fn delete_topic_in_name_servers(
        &self,
        cluster: &str,
        topic: &str,
    ) -> Result<(), ClientError> {
        let ask = Ask::new(request::DELETE_TOPIC_IN_NAMESRV)
            .with("topic", topic)
            .with("clusterName", cluster);
        self.every_name_server(&ask).await
    }

    /// The progress of a group in the queues of one broker.
    pub async fn consume_stats(
        &self,
        address: &str,
        group: &str,
        topic: Option<&str>,
    ) -> Result<ConsumeStats, ClientError> {
        let ask = Ask::new(request::GET_CONSUME_STATS)
            .with("consumerGroup", group)
            .with_some("topic", topic);
        self.broker(address, &ask).await?.decode(ConsumeStats::decode)
    }

    /// The connected members of a group; `None` if there are none.
    pub async fn consumer_connection(
        &self,
        address: &str,
        group: &str,
    ) -> Result<Option<ConsumerConnection>, ClientError> {
        let ask = Ask::new(request::GET_CONSUMER_CONNECTION_LIST).with("consumerGroup", group);
        let answer = self.ask(address, &ask).await?;
        if answer.code() == response::CONSUMER_NOT_ONLINE {
            return Ok(None);
        }
        answer.success()?.decode(ConsumerConnection::decode).map(Some)
    }

    /// Fetches a message by offset id, from the broker whose address is encoded in the id.
    pub async fn view_message(&self, id: &OffsetMessageId) -> Result<StoredMessage, ClientError> {
        let ask = Ask::new(request::VIEW_MESSAGE_BY_ID).with("offset", id.offset);
        let answer = self.broker(&id.store_host.to_string(), &ask).await?;
        let found = stored_messages(answer.body(), "")?;
        found.into_iter().next().ok_or_else(|| answer.refusal())
    }

    /// Looks up a topic's messages by unique id. Queries every broker group in the topic's route, or only those in
    /// `cluster`.
    ///
    /// # Errors
    /// When the topic has no route, or none in that cluster, or when a broker does not answer. This holds for all
    /// calls below.
    pub async fn query_by_unique_id(
        &self,
        topic: &str,
        cluster: Option<&str>,
        unique_id: &str,
    ) -> Result<Vec<StoredMessage>, ClientError> {
        let ask = key_query(topic, unique_id, 32, (0, i64::MAX)).with("_UNIQUE_KEY_QUERY", true);
        let mut found = self.query_everywhere(topic, cluster, &ask).await?;
        found.retain(|stored| stored.message.property(properties::UNIQ_KEY) == Some(unique_id));
        Ok(found)
    }

    /// Looks up a topic's messages by key and store-time range. Each broker group in the route returns at most
    /// `messages_max` messages.
    pub async fn query_by_key(
        &self,
        topic: &str,
        cluster: Option<&str>,
        key: &str,
        messages_max: i32,
        span_ms: (i64, i64),
    ) -> Result<Vec<StoredMessage>, ClientError> {
        let ask = key_query(topic, key, messages_max, span_ms);
        self.query_everywhere(topic, cluster, &ask).await
    }

    async fn query_everywhere(
        &self,
        topic: &str,
        cluster: Option<&str>,
        ask: &Ask,
    ) -> Result<Vec<StoredMessage>, ClientError> {
        let mut brokers = self.route(topic).await?.broker_datas;
        if let Some(name) = cluster {
            brokers.retain(|broker| broker.cluster == name);
            if brokers.is_empty() {
                let what = format!("topic {topic} is not in cluster {name}");
                return Err(ClientError::IllegalArgument(what));
            }
        }
        let mut found = Vec::new();
        for broker in &brokers {
            let Some(address) = broker.master().or_else(|| first_address(&broker.broker_addrs))
            else {
                continue;
            };
            let answer = self.ask(address, ask).await?;
            if answer.code() == response::QUERY_NOT_FOUND {
                continue;
            }
            let answer = answer.success()?;
            found.extend(stored_messages(answer.body(), &broker.broker_name)?);
        }
        Ok(found)
    }

    /// A member's view of its Raft group.
    pub async fn raft_status(&self, address: &str) -> Result<RaftStatus, ClientError> {
        self.broker(address, &Ask::new(request::RAFT_STATUS)).await?.decode(RaftStatus::decode)
    }

    /// Transfers leadership to another member. Returns the Raft id of the new leader.
    pub async fn transfer_leader(
        &self,
        address: &str,
        target: Option<u64>,
    ) -> Result<u64, ClientError> {
        let ask = Ask::new(request::TRANSFER_LEADER).with_some("target", target);
        let answer = self.broker(address, &ask).await?;
        Ok(answer.number("target")?.unsigned_abs())
    }

    /// Sets the time of a broker's group back to its clocks. Returns by how many milliseconds.
    pub async fn rewind_time(&self, address: &str) -> Result<i64, ClientError> {
        self.broker(address, &Ask::new(request::REWIND_TIME)).await?.number("byMs")
    }

    /// Ends the retention hold that follows a restore or a rewind. Returns whether the broker's group had one.
    pub async fn end_retention_hold(&self, address: &str) -> Result<bool, ClientError> {
        let answer = self.broker(address, &Ask::new(request::END_RETENTION_HOLD)).await?;
        Ok(answer.number("ended")? > 0)
    }

    /// Raises the feature level of a broker's group at once. Returns the new level.
    pub async fn raise_feature_level(&self, address: &str) -> Result<u32, ClientError> {
        let answer = self.broker(address, &Ask::new(request::RAISE_FEATURE_LEVEL)).await?;
        Ok(u32::try_from(answer.number("level")?).unwrap_or_default())
    }
}

/// Parses the key-value pairs of a properties file.
pub(super) fn properties_of(body: &[u8]) -> BTreeMap<String, String> {
    let text = String::from_utf8_lossy(body);
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    let pairs = lines.filter_map(|line| line.split_once('='));
    pairs.map(|(key, value)| (key.trim().to_owned(), value.trim().to_owned())).collect()
}

/// The brokers, ordered by cluster, broker name and id.
fn brokers_of(info: &ClusterInfo, cluster: Option<&str>) -> Vec<BrokerAddress> {
    let mut brokers = Vec::new();
    for (name, broker_names) in &info.cluster_addr_table {
        if cluster.is_some_and(|wanted| wanted != name) {
            continue;
        }
        for broker in broker_names.iter().filter_map(|name| info.broker_addr_table.get(name)) {
            for (broker_id, address) in &broker.broker_addrs {
                brokers.push(BrokerAddress {
                    cluster: name.clone(),
                    broker_name: broker.broker_name.clone(),
                    broker_id: *broker_id,
                    address: address.clone(),
                });
            }
        }
    }
    brokers.sort();
    brokers
}

fn key_query(topic: &str, key: &str, messages_max: i32, (begin_ms, end_ms): (i64, i64)) -> Ask {
    Ask::new(request::QUERY_MESSAGE)
        .with("topic", topic)
        .with("key", key)
        .with("maxNum", messages_max)
        .with("beginTimestamp", begin_ms)
        .with("endTimestamp", end_ms)
        .with(raftmq_protocol::alias::WITHOUT, true)
}

fn first_address(addresses: &BTreeMap<i64, String>) -> Option<&str> {
    addresses.values().next().map(String::as_str)
}

pub(super) fn stored_messages(
    body: &Bytes,
    broker_name: &str,
) -> Result<Vec<StoredMessage>, ClientError> {
    let stored = |record: raftmq_protocol::record::RecordView<'_>| StoredMessage {
        topic: record.topic.to_owned(),
        record_bytes: record.bytes.len(),
        body_crc: record.body_crc,
        prepared_transaction_offset: record.prepared_transaction_offset,
        message: ReceivedMessage::from_record(&record, broker_name),
    };
    records(body).map(|record| Ok(stored(record?))).collect()
}
