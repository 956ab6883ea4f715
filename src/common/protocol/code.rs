//! Request and response codes, and their names for the log.
//!
//! Invariant: the numbers are RocketMQ's. raftmq's own codes begin at 9001. They are below 32767,
//! so that clients that read the code as 16 bits can decode them, and outside of every range that
//! RocketMQ uses.

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $number:literal,)*) => {
        $($(#[$doc])* pub const $name: i32 = $number;)*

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
        /// Sends one message. The header uses full field names.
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
        /// Sends one message, or a batch if field `m` is true. The header uses one-letter field names.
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
        /// Admin request to a controller to change a group's leader. In raftmq a name server relays it to the group.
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
        /// raftmq extension: requests a member's role, term, leader and progress. No fields. The response body is
        /// [`crate::body::RaftStatus`] as JSON. Served locally by every member.
        RAFT_STATUS = 9001,
        /// raftmq extension: leadership transfer. The optional field `target` is a Raft id; without it the leader
        /// chooses the most up-to-date member. The response field `target` is the new leader.
        TRANSFER_LEADER = 9002,
        /// raftmq extension: two members compare their states after applying entry `index`. The request carries the
        /// sender's digest as `pieces` and `sum`, or `fits` if the sender applied the entry without computing a digest.
        /// The response has the same fields.
        COMPARE_STATE = 9003,
        /// raftmq extension: the leader raises the group's feature level immediately. No fields. The response field
        /// `level` is the group's level.
        RAISE_FEATURE_LEVEL = 9004,
        /// raftmq extension: a name server or proxy delegates the access check of a client request to a broker. Field
        /// `address` is the client's address, and the body is the request's frame. If the client signed a string
        /// instead, the fields `user`, `signedText` and `signature` are set. A rejection has the field `isUnknown`.
        CHECK_ACCESS = 9005,
        /// raftmq extension: reads the audit log, starting at record number `from`. The response body is
        /// [`crate::body::AuditLog`].
        GET_AUDIT_LOG = 9006,
        /// raftmq extension: a member or name server sends the leader an audit record for a change that is not part of
        /// the replicated state.
        NOTE_CHANGE = 9007,
        /// raftmq extension: a protocol front end reports its connected clients. No fields. The body is
        /// [`crate::body::FrontEndClients`] as JSON. The receiving member stores the list locally.
        TELL_FRONT_END_CLIENTS = 9008,
        /// raftmq extension: the group's leader adds, removes or replaces a member.
        CHANGE_MEMBERS = 9020,
        /// raftmq extension: a follower requests the read index, up to which it must apply the log to see all
        /// acknowledged writes. No fields. The response has the field `index`.
        GET_READ_INDEX = 9021,
        /// raftmq extension: a broker reports to a name server that it is fenced. Same fields as `UNREGISTER_BROKER`.
        REPORT_FENCED_BROKER = 9022,
        /// raftmq extension: the leader retires its group or cancels the retirement, depending on the field `retired`.
        SET_RETIRED = 9023,
        /// raftmq extension: requests the backlog that a broker group still holds for consumers. No fields. The
        /// response is a [`crate::remains::Remains`] as JSON.
        GET_REMAINS = 9024,
        /// raftmq extension: a broker reports to a name server why its process is exiting, with the fields
        /// `brokerName`, `brokerAddr`, `raftId`, `exitCode` and `reason`.
        REPORT_ENDED_BROKER = 9025,
        /// raftmq extension: the leader adds the members in the field `add` as standbys (non-voting members).
        ADD_STANDBYS = 9026,
        /// raftmq extension: the members in the field `voters` become the group's voters, and all others standbys.
        SWITCH_SITE = 9027,
        /// raftmq extension: a name server forgets the histories of `brokerName`, so that they fence nobody.
        FORGET_HISTORY = 9028,
        /// raftmq extension: tells a name server of a successor of `brokerName` that has not started yet.
        ANNOUNCE_HISTORY = 9029,
        /// raftmq extension: a follower relays an MQTT or AMQP client connection to its leader. `link` identifies the
        /// connection, and `action` is `open` (with `gateway`, `client` and `identity`), `write`, `read`, `dismiss` or
        /// `close`. The bodies are the connection's bytes.
        RELAY_CONNECTION = 9040,
        /// raftmq extension: a member behind a load balancer notifies another member that the clients of
        /// `consumerGroup` have changed.
        NOTE_CONSUMERS_CHANGED = 9041,
        /// raftmq extension: a follower behind a load balancer forwards a client heartbeat in the body, so that the
        /// leader stores its groups and subscriptions.
        STORE_SUBSCRIPTIONS = 9042,
        /// raftmq extension: the leader executes the [`crate::gateway::operation::Operation`] in the body. No fields.
        UPDATE_GATEWAY = 9043,
        /// raftmq extension: a follower asks for the TCP connections at the address that the leader holds.
        GET_HELD_CONNECTIONS = 9044,
        POP_MESSAGE = 200_050,
        ACK_MESSAGE = 200_051,
        PEEK_MESSAGE = 200_052,
        CHANGE_MESSAGE_INVISIBLETIME = 200_053,
        NOTIFICATION = 200_054,
        POLLING_INFO = 200_055,
        /// Pops messages of the lite topics to which a client has subscribed.
        POP_LITE_MESSAGE = 200_070,
        /// Changes a client's lite topic subscriptions. The receiving member stores them locally.
        LITE_SUBSCRIPTION_CTL = 200_071,
        /// A broker notifies a client that another client has taken over its lite topic subscription.
        NOTIFY_UNSUBSCRIBE_LITE = 200_073,
        BATCH_ACK_MESSAGE = 200_151,
        /// raftmq extension: a mirror stores the records in the body in queue `queueId` of `topic`. They are the
        /// records between the offsets `from` and `until` on the source broker `origin`. The response has
        /// `queueOffset`, the offset of the first mirrored record, unless other messages reached the queue meanwhile.
        STORE_COPIES = 9030,
        /// raftmq extension: requests how far queue `queueId` of `topic` has been mirrored from `origin`. The response
        /// has `offset`.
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
        /// The only error code on which all clients retry a synchronous send on another broker.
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
    fn request_and_response_codes_map_to_their_names() {
        assert_eq!(request::name(310), Some("SEND_MESSAGE_V2"));
        assert_eq!(request::name(9001), Some("RAFT_STATUS"));
        assert_eq!(request::name(-1), None);
        assert_eq!(response::name(14), Some("SERVICE_NOT_AVAILABLE"));
    }
}
