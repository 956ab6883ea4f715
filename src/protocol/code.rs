//! Request and response codes, and their names for the log.
//!
//! Invariant: the numbers are RocketMQ's. raftmq's own codes begin at 9001. They are below 32767,
//! so that clients that read the code as 16 bits can decode them, and outside of every range that
//! RocketMQ uses.

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $number:literal,)*) => {
        $($(#[$doc])* pub const $name: i32 = $number;)*

        /// Every code.
        pub const ALL: &[i32] = &[$($number),*];

        /// The code's name in RocketMQ's sources.
        pub fn name(code: i32) -> Option<&'static str> {
            match code {
                $($number => Some(stringify!($name)),)*
                _ => None,
            }
        }
    };
}

/// The code of a request.
pub mod request {
    codes! {
        /// One message. The header has whole names.
        SEND_MESSAGE = 10,
        PULL_MESSAGE = 11,
        QUERY_MESSAGE = 12,
        QUERY_CONSUMER_OFFSET = 14,
        UPDATE_CONSUMER_OFFSET = 15,
        UPDATE_AND_CREATE_TOPIC = 17,
        UPDATE_AND_CREATE_TOPIC_LIST = 18,
        GET_ALL_TOPIC_CONFIG = 21,
        UPDATE_BROKER_CONFIG = 25,
        GET_BROKER_CONFIG = 26,
        GET_BROKER_RUNTIME_INFO = 28,
        SEARCH_OFFSET_BY_TIMESTAMP = 29,
        GET_MAX_OFFSET = 30,
        GET_MIN_OFFSET = 31,
        GET_EARLIEST_MSG_STORETIME = 32,
        VIEW_MESSAGE_BY_ID = 33,
        HEART_BEAT = 34,
        UNREGISTER_CLIENT = 35,
        CONSUMER_SEND_MSG_BACK = 36,
        END_TRANSACTION = 37,
        GET_CONSUMER_LIST_BY_GROUP = 38,
        CHECK_TRANSACTION_STATE = 39,
        NOTIFY_CONSUMER_IDS_CHANGED = 40,
        LOCK_BATCH_MQ = 41,
        UNLOCK_BATCH_MQ = 42,
        GET_ALL_CONSUMER_OFFSET = 43,
        GET_ALL_DELAY_OFFSET = 45,
        CHECK_CLIENT_CONFIG = 46,
        PUT_KV_CONFIG = 100,
        GET_KV_CONFIG = 101,
        DELETE_KV_CONFIG = 102,
        REGISTER_BROKER = 103,
        UNREGISTER_BROKER = 104,
        GET_ROUTEINFO_BY_TOPIC = 105,
        GET_BROKER_CLUSTER_INFO = 106,
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP = 200,
        GET_ALL_SUBSCRIPTIONGROUP_CONFIG = 201,
        GET_TOPIC_STATS_INFO = 202,
        GET_CONSUMER_CONNECTION_LIST = 203,
        GET_PRODUCER_CONNECTION_LIST = 204,
        WIPE_WRITE_PERM_OF_BROKER = 205,
        GET_ALL_TOPIC_LIST_FROM_NAMESERVER = 206,
        DELETE_SUBSCRIPTIONGROUP = 207,
        GET_CONSUME_STATS = 208,
        DELETE_TOPIC_IN_BROKER = 215,
        DELETE_TOPIC_IN_NAMESRV = 216,
        REGISTER_TOPIC_IN_NAMESRV = 217,
        GET_KVLIST_BY_NAMESPACE = 219,
        RESET_CONSUMER_CLIENT_OFFSET = 220,
        GET_CONSUMER_STATUS_FROM_CLIENT = 221,
        INVOKE_BROKER_TO_RESET_OFFSET = 222,
        INVOKE_BROKER_TO_GET_CONSUMER_STATUS = 223,
        GET_TOPICS_BY_CLUSTER = 224,
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST = 225,
        QUERY_TOPIC_CONSUME_BY_WHO = 300,
        QUERY_CONSUME_TIME_SPAN = 303,
        GET_SYSTEM_TOPIC_LIST_FROM_NS = 304,
        GET_SYSTEM_TOPIC_LIST_FROM_BROKER = 305,
        CLEAN_EXPIRED_CONSUMEQUEUE = 306,
        GET_CONSUMER_RUNNING_INFO = 307,
        QUERY_CORRECTION_OFFSET = 308,
        CONSUME_MESSAGE_DIRECTLY = 309,
        /// One message or, if field `m` says so, a batch. The header has one-letter names.
        SEND_MESSAGE_V2 = 310,
        GET_UNIT_TOPIC_LIST = 311,
        GET_HAS_UNIT_SUB_TOPIC_LIST = 312,
        GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST = 313,
        CLONE_GROUP_OFFSET = 314,
        VIEW_BROKER_STATS_DATA = 315,
        CLEAN_UNUSED_TOPIC = 316,
        GET_BROKER_CONSUME_STATS = 317,
        UPDATE_NAMESRV_CONFIG = 318,
        GET_NAMESRV_CONFIG = 319,
        /// Like [`SEND_MESSAGE_V2`]: only field `m` makes it a batch.
        SEND_BATCH_MESSAGE = 320,
        QUERY_CONSUME_QUEUE = 321,
        QUERY_DATA_VERSION = 322,
        RESUME_CHECK_HALF_MESSAGE = 323,
        SEND_REPLY_MESSAGE = 324,
        SEND_REPLY_MESSAGE_V2 = 325,
        PUSH_REPLY_MESSAGE_TO_CLIENT = 326,
        ADD_WRITE_PERM_OF_BROKER = 327,
        GET_ALL_PRODUCER_INFO = 328,
        DELETE_EXPIRED_COMMITLOG = 329,
        QUERY_TOPICS_BY_CONSUMER = 343,
        QUERY_SUBSCRIPTION_BY_CONSUMER = 345,
        GET_TOPIC_CONFIG = 351,
        UPDATE_AND_CREATE_STATIC_TOPIC = 513,
        GET_SUBSCRIPTIONGROUP_CONFIG = 352,
        /// Same header and behaviour as [`PULL_MESSAGE`].
        LITE_PULL_MESSAGE = 361,
        RECALL_MESSAGE = 370,
        QUERY_ASSIGNMENT = 400,
        SET_MESSAGE_REQUEST_MODE = 401,
        GET_BROKER_MEMBER_GROUP = 901,
        BROKER_HEARTBEAT = 904,
        GET_BROKER_HA_STATUS = 907,
        /// Operators ask a controller for another leader of a group. Here a name server passes the request on.
        CONTROLLER_ELECT_MASTER = 1002,
        CONTROLLER_GET_METADATA_INFO = 1005,
        CONTROLLER_GET_SYNC_STATE_DATA = 1006,
        GET_BROKER_EPOCH_CACHE = 1007,
        UPDATE_CONTROLLER_CONFIG = 1009,
        GET_CONTROLLER_CONFIG = 1010,
        AUTH_CREATE_USER = 3001,
        AUTH_UPDATE_USER = 3002,
        AUTH_DELETE_USER = 3003,
        AUTH_GET_USER = 3004,
        AUTH_LIST_USER = 3005,
        AUTH_CREATE_ACL = 3006,
        AUTH_UPDATE_ACL = 3007,
        AUTH_DELETE_ACL = 3008,
        AUTH_GET_ACL = 3009,
        AUTH_LIST_ACL = 3010,
        /// raftmq's own: a member reports its role, term, leader and progress. No fields. The answer's body is
        /// [`crate::body::RaftStatus`] as JSON. Every member answers for itself.
        RAFT_STATUS = 9001,
        /// raftmq's own: the group's leader hands leadership over. The optional field `target` is a raft id. Without it
        /// the leader chooses the member whose log is most complete. The answer's field `target` is the new leader.
        TRANSFER_LEADER = 9002,
        /// raftmq's own: two members compare their states behind the entry `index`. The request has the sender's digest
        /// as `pieces` and `sum`, or `fits` if the sender applied the entry and took no digest. The answer has the same
        /// fields.
        COMPARE_STATE = 9003,
        /// raftmq's own: the group's leader raises the feature level at once. No fields. The answer's field `level` is
        /// the group's level.
        RAISE_FEATURE_LEVEL = 9004,
        /// raftmq's own: a name server or a proxy asks whether a client may send a request. Field `address` is the
        /// client's address, the body the request's frame. If the client signed a text instead, the fields `user`,
        /// `signedText` and `signature` say so. A refusal has the field `isUnknown`.
        CHECK_ACCESS = 9005,
        /// raftmq's own: what operators have changed, from number `from` on. The answer's body is
        /// [`crate::body::AuditLog`].
        GET_AUDIT_LOG = 9006,
        /// raftmq's own: a member or a name server has the leader record a change that is not part of the replicated
        /// state.
        NOTE_CHANGE = 9007,
        /// raftmq's own: a front end for another protocol tells which clients use it. No fields. The body is
        /// [`crate::body::FrontEndClients`] as JSON. Every member notes it for itself.
        TELL_FRONT_END_CLIENTS = 9008,
        /// raftmq's own: the group's leader adds, removes or replaces a member.
        CHANGE_MEMBERS = 9020,
        /// raftmq's own: a follower asks the leader how far it must apply the log to know everything acknowledged. No
        /// fields. The answer has the field `index`.
        GET_READ_INDEX = 9021,
        /// raftmq's own: a broker tells a name server that it is fenced, with the fields of an unregistration.
        REPORT_FENCED_BROKER = 9022,
        /// raftmq's own: the leader retires its group, or takes that back, as the field `retired` says.
        SET_RETIRED = 9023,
        /// raftmq's own: what a group still holds for consumers. No fields. The answer is a
        /// [`crate::remains::Remains`] as JSON.
        GET_REMAINS = 9024,
        /// raftmq's own: a broker tells a name server why its process ends, with the fields `brokerName`, `brokerAddr`,
        /// `raftId`, `exitCode` and `reason`.
        REPORT_ENDED_BROKER = 9025,
        /// raftmq's own: the group's leader adds the members in the field `add` as standbys.
        ADD_STANDBYS = 9026,
        /// raftmq's own: the members in the field `voters` become the group's voters, and all others standbys.
        SWITCH_SITE = 9027,
        /// raftmq's own: a follower relays the connection of an MQTT or AMQP client to its leader. `link` numbers the
        /// connection, and `action` is `open` (with `gateway`, `client` and `identity`), `write`, `read`,
        /// `dismiss` or `close`. The bodies are the connection's bytes.
        RELAY_CONNECTION = 9040,
        /// raftmq's own: a member behind a balancer tells another one that the clients of `consumerGroup` have changed.
        NOTE_CONSUMERS_CHANGED = 9041,
        /// raftmq's own: a follower behind a balancer has its leader store the groups and subscriptions of the
        /// heartbeat in the body.
        STORE_SUBSCRIPTIONS = 9042,
        /// raftmq's own: the leader carries out the [`crate::gateway::operation::Operation`] in the body. No fields.
        UPDATE_GATEWAY = 9043,
        POP_MESSAGE = 200_050,
        ACK_MESSAGE = 200_051,
        PEEK_MESSAGE = 200_052,
        CHANGE_MESSAGE_INVISIBLETIME = 200_053,
        NOTIFICATION = 200_054,
        POLLING_INFO = 200_055,
        /// Pops messages of the lite topics to which a client has subscribed.
        POP_LITE_MESSAGE = 200_070,
        /// A client's subscriptions to lite topics change. Every member notes it for itself.
        LITE_SUBSCRIPTION_CTL = 200_071,
        /// A broker tells a client that another one has taken its subscription to a lite topic over.
        NOTIFY_UNSUBSCRIBE_LITE = 200_073,
        BATCH_ACK_MESSAGE = 200_151,
        /// raftmq's own: a mirror stores the records of the body in queue `queueId` of `topic`. They are what the
        /// broker `origin` has between the offsets `from` and `until`. The answer has `queueOffset`, that of the first
        /// copy, unless other messages reached the queue meanwhile.
        STORE_COPIES = 9030,
        /// raftmq's own: how far queue `queueId` of `topic` is copied from `origin`. The answer has `offset`.
        GET_MIRROR_PROGRESS = 9031,
    }
}

/// The code of a response.
pub mod response {
    codes! {
        SUCCESS = 0,
        SYSTEM_ERROR = 1,
        SYSTEM_BUSY = 2,
        REQUEST_CODE_NOT_SUPPORTED = 3,
        TRANSACTION_FAILED = 4,
        FLUSH_DISK_TIMEOUT = 10,
        SLAVE_NOT_AVAILABLE = 11,
        FLUSH_SLAVE_TIMEOUT = 12,
        MESSAGE_ILLEGAL = 13,
        /// The only refusal after which every client's synchronous send tries another broker.
        SERVICE_NOT_AVAILABLE = 14,
        VERSION_NOT_SUPPORTED = 15,
        NO_PERMISSION = 16,
        TOPIC_NOT_EXIST = 17,
        TOPIC_EXIST_ALREADY = 18,
        PULL_NOT_FOUND = 19,
        PULL_RETRY_IMMEDIATELY = 20,
        PULL_OFFSET_MOVED = 21,
        QUERY_NOT_FOUND = 22,
        SUBSCRIPTION_PARSE_FAILED = 23,
        SUBSCRIPTION_NOT_EXIST = 24,
        SUBSCRIPTION_NOT_LATEST = 25,
        SUBSCRIPTION_GROUP_NOT_EXIST = 26,
        FILTER_DATA_NOT_EXIST = 27,
        FILTER_DATA_NOT_LATEST = 28,
        INVALID_PARAMETER = 29,
        TRANSACTION_SHOULD_COMMIT = 200,
        TRANSACTION_SHOULD_ROLLBACK = 201,
        TRANSACTION_STATE_UNKNOW = 202,
        TRANSACTION_STATE_GROUP_WRONG = 203,
        NO_BUYER_ID = 204,
        NOT_IN_CURRENT_UNIT = 205,
        CONSUMER_NOT_ONLINE = 206,
        CONSUME_MSG_TIMEOUT = 207,
        NO_MESSAGE = 208,
        POLLING_FULL = 209,
        POLLING_TIMEOUT = 210,
        BROKER_NOT_EXIST = 211,
        BROKER_DISPATCH_NOT_COMPLETE = 212,
        BROADCAST_CONSUMPTION = 213,
        FLOW_CONTROL = 215,
        NOT_LEADER_FOR_QUEUE = 501,
        ILLEGAL_OPERATION = 604,
        GO_AWAY = 1500,
        CONTROLLER_MASTER_NOT_AVAILABLE = 2004,
        CONTROLLER_BROKER_METADATA_NOT_EXIST = 2008,
        CONTROLLER_MASTER_STILL_EXIST = 2011,
        CONTROLLER_ELECT_MASTER_FAILED = 2012,
        CONTROLLER_BROKER_ID_INVALID = 2014,
        LMQ_QUOTA_EXCEEDED = 2017,
        LITE_SUBSCRIPTION_QUOTA_EXCEEDED = 2018,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_follow_numbers() {
        assert_eq!(request::name(310), Some("SEND_MESSAGE_V2"));
        assert_eq!(request::name(9001), Some("RAFT_STATUS"));
        assert_eq!(request::name(-1), None);
        assert_eq!(response::name(14), Some("SERVICE_NOT_AVAILABLE"));
    }
}
