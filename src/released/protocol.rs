//! The items of `raftmq::protocol`.

pub mod batch {
    pub use raftmq_protocol::batch::{BatchElement, BatchError, decode, encode};
}

pub mod body {
    pub use raftmq_protocol::body::{
        AclInfo, AclList, AssignedQueue, AssignmentBody, AuditLog, BatchAck, BatchAckBody,
        BrokerMemberGroup, BrokerReplicasInfo, BrokerStatsData, BrokerStatsItem, ChangeRecord,
        CheckClientBody, ClientConnection, ConsumeQueueData, ConsumeStats, ConsumeStatsList,
        ConsumeStatus, ConsumeTimeSpanBody, ConsumedDirectly, ConsumerConnection, ConsumerIdList,
        ConsumerRunningInfo, ConsumerStatusBody, ElectMasterBody, EpochEntry, EpochEntryCache,
        FrontEndClients, GroupConfigList, GroupList, HaClientInfo, HaConnectionInfo, HaRuntimeInfo,
        KvTable, LiteOffset, LiteOffsetKind, LiteSubscription, LiteSubscriptionAction,
        LiteSubscriptionBody, LockBatchRequest, LockBatchResponse, MessageRequestModeBody,
        OffsetWrapper, PolicyEntryInfo, PolicyInfo, ProcessQueueInfo, ProducerConnection,
        ProducerInfo, ProducerTable, QueryAssignmentBody, QueryConsumeQueueBody, QueueTimeSpan,
        RaftPeer, RaftStatus, RegisterBrokerBody, ReplicaIdentity, ReplicasInfo, RequestModeBody,
        ResetOffsetBody, SubscriptionBody, SubscriptionGroupWrapper, TopicConfigList,
        TopicConfigSerializeWrapper, TopicOffset, TopicStatsTable, UserInfo, UserList,
    };
}

pub mod code {

    pub mod request {
        pub use raftmq_protocol::code::request::{
            ACK_MESSAGE, ADD_WRITE_PERM_OF_BROKER, ALL, AUTH_CREATE_ACL, AUTH_CREATE_USER,
            AUTH_DELETE_ACL, AUTH_DELETE_USER, AUTH_GET_ACL, AUTH_GET_USER, AUTH_LIST_ACL,
            AUTH_LIST_USER, AUTH_UPDATE_ACL, AUTH_UPDATE_USER, BATCH_ACK_MESSAGE, BROKER_HEARTBEAT,
            CHANGE_MEMBERS, CHANGE_MESSAGE_INVISIBLETIME, CHECK_ACCESS, CHECK_CLIENT_CONFIG,
            CHECK_TRANSACTION_STATE, CLEAN_EXPIRED_CONSUMEQUEUE, CLEAN_UNUSED_TOPIC,
            CLONE_GROUP_OFFSET, COMPARE_STATE, CONSUME_MESSAGE_DIRECTLY, CONSUMER_SEND_MSG_BACK,
            CONTROLLER_ELECT_MASTER, CONTROLLER_GET_METADATA_INFO, CONTROLLER_GET_SYNC_STATE_DATA,
            DELETE_EXPIRED_COMMITLOG, DELETE_KV_CONFIG, DELETE_SUBSCRIPTIONGROUP,
            DELETE_TOPIC_IN_BROKER, DELETE_TOPIC_IN_NAMESRV, END_TRANSACTION,
            GET_ALL_CONSUMER_OFFSET, GET_ALL_DELAY_OFFSET, GET_ALL_PRODUCER_INFO,
            GET_ALL_SUBSCRIPTIONGROUP_CONFIG, GET_ALL_TOPIC_CONFIG,
            GET_ALL_TOPIC_LIST_FROM_NAMESERVER, GET_AUDIT_LOG, GET_BROKER_CLUSTER_INFO,
            GET_BROKER_CONFIG, GET_BROKER_CONSUME_STATS, GET_BROKER_EPOCH_CACHE,
            GET_BROKER_HA_STATUS, GET_BROKER_MEMBER_GROUP, GET_BROKER_RUNTIME_INFO,
            GET_CONSUME_STATS, GET_CONSUMER_CONNECTION_LIST, GET_CONSUMER_LIST_BY_GROUP,
            GET_CONSUMER_RUNNING_INFO, GET_CONSUMER_STATUS_FROM_CLIENT, GET_CONTROLLER_CONFIG,
            GET_EARLIEST_MSG_STORETIME, GET_HAS_UNIT_SUB_TOPIC_LIST,
            GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST, GET_KV_CONFIG, GET_KVLIST_BY_NAMESPACE,
            GET_MAX_OFFSET, GET_MIN_OFFSET, GET_MIRROR_PROGRESS, GET_NAMESRV_CONFIG,
            GET_PRODUCER_CONNECTION_LIST, GET_READ_INDEX, GET_ROUTEINFO_BY_TOPIC,
            GET_SUBSCRIPTIONGROUP_CONFIG, GET_SYSTEM_TOPIC_LIST_FROM_BROKER,
            GET_SYSTEM_TOPIC_LIST_FROM_NS, GET_TOPIC_CONFIG, GET_TOPIC_STATS_INFO,
            GET_TOPICS_BY_CLUSTER, GET_UNIT_TOPIC_LIST, HEART_BEAT,
            INVOKE_BROKER_TO_GET_CONSUMER_STATUS, INVOKE_BROKER_TO_RESET_OFFSET, LITE_PULL_MESSAGE,
            LITE_SUBSCRIPTION_CTL, LOCK_BATCH_MQ, NOTE_CHANGE, NOTIFICATION,
            NOTIFY_CONSUMER_IDS_CHANGED, NOTIFY_UNSUBSCRIBE_LITE, PEEK_MESSAGE, POLLING_INFO,
            POP_LITE_MESSAGE, POP_MESSAGE, PULL_MESSAGE, PUSH_REPLY_MESSAGE_TO_CLIENT,
            PUT_KV_CONFIG, QUERY_ASSIGNMENT, QUERY_CONSUME_QUEUE, QUERY_CONSUME_TIME_SPAN,
            QUERY_CONSUMER_OFFSET, QUERY_CORRECTION_OFFSET, QUERY_DATA_VERSION, QUERY_MESSAGE,
            QUERY_SUBSCRIPTION_BY_CONSUMER, QUERY_TOPIC_CONSUME_BY_WHO, QUERY_TOPICS_BY_CONSUMER,
            RAFT_STATUS, RAISE_FEATURE_LEVEL, RECALL_MESSAGE, REGISTER_BROKER,
            REGISTER_TOPIC_IN_NAMESRV, RESET_CONSUMER_CLIENT_OFFSET, RESUME_CHECK_HALF_MESSAGE,
            SEARCH_OFFSET_BY_TIMESTAMP, SEND_BATCH_MESSAGE, SEND_MESSAGE, SEND_MESSAGE_V2,
            SEND_REPLY_MESSAGE, SEND_REPLY_MESSAGE_V2, SET_MESSAGE_REQUEST_MODE, STORE_COPIES,
            TELL_FRONT_END_CLIENTS, TRANSFER_LEADER, UNLOCK_BATCH_MQ, UNREGISTER_BROKER,
            UNREGISTER_CLIENT, UPDATE_AND_CREATE_SUBSCRIPTIONGROUP,
            UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST, UPDATE_AND_CREATE_TOPIC,
            UPDATE_AND_CREATE_TOPIC_LIST, UPDATE_BROKER_CONFIG, UPDATE_CONSUMER_OFFSET,
            UPDATE_CONTROLLER_CONFIG, UPDATE_NAMESRV_CONFIG, VIEW_BROKER_STATS_DATA,
            VIEW_MESSAGE_BY_ID, WIPE_WRITE_PERM_OF_BROKER, name,
        };
    }

    pub mod response {
        pub use raftmq_protocol::code::response::{
            ALL, BROADCAST_CONSUMPTION, BROKER_DISPATCH_NOT_COMPLETE, BROKER_NOT_EXIST,
            CONSUME_MSG_TIMEOUT, CONSUMER_NOT_ONLINE, CONTROLLER_BROKER_ID_INVALID,
            CONTROLLER_BROKER_METADATA_NOT_EXIST, CONTROLLER_ELECT_MASTER_FAILED,
            CONTROLLER_MASTER_NOT_AVAILABLE, CONTROLLER_MASTER_STILL_EXIST, FILTER_DATA_NOT_EXIST,
            FILTER_DATA_NOT_LATEST, FLOW_CONTROL, FLUSH_DISK_TIMEOUT, FLUSH_SLAVE_TIMEOUT, GO_AWAY,
            ILLEGAL_OPERATION, INVALID_PARAMETER, LITE_SUBSCRIPTION_QUOTA_EXCEEDED,
            LMQ_QUOTA_EXCEEDED, MESSAGE_ILLEGAL, NO_BUYER_ID, NO_MESSAGE, NO_PERMISSION,
            NOT_IN_CURRENT_UNIT, NOT_LEADER_FOR_QUEUE, POLLING_FULL, POLLING_TIMEOUT,
            PULL_NOT_FOUND, PULL_OFFSET_MOVED, PULL_RETRY_IMMEDIATELY, QUERY_NOT_FOUND,
            REQUEST_CODE_NOT_SUPPORTED, SERVICE_NOT_AVAILABLE, SLAVE_NOT_AVAILABLE,
            SUBSCRIPTION_GROUP_NOT_EXIST, SUBSCRIPTION_NOT_EXIST, SUBSCRIPTION_NOT_LATEST,
            SUBSCRIPTION_PARSE_FAILED, SUCCESS, SYSTEM_BUSY, SYSTEM_ERROR, TOPIC_EXIST_ALREADY,
            TOPIC_NOT_EXIST, TRANSACTION_FAILED, TRANSACTION_SHOULD_COMMIT,
            TRANSACTION_SHOULD_ROLLBACK, TRANSACTION_STATE_GROUP_WRONG, TRANSACTION_STATE_UNKNOW,
            VERSION_NOT_SUPPORTED, name,
        };
    }
}

pub mod credentials {
    pub use raftmq_protocol::credentials::{Credentials, Secret};
}

pub mod data_version {
    pub use raftmq_protocol::data_version::DataVersion;
}

pub mod fastjson {
    pub use raftmq_protocol::fastjson::{BodyError, JsonBody, decode, normalize};
}

pub mod filter {
    pub use raftmq_protocol::filter::{
        DEPTH_MAX, EXPRESSION_BYTES_MAX, FilterError, NAMES_MAX, OPERATORS_MAX, PropertyFilter,
    };
}

pub mod group {
    pub use raftmq_protocol::group::{
        GroupRetryPolicy, SimpleSubscription, SubscriptionGroupConfig,
    };
}

pub mod heartbeat {
    pub use raftmq_protocol::heartbeat::{
        ConsumeFromWhere, ConsumeType, ConsumerData, EXPRESSION_SQL92, EXPRESSION_TAG,
        HeartbeatData, MessageModel, ProducerData, SUBSCRIBE_ALL, SubscriptionData,
        SubscriptionError,
    };
}

pub mod light_queue {
    pub use raftmq_protocol::light_queue::{
        LightQueueError, NAME_BYTES_MAX, PREFIX, QUEUE_ID, has_light_queues, is_light, offset_in,
        places, wanted, with_offsets,
    };
}

pub mod lite_topic {
    pub use raftmq_protocol::lite_topic::{
        NAME_BYTES_MAX, QUEUE_PREFIX, SUBSCRIPTIONS_MAX_DEFAULT, is_below, is_queue, parts, queue,
        validate,
    };
}

pub mod message_id {
    pub use raftmq_protocol::message_id::{
        MessageIdError, OffsetMessageId, OffsetMessageIdText, UniqueIdGenerator,
    };
}

pub mod names {
    pub use raftmq_protocol::names::{
        AUTO_CREATE_TOPIC, CLIENT_INNER_PRODUCER_GROUP, DEAD_LETTER_PREFIX, GROUP_BYTES_MAX,
        NameError, REGION, RETRY_PREFIX, SCHEDULE_TOPIC, SYSTEM_GROUP_PREFIX, SYSTEM_GROUPS,
        SYSTEM_TOPIC_PREFIX, TIMER_TOPIC, TOOLS_CONSUMER_GROUP, TOPIC_BYTES_MAX, TRACE_TOPIC,
        TRANSACTION_GIVEN_UP_TOPIC, TRANSACTION_HALF_TOPIC, TRANSACTION_OP_TOPIC,
        dead_letter_topic, group_of_retry_topic, is_closed_to_clients, is_dead_letter_topic,
        is_reply_topic, is_retry_topic, is_shortened, is_system_group, is_system_topic, kept_topic,
        pop_retry_topic, reply_topic, retry_topic, shortened, validate_group, validate_topic,
    };
}

pub mod outline {
    pub use raftmq_protocol::outline::Outline;
}

pub mod pop {
    pub use raftmq_protocol::pop::{
        NoReceiptHandle, PoppedOffsets, PoppedTopic, REVIVE_QUEUE_IN_ORDER, ReceiptHandle,
        message_offset_info, order_count_info, start_offset_info, start_offset_of,
    };
}

pub mod properties {
    pub use raftmq_protocol::properties::{
        CHECK_IMMUNITY_TIME_IN_SECONDS, CLUSTER, CORRELATION_ID, DELAY, DLQ_ORIGIN_MESSAGE_ID,
        DLQ_ORIGIN_TOPIC, FIRST_POP_TIME, INNER_MULTI_DISPATCH, INNER_MULTI_QUEUE_OFFSET, Indexed,
        Iter, KEYS, LITE_TOPIC, MAX_RECONSUME_TIMES, MSG_REGION, MSG_TYPE, NAME_VALUE_SEPARATOR,
        ORIGIN_MESSAGE_ID, PGROUP, POP_CK, PRIORITY, PROPERTIES_BYTES_MAX, PROPERTY_SEPARATOR,
        PUSH_REPLY_TIME, PropertiesBuilder, REAL_QID, REAL_TOPIC, RECONSUME_TIME, REPLY_TO_CLIENT,
        RETRY_TOPIC, SHARDING_KEY, TAGS, TIMER_DELAY_MS, TIMER_DELAY_SEC, TIMER_DELIVER_MS,
        TIMER_OUT_MS, TRACE_ON, TRAN_MSG, TRANSACTION_CHECK_TIMES, TRANSACTION_ID, TTL, UNIQ_KEY,
        WAIT, append, append_destination, destination, get, iter, with, without,
    };
}

pub mod queue {
    pub use raftmq_protocol::queue::{MessageQueue, QueueMap, write_queue_map};
}

pub mod recall_handle {
    pub use raftmq_protocol::recall_handle::{NoHandle, RecallHandle};
}

pub mod record {
    pub use raftmq_protocol::record::{
        MAGIC_V1, MAGIC_V2, PHYSICAL_OFFSET_AT, QUEUE_OFFSET_AT, RecordError, RecordParts,
        RecordView, Records, body_crc, canonical_host, encoded_len, place_of, records,
    };
}

pub mod route {
    pub use raftmq_protocol::route::{
        BrokerData, ClusterInfo, MASTER_ID, QueueData, TopicList, TopicRouteData,
    };
}

pub mod sysflag {
    pub use raftmq_protocol::sysflag::{
        BORN_HOST_V6, COMPRESSED, COMPRESSION_TYPE_MASK, MULTI_TAGS, STORE_HOST_V6,
        TRANSACTION_COMMIT, TRANSACTION_PREPARED, TRANSACTION_ROLLBACK,
    };

    pub mod pull {
        pub use raftmq_protocol::sysflag::pull::{
            CLASS_FILTER, COMMIT_OFFSET, LITE_PULL, SUBSCRIPTION, SUSPEND,
        };
    }
}

pub mod tags {
    pub use raftmq_protocol::tags::{java_string_hash, split_expression, tags_code};
}

pub mod timer {
    pub use raftmq_protocol::timer::{QUEUES, due_ms, due_of, queue_of, queues_of, tag_of};
}

pub mod topic {
    pub use raftmq_protocol::topic::{MESSAGE_TYPE, TopicConfig, TopicFilterType};

    pub mod permission {
        pub use raftmq_protocol::topic::permission::{
            INHERIT, PRIORITY, READ, READ_WRITE, WRITE, is_inherited, is_readable, is_writable,
        };
    }

    pub mod unit {
        pub use raftmq_protocol::topic::unit::{UNIT, UNIT_SUBSCRIBED};
    }
}

pub mod version {
    pub use raftmq_protocol::version::{description, number};
}
