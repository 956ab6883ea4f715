//! The types of RocketMQ's protocol and of TLS that the client's calls take and return.

pub use raftmq_net::tls::Dialer;
pub use raftmq_net::tls_settings::{CertificateFiles, DialSettings, KeyPasswords};
pub use raftmq_protocol::body::{
    AclInfo, AclList, AuditLog, BrokerReplicasInfo, BrokerStatsData, ConsumeStats,
    ConsumeStatsList, ConsumedDirectly, ConsumerConnection, ConsumerRunningInfo, EpochEntryCache,
    GroupConfigList, HaRuntimeInfo, ProducerConnection, ProducerTable, QueryConsumeQueueBody,
    RaftStatus, SubscriptionGroupWrapper, TopicConfigList, TopicConfigSerializeWrapper,
    TopicStatsTable, UserInfo, UserList,
};
pub use raftmq_protocol::credentials::{Credentials, Secret};
pub use raftmq_protocol::fastjson::BodyError;
pub use raftmq_protocol::group::SubscriptionGroupConfig;
pub use raftmq_protocol::message_id::OffsetMessageId;
pub use raftmq_protocol::queue::MessageQueue;
pub use raftmq_protocol::record::RecordError;
pub use raftmq_protocol::route::{ClusterInfo, TopicList, TopicRouteData};
pub use raftmq_protocol::topic::TopicConfig;
