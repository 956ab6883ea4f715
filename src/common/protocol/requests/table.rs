//! One row for each request: its code, the member that answers, its purpose, the limit of its body, and the rights
//! that it needs. Each section is an enum that its server matches exhaustively, so a row without a handler does not
//! compile.
//!
//! The rights are RocketMQ's, and stricter for lite pull (361) and group updates (200), which need none in some of its
//! versions, and for reading users and their rules, which needs only `Get` there.

use super::{Access::*, Body, HandledBy, Handler, Limit, Purpose, Right, Right::*, Row};

requests! {
    Inline {
        /// Sends one message. The header uses full field names.
        SEND_MESSAGE = 10: Traffic, Messages, [Topic("topic", Pub)];
        PULL_MESSAGE = 11: Traffic, Json, [Consumes("consumerGroup", Sub)];
        UPDATE_CONSUMER_OFFSET = 15: Other, Json, [Consumes("consumerGroup", SubOrUpdate)];
        HEART_BEAT = 34: Other, Heartbeat, [In(Body::Heartbeat)];
        /// Sends one message, or a batch if field `m` is true. The header uses one-letter field names.
        SEND_MESSAGE_V2 = 310: Traffic, Messages, [Topic("b", Pub)];
        /// Like [`SEND_MESSAGE_V2`]: only field `m` makes it a batch.
        SEND_BATCH_MESSAGE = 320: Traffic, Messages, [Topic("b", Pub)];
        /// Same header and behaviour as [`PULL_MESSAGE`].
        LITE_PULL_MESSAGE = 361: Traffic, Json, [Consumes("consumerGroup", Sub)];
        /// raftmq extension: a protocol front end reports its connected clients. No fields. The body is
        /// [`crate::body::FrontEndClients`] as JSON. The receiving member stores the list locally.
        TELL_FRONT_END_CLIENTS = 9008: Other, Heartbeat, [Cluster(Update)];
        /// raftmq extension: a follower relays an MQTT or AMQP client connection to its leader. `link` identifies the
        /// connection, and `action` is `open` (with `gateway`, `client` and `identity`), `write`, `read`, `dismiss` or
        /// `close`. The bodies are the connection's bytes.
        RELAY_CONNECTION = 9040: Other, Messages, [Cluster(Update)];
        /// raftmq extension: a follower behind a load balancer forwards a client heartbeat in the body, so that the
        /// leader stores its groups and subscriptions.
        STORE_SUBSCRIPTIONS = 9042: Other, Heartbeat, [Cluster(Update)];
    }

    Task {
        QUERY_MESSAGE = 12: AnyoneCurrent, Other, Json, [Topic("topic", SubOrGet)];
        QUERY_CONSUMER_OFFSET = 14: Leader, Other, Json, [Consumes("consumerGroup", SubOrGet)];
        UPDATE_AND_CREATE_TOPIC = 17: Leader, Change, Json, [Topic("topic", Create)];
        UPDATE_AND_CREATE_TOPIC_LIST = 18: Leader, Change, Json, [In(Body::TopicList)];
        GET_ALL_TOPIC_CONFIG = 21: Anyone, Other, Json, [ListTopics];
        UPDATE_BROKER_CONFIG = 25: Anyone, Change, Settings, [Cluster(Update)];
        GET_BROKER_CONFIG = 26: Anyone, Status, Json, [Cluster(Get)];
        GET_BROKER_RUNTIME_INFO = 28: Anyone, Status, Json, [Cluster(Get)];
        SEARCH_OFFSET_BY_TIMESTAMP = 29: Leader, Other, Json, [Topic("topic", SubOrGet)];
        GET_MAX_OFFSET = 30: Leader, Other, Json, [Topic("topic", SubOrGet)];
        GET_MIN_OFFSET = 31: Leader, Other, Json, [Topic("topic", SubOrGet)];
        GET_EARLIEST_MSG_STORETIME = 32: Leader, Other, Json, [Topic("topic", SubOrGet)];
        VIEW_MESSAGE_BY_ID = 33: AnyoneCurrent, Other, Json, [TopicOrAll("topic", SubOrGet)];
        UNREGISTER_CLIENT = 35: Anyone, Other, Json, [GroupIfNamed("consumerGroup", Sub)];
        CONSUMER_SEND_MSG_BACK = 36: Leader, Other, Json, [Group("group", Sub)];
        END_TRANSACTION = 37: Leader, Other, Json, [TopicIfNamed("topic", Pub)];
        GET_CONSUMER_LIST_BY_GROUP = 38: Anyone, Other, Json, [Group("consumerGroup", SubOrGet)];
        CHECK_TRANSACTION_STATE = 39: Anyone, Other, Messages, [Cluster(Update)];
        LOCK_BATCH_MQ = 41: Leader, Other, Json, [In(Body::Locks)];
        UNLOCK_BATCH_MQ = 42: Leader, Other, Json, [In(Body::Locks)];
        GET_ALL_CONSUMER_OFFSET = 43: Leader, Other, Json, [ListGroups];
        CHECK_CLIENT_CONFIG = 46: Anyone, Other, Json, [In(Body::ClientConfig)];
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP = 200: Leader, Change, Json, [In(Body::Group)];
        GET_ALL_SUBSCRIPTIONGROUP_CONFIG = 201: Anyone, Other, Json, [ListGroups];
        GET_TOPIC_STATS_INFO = 202: Leader, Other, Json, [Topic("topic", Get)];
        GET_CONSUMER_CONNECTION_LIST = 203: Anyone, Other, Json, [Group("consumerGroup", Get)];
        GET_PRODUCER_CONNECTION_LIST = 204: Anyone, Other, Json, [Cluster(Get)];
        DELETE_SUBSCRIPTIONGROUP = 207: Leader, Change, Json, [Group("groupName", Delete)];
        GET_CONSUME_STATS = 208: Leader, Other, Json,
            [Group("consumerGroup", Get), Topics("topic", Get), Topics("topicList", Get)];
        DELETE_TOPIC_IN_BROKER = 215: Leader, Change, Json, [Topic("topic", Delete)];
        INVOKE_BROKER_TO_RESET_OFFSET = 222: Leader, Change, Json, [Consumes("group", Update)];
        INVOKE_BROKER_TO_GET_CONSUMER_STATUS = 223: Anyone, Other, Json, [Consumes("group", Get)];
        UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST = 225: Leader, Change, Json, [In(Body::GroupList)];
        QUERY_TOPIC_CONSUME_BY_WHO = 300: Anyone, Other, Json, [Topic("topic", Get)];
        QUERY_CONSUME_TIME_SPAN = 303: Leader, Other, Json, [Consumes("group", Get)];
        GET_SYSTEM_TOPIC_LIST_FROM_BROKER = 305: Anyone, Other, Json, [ListTopics];
        CLEAN_EXPIRED_CONSUMEQUEUE = 306: Anyone, Other, Json, [Cluster(Update)];
        GET_CONSUMER_RUNNING_INFO = 307: Anyone, Other, Json, [Group("consumerGroup", Get)];
        CONSUME_MESSAGE_DIRECTLY = 309: Anyone, Other, Json, [Group("consumerGroup", Sub), TopicIfNamed("topic", Sub)];
        CLONE_GROUP_OFFSET = 314: Leader, Change, Json,
            [Group("srcGroup", Get), Group("destGroup", Update), TopicIfNamed("topic", Update)];
        VIEW_BROKER_STATS_DATA = 315: Anyone, Other, Json, [Cluster(Get), OfQuery];
        CLEAN_UNUSED_TOPIC = 316: Anyone, Other, Json, [Cluster(Update)];
        GET_BROKER_CONSUME_STATS = 317: Leader, Other, Json, [ListGroups];
        QUERY_CONSUME_QUEUE = 321: AnyoneCurrent, Other, Json, [Topic("topic", Get)];
        RESUME_CHECK_HALF_MESSAGE = 323: Leader, Change, Json, [Topic("topic", Update)];
        SEND_REPLY_MESSAGE = 324: Anyone, Other, Messages, [ReplyTopic];
        SEND_REPLY_MESSAGE_V2 = 325: Anyone, Other, Messages, [ReplyTopic];
        GET_ALL_PRODUCER_INFO = 328: Anyone, Other, Json, [Cluster(Get)];
        DELETE_EXPIRED_COMMITLOG = 329: Leader, Change, Json, [Cluster(Update)];
        QUERY_TOPICS_BY_CONSUMER = 343: Anyone, Other, Json, [Group("group", Get)];
        QUERY_SUBSCRIPTION_BY_CONSUMER = 345: Anyone, Other, Json, [Consumes("group", Get)];
        GET_TOPIC_CONFIG = 351: AnyoneCurrent, Other, Json, [Topic("topic", Get)];
        UPDATE_AND_CREATE_STATIC_TOPIC = 513: Leader, Change, Json, [Topic("topic", Create)];
        GET_SUBSCRIPTIONGROUP_CONFIG = 352: AnyoneCurrent, Other, Json, [Group("group", Get)];
        RECALL_MESSAGE = 370: Leader, Other, Json, [Topic("topic", Pub)];
        QUERY_ASSIGNMENT = 400: Leader, Other, Json, [In(Body::Assignment)];
        SET_MESSAGE_REQUEST_MODE = 401: Leader, Change, Json, [In(Body::RequestMode)];
        GET_BROKER_HA_STATUS = 907: Anyone, Other, Json, [Cluster(Get)];
        GET_BROKER_EPOCH_CACHE = 1007: Anyone, Other, Json, [Cluster(Get)];
        AUTH_CREATE_USER = 3001: Leader, Change, Json, [Cluster(Update)];
        AUTH_UPDATE_USER = 3002: Leader, Change, Json, [Cluster(Update)];
        AUTH_DELETE_USER = 3003: Leader, Change, Json, [Cluster(Update)];
        AUTH_GET_USER = 3004: Leader, Other, Json, [ReadUser];
        AUTH_LIST_USER = 3005: Leader, Other, Json, [Cluster(List)];
        AUTH_CREATE_ACL = 3006: Leader, Change, Json, [Cluster(Update)];
        AUTH_UPDATE_ACL = 3007: Leader, Change, Json, [Cluster(Update)];
        AUTH_DELETE_ACL = 3008: Leader, Change, Json, [Cluster(Update)];
        AUTH_GET_ACL = 3009: Leader, Other, Json, [ReadRules];
        AUTH_LIST_ACL = 3010: Leader, Other, Json, [Cluster(List)];
        /// raftmq extension: requests a member's role, term, leader and progress. No fields. The response body is
        /// [`crate::body::RaftStatus`] as JSON. Served locally by every member.
        RAFT_STATUS = 9001: Anyone, Status, Json, [Cluster(Get)];
        /// raftmq extension: leadership transfer. The optional field `target` is a Raft id; without it the leader
        /// chooses the most up-to-date member. The response field `target` is the new leader.
        TRANSFER_LEADER = 9002: Leader, Change, Json, [Cluster(Update)];
        /// raftmq extension: two members compare their states after applying entry `index`. The request carries the
        /// sender's digest as `pieces` and `sum`, or `fits` if the sender applied the entry without computing a digest.
        /// The response has the same fields.
        COMPARE_STATE = 9003: Anyone, Other, Json, [Cluster(Update)];
        /// raftmq extension: the leader raises the group's feature level immediately. No fields. The response field
        /// `level` is the group's level.
        RAISE_FEATURE_LEVEL = 9004: Leader, Change, Json, [Cluster(Update)];
        /// raftmq extension: a name server or proxy delegates the access check of a client request to a broker. Field
        /// `address` is the client's address, and the body is the request's frame. If the client signed a string
        /// instead, the fields `user`, `signedText` and `signature` are set. A rejection has the field `isUnknown`.
        CHECK_ACCESS = 9005: Anyone, Other, Messages, [Cluster(Update)];
        /// raftmq extension: reads the audit log, starting at record number `from`. The response body is
        /// [`crate::body::AuditLog`].
        GET_AUDIT_LOG = 9006: Leader, Other, Json, [Cluster(List)];
        /// raftmq extension: a member or name server sends the leader an audit record for a change that is not part of
        /// the replicated state.
        NOTE_CHANGE = 9007: Leader, Other, Json, [Cluster(Update)];
        /// raftmq extension: the group's leader adds, removes or replaces a member.
        CHANGE_MEMBERS = 9020: Leader, Change, Json, [Cluster(Update)];
        /// raftmq extension: a follower requests the read index, up to which it must apply the log to see all
        /// acknowledged writes. No fields. The response has the field `index`.
        GET_READ_INDEX = 9021: Leader, Other, Json, [Cluster(Get)];
        /// raftmq extension: the leader retires its group or cancels the retirement, depending on the field `retired`.
        SET_RETIRED = 9023: Leader, Change, Json, [Cluster(Update)];
        /// raftmq extension: requests the backlog that a broker group still holds for consumers. No fields. The
        /// response is a [`crate::remains::Remains`] as JSON.
        GET_REMAINS = 9024: Leader, Other, Json, [Cluster(Get), ListTopics, ListGroups];
        /// raftmq extension: the leader adds the members in the field `add` as standbys (non-voting members).
        ADD_STANDBYS = 9026: Leader, Change, Json, [Cluster(Update)];
        /// raftmq extension: the members in the field `voters` become the group's voters, and all others standbys.
        SWITCH_SITE = 9027: Leader, Change, Json, [Cluster(Update)];
        /// raftmq extension: a member behind a load balancer notifies another member that the clients of
        /// `consumerGroup` have changed.
        NOTE_CONSUMERS_CHANGED = 9041: Anyone, Other, Json, [Cluster(Update)];
        /// raftmq extension: the leader executes the [`crate::gateway::operation::Operation`] in the body. No fields.
        UPDATE_GATEWAY = 9043: Leader, Change, Json, [Cluster(Update)];
        /// raftmq extension: a follower asks for the TCP connections at the address that the leader holds.
        GET_HELD_CONNECTIONS = 9044: Anyone, Other, Json, [Cluster(Update)];
        /// raftmq extension: the group, or its `topic`, is about to be closed, and shall take sends until clients have
        /// new routes. The response has `waitMs`.
        DRAIN_SENDS = 9045: Leader, Change, Json, [Cluster(Update)];
        /// raftmq extension: the leader sets the log's time back to the clocks. The response has the field `byMs`.
        REWIND_TIME = 9046: Leader, Change, Json, [Cluster(Update)];
        /// raftmq extension: messages expire by their own timestamps again. The response has the field `ended`.
        END_RETENTION_HOLD = 9047: Leader, Change, Json, [Cluster(Update)];
        /// raftmq extension: `member` asks to hold `raftGroupAddress`, which is not the leader's, or to go on holding
        /// it (`isHolder`). The response has `isGranted`, and the `holder` if that is another follower.
        LEASE_GROUP_ADDRESS = 9048: Leader, Other, Json, [Cluster(Update)];
        /// raftmq extension: like [`AUTH_UPDATE_USER`], and the replaced password stays valid for `keepMs`. Zero ends
        /// an old password. The body is a [`crate::body::UserDetails`]. With an old password in it, the user gets that
        /// one, and is created if necessary. The response has `untilMs` while an old password is valid.
        ROTATE_PASSWORD = 9050: Leader, Change, Json, [Cluster(Update)];
        /// raftmq extension: asks a member who signs as `username`. The response body is a
        /// [`crate::body::UserConnections`].
        GET_USER_CONNECTIONS = 9051: Anyone, Other, Json, [Cluster(List)];
        POP_MESSAGE = 200_050: Leader, Traffic, Json, [Consumes("consumerGroup", Sub)];
        ACK_MESSAGE = 200_051: Leader, Other, Json, [Consumes("consumerGroup", Sub)];
        PEEK_MESSAGE = 200_052: Leader, Other, Json, [Consumes("consumerGroup", Sub)];
        CHANGE_MESSAGE_INVISIBLETIME = 200_053: Leader, Other, Json, [Consumes("consumerGroup", Sub)];
        NOTIFICATION = 200_054: Leader, Other, Json, [Consumes("consumerGroup", Sub)];
        POLLING_INFO = 200_055: Leader, Other, Json, [Consumes("consumerGroup", Sub)];
        /// Pops messages of the lite topics to which a client has subscribed.
        POP_LITE_MESSAGE = 200_070: Leader, Traffic, Json, [Consumes("consumerGroup", Sub)];
        /// Changes a client's lite topic subscriptions. The receiving member stores them locally.
        LITE_SUBSCRIPTION_CTL = 200_071: AnyoneCurrent, Other, Json, [In(Body::LiteSubscriptions)];
        BATCH_ACK_MESSAGE = 200_151: Leader, Other, Json, [In(Body::Acks)];
        /// raftmq extension: a mirror stores the records in the body in queue `queueId` of `topic`. They are the
        /// records between the offsets `from` and `until` on the source broker `origin`. The response has
        /// `queueOffset`, the offset of the first mirrored record, unless other messages reached the queue meanwhile.
        /// Such records may set a queue's start offset, and may go to topics that producers cannot write.
        STORE_COPIES = 9030: Leader, Other, Messages, [Topic("topic", Pub), Topic("topic", Update)];
        /// raftmq extension: requests how far queue `queueId` of `topic` has been mirrored from `origin`. The response
        /// has `offset`.
        GET_MIRROR_PROGRESS = 9031: Leader, Other, Json, [Topic("topic", Get)];
    }

    NameServer {
        PUT_KV_CONFIG = 100: Other, Json, [Cluster(Update)];
        GET_KV_CONFIG = 101: Other, Json, [Cluster(Get)];
        DELETE_KV_CONFIG = 102: Other, Json, [Cluster(Update)];
        REGISTER_BROKER = 103: Other, Registration, [Cluster(Update)];
        UNREGISTER_BROKER = 104: Other, Json, [Cluster(Update)];
        GET_ROUTEINFO_BY_TOPIC = 105: Other, Json, [RoutedTopic(AnyUse)];
        GET_BROKER_CLUSTER_INFO = 106: Status, Json, [Cluster(Get)];
        WIPE_WRITE_PERM_OF_BROKER = 205: Other, Json, [Cluster(Update)];
        GET_ALL_TOPIC_LIST_FROM_NAMESERVER = 206: Other, Json, [ListTopics];
        DELETE_TOPIC_IN_NAMESRV = 216: Other, Json, [RoutedTopic(Delete)];
        REGISTER_TOPIC_IN_NAMESRV = 217: Other, Json, [RoutedTopic(Create)];
        GET_KVLIST_BY_NAMESPACE = 219: Other, Json, [Cluster(Get)];
        GET_TOPICS_BY_CLUSTER = 224: Other, Json, [ListTopics];
        GET_SYSTEM_TOPIC_LIST_FROM_NS = 304: Other, Json, [ListTopics];
        GET_UNIT_TOPIC_LIST = 311: Other, Json, [ListTopics];
        GET_HAS_UNIT_SUB_TOPIC_LIST = 312: Other, Json, [ListTopics];
        GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST = 313: Other, Json, [ListTopics];
        UPDATE_NAMESRV_CONFIG = 318: Other, Settings, [Cluster(Update)];
        GET_NAMESRV_CONFIG = 319: Other, Json, [Cluster(Get)];
        QUERY_DATA_VERSION = 322: Other, Json, [Cluster(Get)];
        ADD_WRITE_PERM_OF_BROKER = 327: Other, Json, [Cluster(Update)];
        GET_BROKER_MEMBER_GROUP = 901: Other, Json, [Cluster(Get)];
        BROKER_HEARTBEAT = 904: Other, Json, [Cluster(Update)];
        /// Admin request to a controller to change a group's leader. In raftmq a name server relays it to the group.
        CONTROLLER_ELECT_MASTER = 1002: Other, Json, [Cluster(Update)];
        CONTROLLER_GET_METADATA_INFO = 1005: Other, Json, [Cluster(Get)];
        CONTROLLER_GET_SYNC_STATE_DATA = 1006: Other, Json, [Cluster(Get)];
        UPDATE_CONTROLLER_CONFIG = 1009: Other, Settings, [Cluster(Update)];
        GET_CONTROLLER_CONFIG = 1010: Other, Json, [Cluster(Get)];
        /// raftmq extension: a broker reports to a name server that it is fenced. Same fields as `UNREGISTER_BROKER`.
        REPORT_FENCED_BROKER = 9022: Other, Json, [Cluster(Update)];
        /// raftmq extension: a broker reports to a name server why its process is exiting, with the fields
        /// `brokerName`, `brokerAddr`, `raftId`, `exitCode` and `reason`.
        REPORT_ENDED_BROKER = 9025: Other, Json, [Cluster(Update)];
        /// raftmq extension: a name server forgets the histories of `brokerName`, so that they fence nobody.
        FORGET_HISTORY = 9028: Other, Json, [Cluster(Update)];
        /// raftmq extension: tells a name server of a successor of `brokerName` that has not started yet.
        ANNOUNCE_HISTORY = 9029: Other, Json, [Cluster(Update)];
        /// raftmq extension: a new name server requests the key-value data of all namespaces, in the form of its file.
        GET_ALL_KV_CONFIG = 9049: Other, Json, [Cluster(Get)];
    }

    Unserved {
        NOTIFY_CONSUMER_IDS_CHANGED = 40;
        GET_ALL_DELAY_OFFSET = 45;
        RESET_CONSUMER_CLIENT_OFFSET = 220;
        GET_CONSUMER_STATUS_FROM_CLIENT = 221;
        QUERY_CORRECTION_OFFSET = 308;
        PUSH_REPLY_MESSAGE_TO_CLIENT = 326;
        /// A broker notifies a client that another client has taken over its lite topic subscription.
        NOTIFY_UNSUBSCRIBE_LITE = 200_073;
    }
}

queries! {
    Topics = "TOPIC_TABLE": [ListTopics];
    Unreadable = "UNREADABLE_TABLE": [ListTopics];
    Groups = "GROUP_TABLE": [ListGroups];
    Clients = "CLIENT_TABLE": [ListGroups];
    Popped = "POP_TABLE": [ListTopics, ListGroups];
    Stages = "STAGE_TABLE": [ListTopics, ListGroups];
    Stuck = "STUCK_TABLE": [ListTopics, ListGroups];
    Gateways = "GATEWAY_TABLE": [ListTopics, ListGroups];
    GatewayTopics = "GATEWAY_TOPICS": [ListTopics];
    TopicSize = "TOPIC_SIZE": [Topic("statsKey", Get)];
    GroupTimeline = "GROUP_TIMELINE": [Group("statsKey", Get)];
    Inventory = "INVENTORY_TABLE": [];
    Timeline = "TIMELINE": [];
    LeaderTimeline = "LEADER_TIMELINE": [];
}
