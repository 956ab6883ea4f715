//! The broker's configuration, with one row for each key that the code reads.
//!
//! Invariant: keys that RocketMQ has too keep its name, unit and default. Where a default differs, its description
//! says so.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

use raftmq_protocol::credentials::{Credentials, Secret};

use super::budget::ENTRY_BYTES_MAX;
use super::delay_levels::DelayLevels;
use super::setting::{FlushDiskType, Hours, MemberIds, MetricsExporterType, PeerAddress};
use super::table::Allowed::{Any, Between};
use super::tls::settings_with_tls;
use super::{
    Environment, Finding, Problem, Properties, Remark, TlsMode, access, alone, broker_rules,
};

const MIB: i64 = 1 << 20;
const GIB: i64 = 1 << 30;

settings_with_tls! {
    /// A broker's settings: one member of one broker group.
    BrokerConfig;

    "Identity and network" => {
        broker_cluster_name: String = "brokerClusterName", "DefaultCluster", "", Any,
            "The cluster this group belongs to, as clients and tools see it.";
        broker_name: String = "brokerName", "", "", Any,
            "The group's name in routes, the same in the files of all its members. Default: \
            dLegerGroup, else the host name. Give it the value of dLegerGroup.";
        broker_ip1: String = "brokerIP1", "", "", Any,
            "The address or host name at which clients reach this member. Default: the address \
             that this machine has in the network.";
        listen_port: u16 = "listenPort", "10911", "", Between(0, 65_535),
            "The port for clients, tools and forwarded requests. 0 takes any free port.";
        vip_channel_enable: bool = "vipChannelEnable", "true", "", Any,
            "Whether this broker also listens on listenPort - 2, to which clients with the VIP \
             channel send: Java clients up to 4.4 by default, and RocketMQ's dashboard. If another \
             program of this machine has that port, it keeps it. (Not a key of RocketMQ.)";
        bind_address: IpAddr = "bindAddress", "0.0.0.0", "", Any,
            "The local address to listen on.";
        namesrv_addr: Vec<String> = "namesrvAddr", "", "", Any,
            "The name servers, host:port;host:port; this broker registers with every one. \
            Default: the environment's NAMESRV_ADDR.";
        register_name_server_period_ms: u64 = "registerNameServerPeriod", "30000", "ms",
            Between(1_000, 60_000),
            "How often this broker registers when nothing changed. Changes register at once.";
        register_broker_timeout_ms: u64 = "registerBrokerTimeoutMills", "24000", "ms",
            Between(100, 120_000),
            "How long a name server may take to answer a registration.";
        broker_permission: i32 = "brokerPermission", "6", "", Between(0, 7),
            "This broker's permission, which limits each topic's own: 2 write, 4 read, 6 both.";
        server_channel_max_idle_time_seconds: u64 = "serverChannelMaxIdleTimeSeconds", "120", "s",
            Between(1, 86_400),
            "A client connection without any traffic for this long is closed.";
        server_connections_max: usize = "serverConnectionsMax", "20000", "", Between(16, 1_000_000),
            "The most client connections. Further ones are refused, and so are those for which the \
             limit on open files leaves no room. (Not a key of RocketMQ.)";
        client_connections_max: usize = "clientConnectionsMax", "0", "", Between(0, 1_000_000),
            "The most connections of one address at each port for clients. Further ones are closed. 0: no limit. (Not \
             a key of RocketMQ.)";
    }

    "gRPC, for RocketMQ's 5.x clients" => {
        grpc_server_port: Option<u16> = "grpcServerPort", "", "", Any,
            "The port for clients that speak gRPC, in plain text and with TLS. 0: none. Default: 8081, unless another \
             program of this machine has it. One port serves the whole cluster, so several brokers on one machine need \
             only one. (In RocketMQ this is a key of the proxy.)";
        tls_cert_path: PathBuf = "tlsCertPath", "", "", Any,
            "The certificate of this port, in PEM, with those that signed it. Default: that of tls.server.certPath. (In RocketMQ this is a key of the proxy.)";
        tls_key_path: PathBuf = "tlsKeyPath", "", "", Any,
            "The private key of this certificate, in PEM. (In RocketMQ this is a key of the proxy.)";
        tls_key_password: Secret = "tlsKeyPassword", "", "", Any,
            "The password of this key, if it has one. (Not a key of RocketMQ.)";
    }

    "Access" => {
        authentication_enabled: bool = "authenticationEnabled", "false", "", Any,
            "Whether clients and tools have to sign their requests as a user: see docs/security.md. Set \
             innerClientAuthenticationCredentials on all brokers and name servers first.";
        authorization_enabled: bool = "authorizationEnabled", "false", "", Any,
            "Whether users may do only what their rights allow. Super users may do everything.";
        init_authentication_user: Option<Credentials> = "initAuthenticationUser", "", "", Any,
            "A super user that exists from the beginning, {\"username\":\"NAME\",\"password\":\"SECRET\"}. After \
             updateUser has changed it, this key no longer counts.";
        inner_client_authentication_credentials: Option<Credentials> =
            "innerClientAuthenticationCredentials", "", "", Any,
            "What brokers and name servers sign with when they ask each other, \
             {\"accessKey\":\"NAME\",\"secretKey\":\"SECRET\"}, the same in all their files. Default: \
             initAuthenticationUser.";
        authentication_whitelist: BTreeSet<i32> = "authenticationWhitelist", "", "", Any,
            "Codes of requests that need no signature, separated by commas.";
        authorization_whitelist: BTreeSet<i32> = "authorizationWhitelist", "", "", Any,
            "Codes of requests that every user may send, separated by commas.";
        client_requests_per_second: u64 = "clientRequestsPerSecond", "0", "requests/s",
            Between(0, 1_000_000_000),
            "How many messages, batches, pulls and pops one user may ask for in a second at each broker; one \
             address, where nobody has to sign. Further ones are refused as if the broker were busy, and clients \
             try again. 0: no limit. (Not a key of RocketMQ.)";
        client_bytes_per_second: u64 = "clientBytesPerSecond", "0", "bytes/s", Between(0, 1024 * GIB),
            "The same for the bytes of the messages that a user sends. 0: no limit. (Not a key of RocketMQ.)";
    }

    "Raft group" => {
        enable_dleger_commit_log: bool = "enableDLegerCommitLog", "true", "", Any,
            "Must be true where a group is named below: every group is a Raft group. (RocketMQ's default is \
            false.)";
        dleger_group: String = "dLegerGroup", "", "", Any,
            "The Raft group's name, the same for all its members, by convention that of brokerName. \
            Required, with the next two; a file with none of the three starts a group of one, in which \
            nothing is replicated.";
        dleger_peers: Vec<PeerAddress> = "dLegerPeers", "", "", Any,
            "The first members, n0-host:port;n1-host:port;n2-host:port. The ports are those of the Raft \
            transport, different from every listenPort.";
        dleger_self_id: String = "dLegerSelfId", "", "", Any,
            "The member of dLegerPeers that uses this file. At the name server the leader has \
             brokerId 0, and a follower its member number plus one.";
        raft_joins_group: bool = "raftJoinsGroup", "false", "", Any,
            "With an empty directory this member founds no group. It asks the others in dLegerPeers, \
             and waits until raftmq admin addMember or replaceMember has named it. Set it for every \
             member of a group whose members have changed. (Not a key of RocketMQ.)";
        preferred_leader_id: MemberIds = "preferredLeaderId", "", "", Any,
            "The member that should lead, or several in order of preference. The leader hands over \
             as soon as one of them runs and has the whole log. Default: no preference.";
        raft_election_timeout_ms: u64 = "raftElectionTimeoutMs", "1000", "ms", Between(50, 60_000),
            "A follower that hears nothing from the leader for this time, or up to twice as long, \
             starts an election. A leader that loses its majority steps down after this time. (Not \
             a key of RocketMQ.)";
        raft_heartbeat_interval_ms: u64 = "raftHeartbeatIntervalMs", "100", "ms", Between(5, 20_000),
            "How often the leader sends a heartbeat to its followers; at most a third of \
             raftElectionTimeoutMs. (Not a key of RocketMQ.)";
        raft_slow_sync_ms: u64 = "raftSlowSyncMs", "100", "ms", Between(0, 60_000),
            "If the leader's disk takes at least this long for a sync, on average over two \
             seconds, and a follower's disk a quarter of that or less, the leader hands over to \
             the follower with most of the log. It does so at most once a minute. 0: never. (Not a \
             key of RocketMQ.)";
        raft_doubt_wait_ms: u64 = "raftDoubtWaitMs", "30000", "ms", Between(0, 604_800_000),
            "With flushDiskType=ASYNC_FLUSH, a member whose machine lost power takes part again \
             when all other members have told it how far their logs reach. If one of them does not \
             answer for this long, the member goes on with a majority, and messages that only the \
             missing one has are lost. 0: it waits for ever. (Not a key of RocketMQ.)";
        feature_level_raise_after_ms: u64 = "featureLevelRaiseAfterMs", "86400000", "ms",
            Between(0, 2_592_000_000),
            "A group that was upgraded from an earlier version can go back to it, member by \
             member, until all members have run the newer one for this long. Then the leader \
             raises the group's feature level: features that need it work from then on, and \
             members with the earlier version are refused. raftmq admin raiseFeatureLevel raises \
             it at once. 0: only that command raises it. (Not a key of RocketMQ.)";
        watchdog_timeout_ms: u64 = "watchdogTimeoutMs", "0", "ms", Between(0, 60_000),
            "A second, small process kills this process when it stands still for this long, \
             because it is stopped or gets no processor time. So clients notice at once, and not \
             only after their own timeouts. Use it where a service manager such as systemd starts \
             the process again. With several brokers in a process the smallest value counts; at \
             least 100; 0: never. (Not a key of RocketMQ.)";
        raft_entry_bytes_max: usize = "raftEntryBytesMax", "1048576", "bytes",
            Between(4_096, 64 * MIB),
            "Sends that wait together are written as one log entry of up to this size; a larger \
            single send is an entry of its own. A segment smaller than four of them lowers the \
            default. (Not a key of RocketMQ.)";
    }

    "TLS between the members of a group" => {
        tls_peer_mode: TlsMode = "tls.peer.mode", "enforcing", "", Any,
            "With a certificate in tls.peer.certPath: enforcing accepts and opens only connections on which both \
             members show a certificate of the same authority. permissive also speaks with members that have no TLS \
             yet. disabled means plain text. (Not a key of RocketMQ.)";
        tls_peer_cert_path: PathBuf = "tls.peer.certPath", "", "", Any,
            "This member's certificate, in PEM, with those that signed it. Default: none, and members speak plain text. \
             (Not a key of RocketMQ.)";
        tls_peer_key_path: PathBuf = "tls.peer.keyPath", "", "", Any,
            "The private key of this certificate, in PEM. (Not a key of RocketMQ.)";
        tls_peer_key_password: Secret = "tls.peer.keyPassword", "", "", Any,
            "The password of this key, if it has one. (Not a key of RocketMQ.)";
        tls_peer_trust_cert_path: PathBuf = "tls.peer.trustCertPath", "", "", Any,
            "The certificate of the authority that signs those of members, in PEM. Nobody else should get a certificate \
             from it. (Not a key of RocketMQ.)";
        tls_peer_auth_server_name: bool = "tls.peer.authServerName", "false", "", Any,
            "Whether a member's certificate must also have the host name or address that dLegerPeers has for it. The \
             member that opens a connection checks this. (Not a key of RocketMQ.)";
    }

    "Storage" => {
        store_path_root_dir: PathBuf = "storePathRootDir", "", "", Any,
            "The directory of everything this member stores, not shared with another member. \
            Default: store under the home directory.";
        store_path_dledger_commit_log: PathBuf = "storePathDLedgerCommitLog", "", "", Any,
            "The directory of the log. Default: dledger- and dLegerSelfId under \
            storePathRootDir.";
        mapped_file_size_commit_log: u64 = "mappedFileSizeCommitLog" | "mapedFileSizeCommitLog",
            "1073741824", "bytes", Between(65_536, 2 * GIB),
            "The size of one segment of the log, a multiple of 4096, the same on all members of a \
            group and for the life of its data.";
        extent_bytes: u64 = "extentBytes", "67108864", "bytes", Between(16_384, 2 * GIB),
            "The part of the log that one index file covers; a segment is a whole number of such \
             parts. A smaller segment lowers the default. (Not a key of RocketMQ.)";
        flush_disk_type: FlushDiskType = "flushDiskType", "SYNC_FLUSH", "", Any,
            "SYNC_FLUSH acknowledges a message when it is fsynced on a majority, ASYNC_FLUSH when \
             a majority has written it. That is faster, but loses messages when a majority loses \
             power at once (see also raftDoubtWaitMs). (RocketMQ's default is ASYNC_FLUSH.)";
        log_scrub_bytes_per_second: u64 = "logScrubBytesPerSecond", "16777216", "bytes/s",
            Between(0, 10 * GIB),
            "How fast all segments of the log are read again from the disk to find damage. \
             Damaged entries are replaced with those of another member. 0: never. (Not a key of \
             RocketMQ.)";
        log_scrub_interval_ms: u64 = "logScrubIntervalMs", "3600000", "ms",
            Between(10, 604_800_000),
            "The time from the end of one search for damage to the beginning of the next. An index \
             in use is also checked again after this time. (Not a key of RocketMQ.)";
        memory_budget_bytes: usize = "memoryBudgetBytes", "268435456", "bytes",
            Between(32 * MIB, 1024 * GIB),
            "The memory that this broker's queues may take together, a quarter each: sends that \
             wait (sendQueueBytesMax), entries not yet committed, entries not yet applied, and \
             messages to the other members. Answers that clients have not read yet may take \
             another quarter, for all clients together. A maxMessageSize, raftEntryBytesMax or \
             sendQueueBytesMax that does not fit raises the default. (Not a key of RocketMQ.)";
    }

    "Retention" => {
        delete_when: Hours = "deleteWhen", "04", "hour of the day", Any,
            "When expired segments are deleted, local time; several hours separated by `;`.";
        file_reserved_time_hours: u64 = "fileReservedTime", "72", "hours", Between(1, 876_000),
            "How long messages are kept at least, unless the disk fills up.";
        disk_max_used_space_ratio: u8 = "diskMaxUsedSpaceRatio", "75", "%", Between(10, 95),
            "Above this disk usage expired segments are deleted at any hour.";
        disk_space_clean_forcibly_ratio: u8 = "diskSpaceCleanForciblyRatio", "85", "%",
            Between(30, 95),
            "Above this disk usage the oldest segments are deleted whatever their age. The default \
             adapts to the two keys beside it if they are set.";
        disk_space_warning_level_ratio: u8 = "diskSpaceWarningLevelRatio", "90", "%",
            Between(35, 99),
            "Above this disk usage sends are refused; reads go on. The default stays above the two \
            keys before it.";
        clean_resource_interval_ms: u64 = "cleanResourceInterval", "10000", "ms",
            Between(100, 3_600_000),
            "How often the leader looks whether there is something to delete.";
    }

    "Topics and groups" => {
        auto_create_topic_enable: bool = "autoCreateTopicEnable", "true", "", Any,
            "Whether a send to an unknown topic creates it after the template TBW102.";
        default_topic_queue_nums: i32 = "defaultTopicQueueNums", "8", "queues", Between(1, 1_024),
            "The queues of the template TBW102; an automatically created topic has at most these.";
        auto_create_subscription_group: bool = "autoCreateSubscriptionGroup", "true", "", Any,
            "Whether an unknown consumer group is created when it first appears.";
        trace_topic_enable: bool = "traceTopicEnable", "true", "", Any,
            "Whether the topic for traces exists from the group's first start on. Clients with enableMsgTrace \
            write to it who sent and who consumed a message. (RocketMQ's default is false.)";
        msg_trace_topic_name: String = "msgTraceTopicName", "RMQ_SYS_TRACE_TOPIC", "", Any,
            "The name of this topic. Clients have to be told any other than the default.";
    }

    "Sending" => {
        max_message_size: usize = "maxMessageSize", "4194304", "bytes", Between(1_024, 128 * MIB),
            "The largest body of a message, or of a batch. Java clients send and receive less than 16 \
             MiB unless their JVM has -Dcom.rocketmq.remoting.frameMaxLength. A segment too small \
             for it lowers the default.";
        send_queue_capacity: usize = "sendThreadPoolQueueCapacity", "10000", "sends",
            Between(1, 10_000_000),
            "Sends that may wait for replication; more are refused as busy, and clients retry.";
        send_queue_bytes_max: usize = "sendQueueBytesMax", "67108864", "bytes",
            Between(65_536, 64 * GIB),
            "The same bound in bytes, half of memoryBudgetBytes at most; the other queues share \
            what it leaves. Default: a quarter of memoryBudgetBytes. (Not a key of RocketMQ.)";
    }

    "Deduplication" => {
        dedup_window_ms: i64 = "dedupWindowMs", "600000", "ms", Between(1_000, 2_592_000_000),
            "For how long after a message was stored the broker recognises copies with the same unique key, in \
            topics with the attribute dedup=true. (Not a key of RocketMQ.)";
        dedup_keys_max: usize = "dedupKeysMax", "1000000", "keys", Between(1_000, 10_000_000),
            "The most unique keys that a member remembers for that, about 70 bytes each. With more messages than \
            that in dedupWindowMs, copies of the oldest ones are stored. (Not a key of RocketMQ.)";
    }

    "Delayed messages" => {
        message_delay_level: DelayLevels = "messageDelayLevel",
            "1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h", "", Any,
            "The delays of the levels 1, 2, ..., in s, m, h or d. A message with the property \
             DELAY=1 reaches consumers after the first of them. Messages that consumers send back \
             wait at level 3, then 4, and so on. If a delay is longer than fileReservedTime, the \
             message keeps its segment and all later ones.";
    }

    "Messages with a delivery time" => {
        timer_wheel_enable: bool = "timerWheelEnable", "true", "", Any,
            "Whether messages with TIMER_DELIVER_MS, TIMER_DELAY_MS or TIMER_DELAY_SEC are taken.";
        timer_max_delay_sec: i64 = "timerMaxDelaySec", "259200", "s", Between(1, 315_360_000),
            "How far ahead their time may be. It may be longer than fileReservedTime.";
        recall_message_enable: bool = "recallMessageEnable", "false", "", Any,
            "Whether producers may recall such a message before its time.";
        allow_recall_when_broker_not_writeable: bool = "allowRecallWhenBrokerNotWriteable", "true", "", Any,
            "Whether they may do so while brokerPermission forbids sends.";
    }

    "Light queues" => {
        enable_lmq: bool = "enableLmq", "false", "", Any,
            "Whether a message with the property INNER_MULTI_DISPATCH also enters the light queues (%LMQ%...) that \
            the property names. It needs enableMultiDispatch=true too. RocketMQ's MQTT proxy uses light queues.";
        enable_multi_dispatch: bool = "enableMultiDispatch", "false", "", Any,
            "See enableLmq: both are needed.";
        max_lmq_consume_queue_num: usize = "maxLmqConsumeQueueNum", "100000", "queues", Between(1, 10_000_000),
            "The most light queues with messages. A message that would begin another one is refused. (RocketMQ's \
            default is 20000.)";
    }

    "Transactions" => {
        reject_transaction_message: bool = "rejectTransactionMessage", "false", "", Any,
            "Whether half messages of transactions are refused.";
        transaction_time_out_ms: i64 = "transactionTimeOut", "6000", "ms", Between(100, 2_592_000_000),
            "The age of a half message at which the broker first asks its producers for the \
             outcome. The message's property CHECK_IMMUNITY_TIME_IN_SECONDS replaces this value.";
        transaction_check_interval_ms: i64 = "transactionCheckInterval", "30000", "ms",
            Between(100, 86_400_000),
            "The time after which the broker asks the producers again.";
        transaction_check_max: u32 = "transactionCheckMax", "15", "checks", Between(1, 1_000_000),
            "How many times the broker asks the producers. Then the message goes to \
             TRANS_CHECK_MAX_TIME_TOPIC, from where raftmq admin resumeCheckHalfMessage brings it \
             back.";
    }

    "Metrics" => {
        metrics_exporter_type: MetricsExporterType = "metricsExporterType", "DISABLE", "", Any,
            "PROM serves metrics for Prometheus at metricsPromExporterPort, path /metrics, and \
             health checks at /live and /ready. DISABLE opens no port. (RocketMQ's OTLP_GRPC and \
             LOG count as DISABLE.)";
        metrics_prom_exporter_port: u16 = "metricsPromExporterPort", "5557", "", Between(0, 65_535),
            "The port for metrics and health checks. 0 takes any free port; brokerStatus shows \
             which.";
        metrics_prom_exporter_host: String = "metricsPromExporterHost", "", "", Any,
            "The local address for metrics and health checks. Default: bindAddress. (RocketMQ's \
             default is brokerIP1.)";
    }

    "Console" => {
        console_port: u16 = "consolePort", "0", "", Between(0, 65_535),
            "The port of a page on which to look at the whole cluster and to change it, such as \
             5558. 0: none. With tls.server.certPath it takes only HTTPS. (Not a key of RocketMQ.)";
        console_bind_address: IpAddr = "consoleBindAddress", "127.0.0.1", "", Any,
            "The local address of this page. Without accounts, whoever reaches it may change \
             everything. (Not a key of RocketMQ.)";
    }

    "Pulling" => {
        max_transfer_bytes: usize = "maxTransferBytesOnMessageInMemory", "262144", "bytes",
            Between(1_024, 128 * MIB),
            "The most bytes that one pull returns, unless its first message alone is larger.";
        max_transfer_count: usize = "maxTransferCountOnMessageInMemory", "32", "messages",
            Between(1, 100_000),
            "The most messages one pull returns.";
        catch_up_bytes_per_second: u64 = "catchUpBytesPerSecond", "0", "bytes", Between(0, 1 << 40),
            "Limits reads from the disk while messages are sent. All consumers whose messages are \
             no longer in memory get at most this much in a second together, or four times what is \
             sent if that is more. 0: 40 MiB for each core. (Not a key of RocketMQ, whose \
             coldDataFlowControlEnable is off.)";
        enable_property_filter: bool = "enablePropertyFilter", "true", "", Any,
            "Whether consumers may select messages with an SQL92 expression over their properties. \
             (RocketMQ's default is false.)";
        long_polling_enable: bool = "longPollingEnable", "true", "", Any,
            "Whether a pull that finds nothing waits at the broker as long as its client asks.";
        short_polling_time_ms: u64 = "shortPollingTimeMills", "1000", "ms", Between(1, 60_000),
            "How long such a pull waits when longPollingEnable is false.";
        long_polling_requests_max: usize = "pullThreadPoolQueueCapacity", "100000", "pulls",
            Between(1, 10_000_000),
            "Pulls that may wait at the broker; one more is answered empty at once.";
        pop_polling_size: usize = "popPollingSize", "1024", "pops", Between(1, 1_000_000),
            "Pops of one consumer group that may wait for the same queue; one more is refused.";
        max_pop_polling_size: usize = "maxPopPollingSize", "100000", "pops", Between(1, 10_000_000),
            "Pops that may wait at the broker; one more is refused.";
        pop_in_flight_max: usize = "popInflightMessageThreshold", "10000", "messages",
            Between(1, 1_000_000),
            "While a consumer group has this many popped messages of a queue that it has not \
             acknowledged, it gets no others from it. (RocketMQ does so only if \
             enablePopMessageThreshold is true.)";
        consumer_offset_propose_interval_ms: u64 = "consumerOffsetProposeIntervalMs", "200", "ms",
            Between(1, 60_000),
            "Consumer offsets reported within this time are replicated together. (Not a key of \
            RocketMQ.)";
        queue_lock_return_ms: u64 = "queueLockReturnMs", "5000", "ms", Between(0, 60_000),
            "How long a consumer in order keeps its queue locks after its connection closed. A \
             consumer that lost only its connection, and returns later than this, may consume \
             beside its successor for some seconds. 33000 rules that out, but then the queues of a \
             crashed consumer wait as long. (Not a key of RocketMQ.)";
    }

    "Log of the process" => {
        log_dir: PathBuf = "logDir", "", "", Any,
            "Where this process writes its log: files broker-PORT.YYYY-MM-DD.log, one a day in UTC, \
            and broker-PORT.log, a link to the newest. Default: standard error. The environment's RUST_LOG \
            says what is logged, such as info or raftmq=debug. Of several brokers in one process the first one that has this key decides. (Not a key of RocketMQ.)";
        log_files_max: usize = "logFilesMax", "10", "", Between(1, 10_000),
            "How many of these files are kept. (Not a key of RocketMQ.)";
    }
}

/// The keys that `-m` prints: the broker's identity and how it stores messages.
pub const IMPORTANT_KEYS: &[&str] = &[
    "brokerClusterName",
    "brokerName",
    "brokerIP1",
    "listenPort",
    "namesrvAddr",
    "dLegerGroup",
    "dLegerPeers",
    "dLegerSelfId",
    "storePathRootDir",
    "flushDiskType",
    "deleteWhen",
    "fileReservedTime",
    "autoCreateTopicEnable",
    "autoCreateSubscriptionGroup",
];

/// The keys with addresses and paths of one member. They differ between the members of a group.
pub const MEMBER_KEYS: &[&str] = &[
    "amqpPort",
    "bindAddress",
    "brokerIP1",
    "consoleBindAddress",
    "consolePort",
    "dLegerSelfId",
    "encryptionKeyFile",
    "grpcServerPort",
    "listenPort",
    "logDir",
    "logFilesMax",
    "metricsPromExporterHost",
    "metricsPromExporterPort",
    "mqttPort",
    "objectStoreAccessKey",
    "raftJoinsGroup",
    "readOnlyCommitLogStorePaths",
    "storePathCommitLog",
    "storePathDLedgerCommitLog",
    "storePathRootDir",
    "tieredStoreFilePath",
    "tls.client.certPath",
    "tls.client.keyPassword",
    "tls.client.keyPath",
    "tls.client.trustCertPath",
    "tls.peer.certPath",
    "tls.peer.keyPassword",
    "tls.peer.keyPath",
    "tls.peer.trustCertPath",
    "tls.server.certPath",
    "tls.server.keyPassword",
    "tls.server.keyPath",
    "tls.server.trustCertPath",
    "tlsCertPath",
    "tlsKeyPassword",
    "tlsKeyPath",
];

/// Values that a broker reports among its settings. They follow its role and cannot be set.
pub const ROLE_FACTS: &[&str] = &["brokerId", "brokerRole"];

impl BrokerConfig {
    /// Reads `properties` and checks the rules between keys.
    pub fn from_properties(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(BrokerConfig, Vec<Finding>), Problem> {
        let (config, remarks) = Self::read_among(Self::KEYS, properties, environment)?;
        Ok((config, remarks.into_iter().filter_map(Remark::into_finding).collect()))
    }

    /// Reads this table's keys from a file that may have all keys of `known`.
    pub(super) fn read_among(
        known: &'static [super::KeySpec],
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(BrokerConfig, Vec<Remark>), Problem> {
        let findings = Finding::of_keys(properties, known, super::ignored::BROKER_KEYS);
        let mut remarks: Vec<Remark> = findings.into_iter().map(Remark::from).collect();
        let mut config = Self::read(properties)?;
        if alone::complete(&mut config, properties, &environment.host_name)? {
            remarks.push(Remark::Alone);
        }
        broker_rules::complete(&mut config, properties, environment);
        broker_rules::one_log_directory(&mut config, &mut remarks);
        super::ignored::weigh(&config, properties, &mut remarks);
        access::complete(
            config.authentication_enabled,
            &config.init_authentication_user,
            &mut config.inner_client_authentication_credentials,
        )?;
        broker_rules::check(&config, properties, &mut remarks)?;
        // Entries of several messages stay below what members of every version accept.
        config.raft_entry_bytes_max = config.raft_entry_bytes_max.min(ENTRY_BYTES_MAX);
        Ok((config, remarks))
    }

    /// This member's id in its group, such as `n0`.
    pub fn member_id(&self) -> &str {
        &self.dleger_self_id
    }

    /// This member's entry in `dLegerPeers`.
    pub fn own_peer(&self) -> &PeerAddress {
        self.dleger_peers
            .iter()
            .find(|peer| peer.name == self.dleger_self_id)
            .expect("a configuration whose dLegerSelfId is not in dLegerPeers is refused")
    }

    /// This member's id in the Raft group.
    pub fn raft_id(&self) -> u64 {
        self.own_peer().raft_id()
    }

    /// This member's broker id at the name server while it is a follower. The leader has 0.
    pub fn follower_broker_id(&self) -> i64 {
        i64::from(self.own_peer().number) + 1
    }

    /// The Raft ids of the members that should lead, the most preferred first.
    pub fn preferred_raft_ids(&self) -> Vec<u64> {
        let peer = |name: &String| self.dleger_peers.iter().find(|peer| peer.name == *name);
        self.preferred_leader_id.0.iter().filter_map(peer).map(PeerAddress::raft_id).collect()
    }

    /// The Raft ids of all members of the group.
    pub fn voters(&self) -> Vec<u64> {
        self.dleger_peers.iter().map(PeerAddress::raft_id).collect()
    }
}
