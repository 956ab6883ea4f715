//! A broker's registration, read from the request and independent of the wire format.

use raftmq_protocol::body::TopicConfigSerializeWrapper;
use raftmq_protocol::data_version::DataVersion;
use raftmq_protocol::route::QueueData;

use super::route_table::ConnectionId;

/// A broker's registration.
#[derive(Debug, Clone, Default)]
pub struct Registration {
    /// The broker's cluster.
    pub cluster_name: String,
    /// The name of the broker's group.
    pub broker_name: String,
    /// The broker's id. Zero claims leadership.
    pub broker_id: i64,
    /// Where clients reach the broker.
    pub broker_addr: String,
    /// Where slaves of a broker without Raft connect.
    pub ha_server_addr: String,
    /// The broker's Raft term; `None` for a broker without Raft.
    pub raft_term: Option<i64>,
    /// The broker's heartbeat timeout, if the registration sets one.
    pub heartbeat_timeout_ms: Option<i64>,
    /// Whether a slave may stand in for the master.
    pub enable_acting_master: bool,
    /// The broker's zone.
    pub zone_name: Option<String>,
    /// The connection on which the registration arrived.
    pub connection: ConnectionId,
    /// The version of the broker's topics.
    pub data_version: DataVersion,
    /// The broker's topics, if the registration lists any.
    pub topics: Option<Vec<(String, QueueData)>>,
    /// Whether topics that the broker no longer lists are removed.
    pub delete_missing_topics: bool,
}

impl Registration {
    /// Adds the topics of a registration's body.
    pub fn with_topics(mut self, wrapper: TopicConfigSerializeWrapper) -> Registration {
        self.data_version = wrapper.data_version;
        let topics = wrapper.topic_config_table.into_iter().map(|(topic, config)| {
            let data = QueueData::of(&config, "");
            (topic, data)
        });
        self.topics = Some(topics.collect());
        self
    }
}
