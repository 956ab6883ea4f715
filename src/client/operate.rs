//! Administrative calls to name servers and to single brokers: about replication, groups and settings, and for
//! cleaning up.

use std::collections::BTreeMap;
use std::time::Duration;

use raftmq_protocol::body::{
    ConsumeStatsList, ConsumedDirectly, ConsumerRunningInfo, EpochEntryCache, GroupConfigList,
    HaRuntimeInfo, ProducerTable, QueryConsumeQueueBody, SubscriptionGroupWrapper, TopicConfigList,
    TopicConfigSerializeWrapper,
};
use raftmq_protocol::code::{request, response};
use raftmq_protocol::fastjson::JsonBody as _;
use raftmq_protocol::group::SubscriptionGroupConfig;
use raftmq_protocol::queue::MessageQueue;
use raftmq_protocol::route::TopicList;
use raftmq_protocol::topic::TopicConfig;

use super::admin::{Admin, properties_of};
use super::error::ClientError;
use super::message::ReceivedMessage;
use super::remote::Ask;

/// Timeout of requests that the broker must relay to a consumer.
const CLIENT_LIMIT: Duration = Duration::from_secs(15);

/// Maintenance work of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Upkeep {
    /// Clean up queues whose messages were all removed.
    CleanExpiredQueues,
    /// Clean up queues whose topic was deleted.
    CleanUnusedTopics,
    /// Remove expired messages now.
    DeleteExpired,
}

/// How a group gets its messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConsumeMode {
    /// Queues are divided among the group's members, and each member pulls from its own queues.
    Pull,
    /// The broker hands out messages from any queue to any member of the group.
    Pop,
}

impl ConsumeMode {
    /// The mode's name in RocketMQ's tools.
    pub fn as_str(self) -> &'static str {
        match self {
            ConsumeMode::Pull => "PULL",
            ConsumeMode::Pop => "POP",
        }
    }
}

impl Admin {
    /// Returns the replication status: a leader reports on its followers, a follower on its link to the leader.
    ///
    /// # Errors
    /// When the broker refuses, or does not answer. This holds for all calls below.
    pub async fn ha_status(&self, address: &str) -> Result<HaRuntimeInfo, ClientError> {
        let ask = Ask::new(request::GET_BROKER_HA_STATUS);
        self.broker(address, &ask).await?.decode(HaRuntimeInfo::decode)
    }

    /// The terms in a member's log, as far back as the member lists them.
    pub async fn terms(&self, address: &str) -> Result<EpochEntryCache, ClientError> {
        let ask = Ask::new(request::GET_BROKER_EPOCH_CACHE);
        self.broker(address, &ask).await?.decode(EpochEntryCache::decode)
    }

    /// Makes a broker do maintenance work.
    pub async fn upkeep(&self, address: &str, upkeep: Upkeep) -> Result<(), ClientError> {
        let code = match upkeep {
            Upkeep::CleanExpiredQueues => request::CLEAN_EXPIRED_CONSUMEQUEUE,
            Upkeep::CleanUnusedTopics => request::CLEAN_UNUSED_TOPIC,
            Upkeep::DeleteExpired => request::DELETE_EXPIRED_COMMITLOG,
        };
        self.broker(address, &Ask::new(code)).await.map(drop)
    }

    /// The producers that are connected to a broker, by group.
    pub async fn all_producers(&self, address: &str) -> Result<ProducerTable, ClientError> {
        let ask = Ask::new(request::GET_ALL_PRODUCER_INFO);
        self.broker(address, &ask).await?.decode(ProducerTable::decode)
    }

    /// Returns a queue's index entries starting at `index`, each marked with whether `group`'s filter matches it.
    pub async fn queue_units(
        &self,
        address: &str,
        queue: &MessageQueue,
        index: i64,
        count: i32,
        group: Option<&str>,
    ) -> Result<QueryConsumeQueueBody, ClientError> {
        let ask = Ask::new(request::QUERY_CONSUME_QUEUE)
            .with("topic", &queue.topic)
            .with("queueId", queue.queue_id)
            .with("index", index)
            .with("count", count)
            .with_some("consumerGroup", group);
        self.broker(address, &ask).await?.decode(QueryConsumeQueueBody::decode)
    }

    /// The settings of all topics of a broker.
    pub async fn all_topic_configs(
        &self,
        address: &str,
    ) -> Result<TopicConfigSerializeWrapper, ClientError> {
        let ask = Ask::new(request::GET_ALL_TOPIC_CONFIG);
        self.broker(address, &ask).await?.decode(TopicConfigSerializeWrapper::decode)
    }

    /// The system topics of a broker.
    pub async fn system_topics(&self, address: &str) -> Result<TopicList, ClientError> {
        let ask = Ask::new(request::GET_SYSTEM_TOPIC_LIST_FROM_BROKER);
        self.broker(address, &ask).await?.decode(TopicList::decode)
    }

    /// The settings of all groups of a broker.
    pub async fn all_group_configs(
        &self,
        address: &str,
    ) -> Result<SubscriptionGroupWrapper, ClientError> {
        let ask = Ask::new(request::GET_ALL_SUBSCRIPTIONGROUP_CONFIG);
        self.broker(address, &ask).await?.decode(SubscriptionGroupWrapper::decode)
    }

    /// A group's settings on a broker; none if the broker does not know the group.
    pub async fn group_config(
        &self,
        address: &str,
        group: &str,
    ) -> Result<Option<SubscriptionGroupConfig>, ClientError> {
        let ask = Ask::new(request::GET_SUBSCRIPTIONGROUP_CONFIG).with("group", group);
        let answer = self.ask(address, &ask).await?;
        if answer.code() == response::SUBSCRIPTION_GROUP_NOT_EXIST {
            return Ok(None);
        }
        answer.success()?.decode(SubscriptionGroupConfig::decode).map(Some)
    }

    /// Creates or updates topics on a broker. Attributes are given as deltas.
    pub async fn update_topics(
        &self,
        address: &str,
        list: &TopicConfigList,
    ) -> Result<(), ClientError> {
        let ask = Ask::new(request::UPDATE_AND_CREATE_TOPIC_LIST).with_body(list.encode());
        self.broker(address, &ask).await.map(drop)
    }

    /// Creates or updates consumer groups on a broker. Attributes are given as deltas.
    pub async fn update_groups(
        &self,
        address: &str,
        list: &GroupConfigList,
    ) -> Result<(), ClientError> {
        let code = request::UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST;
        self.broker(address, &Ask::new(code).with_body(list.encode())).await.map(drop)
    }

    /// The progress of all groups of a broker, in ordered topics only or in all.
    pub async fn all_consume_stats(
        &self,
        address: &str,
        ordered_only: bool,
        limit: Duration,
    ) -> Result<ConsumeStatsList, ClientError> {
        let ask = Ask::new(request::GET_BROKER_CONSUME_STATS).with("isOrder", ordered_only);
        let answer = self.ask_within(address, &ask, limit).await?.success()?;
        answer.decode(ConsumeStatsList::decode)
    }

    /// Sets a group's consume mode for a topic on a broker. With [`ConsumeMode::Pop`], `sharing_members` consumers
    /// share a queue.
    pub async fn set_consume_mode(
        &self,
        address: &str,
        topic: &str,
        group: &str,
        mode: ConsumeMode,
        sharing_members: i32,
    ) -> Result<(), ClientError> {
        let body = serde_json::json!({
            "topic": topic,
            "consumerGroup": group,
            "mode": mode.as_str(),
            "popShareQueueNum": sharing_members,
        });
        let ask = Ask::new(request::SET_MESSAGE_REQUEST_MODE).with_body(body.to_string().into());
        self.broker(address, &ask).await.map(drop)
    }

    /// The state that a consumer reports, requested through a broker to which it is connected.
    pub async fn running_info(
        &self,
        address: &str,
        group: &str,
        client_id: &str,
        jstack: bool,
    ) -> Result<ConsumerRunningInfo, ClientError> {
        let ask = Ask::new(request::GET_CONSUMER_RUNNING_INFO)
            .with("consumerGroup", group)
            .with("clientId", client_id)
            .with("jstackEnable", jstack);
        let answer = self.ask_within(address, &ask, CLIENT_LIMIT).await?.success()?;
        answer.decode(ConsumerRunningInfo::decode)
    }

    /// Makes a consumer consume a stored message at once, through the leader of the group that stores the message.
    pub async fn consume_directly(
        &self,
        address: &str,
        group: &str,
        client_id: &str,
        message: &ReceivedMessage,
    ) -> Result<ConsumedDirectly, ClientError> {
        let ask = Ask::new(request::CONSUME_MESSAGE_DIRECTLY)
            .with("consumerGroup", group)
            .with("clientId", client_id)
            .with("topic", &message.topic)
            .with("msgId", message.offset_message_id());
        let answer = self.ask_within(address, &ask, CLIENT_LIMIT).await?.success()?;
        answer.decode(ConsumedDirectly::decode)
    }

    /// Makes a leader resume status checks for a transaction that exceeded its check limit. `message` is the
    /// transaction's discarded half message.
    pub async fn resume_transaction(
        &self,
        address: &str,
        message: &ReceivedMessage,
    ) -> Result<(), ClientError> {
        let ask = Ask::new(request::RESUME_CHECK_HALF_MESSAGE)
            .with("topic", &message.topic)
            .with("msgId", message.offset_message_id());
        self.broker(address, &ask).await.map(drop)
    }

    /// A topic's settings on a broker.
    pub async fn topic_config(
        &self,
        address: &str,
        topic: &str,
    ) -> Result<TopicConfig, ClientError> {
        let ask = Ask::new(request::GET_TOPIC_CONFIG).with("topic", topic);
        self.broker(address, &ask).await?.decode(TopicConfig::decode)
    }

    /// Stores a value in every name server.
    pub async fn put_kv(&self, namespace: &str, key: &str, value: &str) -> Result<(), ClientError> {
        let ask = Ask::new(request::PUT_KV_CONFIG)
            .with("namespace", namespace)
            .with("key", key)
            .with("value", value);
        self.every_name_server(&ask).await
    }

    /// A value that is stored in the name servers, if there is one.
    pub async fn get_kv(&self, namespace: &str, key: &str) -> Result<Option<String>, ClientError> {
        let ask = Ask::new(request::GET_KV_CONFIG).with("namespace", namespace).with("key", key);
        let answer = self.ask_name_server(&ask).await?;
        if answer.code() == response::QUERY_NOT_FOUND {
            return Ok(None);
        }
        Ok(answer.success()?.text("value").map(str::to_owned))
    }

    /// Returns a key's values at the name servers that answer and have it.
    #[doc(hidden)]
    pub async fn kv_at_each(&self, namespace: &str, key: &str) -> Result<Vec<String>, ClientError> {
        let ask = Ask::new(request::GET_KV_CONFIG).with("namespace", namespace).with("key", key);
        let mut values = Vec::new();
        for address in self.name_servers() {
            match self.broker(address, &ask).await {
                Ok(answer) => values.extend(answer.text("value").map(str::to_owned)),
                Err(it) if it.is_transport() || it.code() == Some(response::QUERY_NOT_FOUND) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(values)
    }

    /// Deletes a value from every name server.
    pub async fn delete_kv(&self, namespace: &str, key: &str) -> Result<(), ClientError> {
        let ask = Ask::new(request::DELETE_KV_CONFIG).with("namespace", namespace).with("key", key);
        self.every_name_server(&ask).await
    }

    /// Returns a name server's effective configuration.
    pub async fn name_server_config(
        &self,
        name_server: &str,
    ) -> Result<BTreeMap<String, String>, ClientError> {
        let answer = self.broker(name_server, &Ask::new(request::GET_NAMESRV_CONFIG)).await?;
        Ok(properties_of(answer.body()))
    }

    /// Changes a setting of every name server.
    pub async fn update_name_server_config(
        &self,
        key: &str,
        value: &str,
    ) -> Result<(), ClientError> {
        let change = format!("{key}={value}\n").into_bytes();
        self.every_name_server(&Ask::new(request::UPDATE_NAMESRV_CONFIG).with_body(change.into()))
            .await
    }

    /// Sends the request to every name server, even after one failed. Returns the first failure.
    pub(super) async fn every_name_server(&self, ask: &Ask) -> Result<(), ClientError> {
        let mut failed = Ok(());
        for name_server in self.name_servers() {
            let told = self.broker(name_server, ask).await.map(drop);
            failed = failed.and(told);
        }
        failed
    }
}
