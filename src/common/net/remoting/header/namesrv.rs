//! Requests to the NameServer.
//!
//! A registration that carries no term is that of a broker without Raft and is not fenced.

use super::request_header;

request_header! {
    /// Request 103: registers a broker and its topics.
    pub struct RegisterBrokerHeader {
        /// Name of the broker group.
        broker_name: String = "brokerName" required,
        /// `ip:port`.
        broker_addr: String = "brokerAddr" required,
        cluster_name: String = "clusterName" required,
        /// `ip:port` for slaves; not used.
        ha_server_addr: String = "haServerAddr" (String::new()),
        /// Zero for the leader.
        broker_id: i64 = "brokerId" required,
        /// How long the registration is valid.
        heartbeat_timeout_ms: i64 = "heartbeatTimeoutMillis" optional,
        /// Whether a slave may stand in for the master.
        enable_acting_master: bool = "enableActingMaster" optional,
        /// The body is compressed.
        compressed: bool = "compressed" (false),
        /// CRC-32 of the body, zero for none.
        body_crc32: i32 = "bodyCrc32" (0),
        zone_name: String = "__ZONE_NAME" optional,
        /// The term in which the broker has its role. raftmq's own field.
        raft_term: i64 = "raftTerm" optional,
    }
}

request_header! {
    /// Requests 104 and 322, which identify a broker.
    pub struct BrokerHeader {
        /// Name of the broker group.
        broker_name: String = "brokerName" required,
        /// `ip:port`.
        broker_addr: String = "brokerAddr" required,
        cluster_name: String = "clusterName" required,
        /// Zero for the leader.
        broker_id: i64 = "brokerId" required,
        /// The term in which the broker had its role. raftmq's own field.
        raft_term: i64 = "raftTerm" optional,
    }
}

request_header! {
    /// Request 105: queries a topic's route.
    pub struct GetRouteInfoHeader {
        topic: String = "topic" required,
        /// The client reads only quoted integer keys. This program always quotes them.
        accept_standard_json_only: bool = "acceptStandardJsonOnly" optional,
    }
}

request_header! {
    /// Request 100: sets a key-value config entry.
    pub struct PutKvConfigHeader {
        namespace: String = "namespace" required,
        key: String = "key" required,
        value: String = "value" required,
    }
}

request_header! {
    /// Requests 101 and 102: get or delete a key-value config entry.
    pub struct KvConfigHeader {
        namespace: String = "namespace" required,
        key: String = "key" required,
    }
}

request_header! {
    /// Request 219: lists the key-value config entries of a namespace.
    pub struct KvNamespaceHeader {
        namespace: String = "namespace" required,
    }
}

request_header! {
    /// Requests 205 and 327, which take a broker name.
    pub struct BrokerNameHeader {
        /// Name of the broker group.
        broker_name: String = "brokerName" required,
    }
}

request_header! {
    /// Request 216: deletes a topic's route.
    pub struct DeleteTopicFromNamesrvHeader {
        topic: String = "topic" required,
        /// Only from this cluster's brokers.
        cluster_name: String = "clusterName" optional,
    }
}

request_header! {
    /// Request 224: lists the topics of a cluster.
    pub struct ClusterHeader {
        cluster: String = "cluster" required,
    }
}
