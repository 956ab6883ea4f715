//! The broker's configuration, with one row for each key that the code reads.
//!
//! Invariant: keys that RocketMQ has too keep its name, unit and default. Where a default differs, its description
//! says so.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

use raftmq_encryption::Cipher;
use raftmq_net::balancers::Balancers;
use raftmq_protocol::credentials::{Credentials, Secret};

use super::delay_levels::DelayLevels;
use super::setting::{Address, FlushDiskType, Hours, MemberIds, MetricsExporterType, PeerAddress};
use super::table::Allowed::{Any, Between};
use super::tls::settings_with_tls;
use super::{KeyTrait, Paths, TieredStorageLevel, TlsMode};

const MIB: i64 = 1 << 20;
const GIB: i64 = 1 << 30;

settings_with_tls! {
    /// A broker's settings: one member of one broker group.
    BrokerConfig {
        /// Dangerous ignored keys in the file: ignoring them stores messages in a different location, or for less time,
        /// than the operator expects.
        costly_keys: Vec<String>,
        /// The configured directories for new segments. Empty if the log uses only its main directory.
        segment_paths: Paths,
    };

    "Identity and network" => {
        [Equal, Important] broker_cluster_name: String = "brokerClusterName", "DefaultCluster", "", Any,
            "The cluster this group belongs to, as clients and tools see it.";
        [Equal, Important] broker_name: String = "brokerName", "", "", Any,
            "The group's name in routes, the same in the files of all its members. Default: \
            dLegerGroup, else the host name. Give it the value of dLegerGroup.";
        [Member, Important] broker_ip1: String = "brokerIP1", "", "", Any,
            "The address or host name at which clients reach this member. Default: the address \
             that this machine has in the network.";
        [Member, Important] listen_port: u16 = "listenPort", "10911", "", Between(0, 65_535),
            "The port for clients, tools and forwarded requests. 0 takes any free port.";
        [Equal] vip_channel_enable: bool = "vipChannelEnable", "true", "", Any,
            "Whether this broker also listens on listenPort - 2, to which clients with the VIP \
             channel send: Java clients up to 4.4 by default, and RocketMQ's dashboard. If another \
             program of this machine has that port, it keeps it. (Not a key of RocketMQ.)";
        [Member] bind_address: IpAddr = "bindAddress", "0.0.0.0", "", Any,
            "The local address to listen on.";
        [Equal, Important] namesrv_addr: Vec<String> = "namesrvAddr", "", "", Any,
            "The name servers, host:port;host:port; this broker registers with every one. \
            Default: the environment's NAMESRV_ADDR.";
        [Equal] register_name_server_period_ms: u64 = "registerNameServerPeriod", "30000", "ms",
            Between(1_000, 60_000),
            "How often this broker registers when nothing changed. Changes register at once.";
        [Equal] register_broker_timeout_ms: u64 = "registerBrokerTimeoutMills", "24000", "ms",
            Between(100, 120_000),
            "How long a name server may take to answer a registration.";
        [Group] broker_permission: i32 = "brokerPermission", "6", "", Between(0, 7),
            "This broker's permission, which limits each topic's own: 2 write, 4 read, 6 both.";
        [Equal] server_channel_max_idle_time_seconds: u64 = "serverChannelMaxIdleTimeSeconds", "120", "s",
            Between(1, 86_400),
            "A client connection without any traffic for this long is closed.";
        [Equal] server_connections_max: usize = "serverConnectionsMax", "20000", "", Between(16, 1_000_000),
            "The most client connections. Further ones are refused, and so are those for which the \
             limit on open files leaves no room. (Not a key of RocketMQ.)";
        [Equal] client_connections_max: usize = "clientConnectionsMax", "0", "", Between(0, 1_000_000),
            "The most connections of one address at each port for clients. Further ones are closed. 0: no limit. (Not \
             a key of RocketMQ.)";
    }

    "Behind a load balancer" => {
        [Equal] group_address: Address = "groupAddress", "", "", Any,
            "The host:port of a balancer before this group's members. Stock clients get it as the \
             master's address, so they need no new route after a failover, and no aliases. Give \
             all members of a group the same value: the leader's counts.";
        [Equal] group_address_only: bool = "groupAddressOnly", "false", "", Any,
            "The routes of applications name no member beside groupAddress. For clients that cannot \
             reach the members, or should not wait for a silent one. The leader's counts.";
        [Equal] proxy_protocol_addresses: Balancers = "proxyProtocolAddresses", "", "", Any,
            "IP addresses or networks of balancers, with semicolons between. Their connections to \
             the ports for remoting, gRPC, MQTT and AMQP may begin with a PROXY header of version \
             1 or 2. Every program there can then claim any client address.";
    }

    "Clients with an old route" => {
        [Equal] drain_timeout_ms: u64 = "drainTimeoutMs", "35000", "ms", Between(0, 3_600_000),
            "How long a member that is told to stop goes on serving connected clients, after it \
             has left the routes; and how long a retired group goes on taking sends. Stock \
             clients renew their routes every 30 s. 0 stops at once.";
        [Equal] route_alias_enable: bool = "routeAliasEnable", "false", "", Any,
            "The route of a topic that only this group takes names followers as two write-only \
             brokers, so that a stock producer's retry reaches a living member when the leader \
             dies. Give all members of a group the same value: the leader's counts.";
    }

    "gRPC, for RocketMQ's 5.x clients" => {
        [Member] grpc_server_port: Option<u16> = "grpcServerPort", "", "", Any,
            "The port for clients that speak gRPC, in plain text and with TLS. 0: none. Default: 8081, unless another \
             program of this machine has it. One port serves the whole cluster, so several brokers on one machine need \
             only one. (In RocketMQ this is a key of the proxy.)";
        [Member] tls_cert_path: PathBuf = "tlsCertPath", "", "", Any,
            "The certificate of this port, in PEM, with those that signed it. Default: that of tls.server.certPath. (In RocketMQ this is a key of the proxy.)";
        [Member] tls_key_path: PathBuf = "tlsKeyPath", "", "", Any,
            "The private key of this certificate, in PEM. (In RocketMQ this is a key of the proxy.)";
        [Member] tls_key_password: Secret = "tlsKeyPassword", "", "", Any,
            "The password of this key, if it has one. (Not a key of RocketMQ.)";
    }

    "MQTT and AMQP" => {
        [Member] mqtt_port: u16 = "mqttPort", "0", "", Any,
            "The port for MQTT 3.1.1 and 5 over TCP, TLS and WebSocket, usually 1883; 0 for none. \
             Give all members of one broker group a port.";
        [Equal] mqtt_anonymous_user: String = "mqttAnonymousUser", "", "", Any,
            "With accounts, clients of MQTT that name no user have the rights of this one. Without \
             it they are refused. The leader's counts.";
        [Equal] mqtt_keep_alive_max_s: u16 = "mqttKeepAliveMax", "0", "s", Any,
            "Clients of MQTT 5 get no longer keep-alive; 0 for no limit. The leader's counts.";
        [Equal] mqtt_session_expiry_s: u32 = "mqttSessionExpiry", "0", "s", Any,
            "A lasting session of MQTT 3.1.1 ends when its client is away for so long; 0 for never. \
             The leader's value at the client's last CONNECT counts.";
        [Member] amqp_port: u16 = "amqpPort", "0", "", Any,
            "The port for AMQP 0-9-1 over TCP and TLS, usually 5672; 0 for none. Give all members \
             of one broker group a port.";
        [Equal] amqp_virtual_hosts: String = "amqpVirtualHosts", "/", "", Any,
            "The virtual hosts that clients may open, with semicolons between. The leader's counts.";
        [Equal] gateway_certificate_identity: bool = "gatewayCertificateIdentity", "false", "", Any,
            "The common name in a client's verified certificate is its user: for MQTT without a \
             password, for AMQP with the mechanism EXTERNAL. The leader's counts.";
        [Group] gateway_state_bytes_max: usize = "gatewayStateBytesMax", "268435456", "bytes", Between(0, i64::MAX),
            "Memory for the sessions, subscriptions and retained messages of MQTT, and as much for \
             the exchanges, queues and bindings of AMQP. Above it, new ones are refused.";
    }

    "Access" => {
        [Equal] authentication_enabled: bool = "authenticationEnabled", "false", "", Any,
            "Whether clients and tools have to sign their requests as a user: see docs/security.md. Set \
             innerClientAuthenticationCredentials on all brokers and name servers first.";
        [Equal] authorization_enabled: bool = "authorizationEnabled", "false", "", Any,
            "Whether users may do only what their rights allow. Super users may do everything.";
        [Equal] init_authentication_user: Option<Credentials> = "initAuthenticationUser", "", "", Any,
            "A super user that exists from the beginning, {\"username\":\"NAME\",\"password\":\"SECRET\"}. After \
             updateUser has changed it, this key no longer counts.";
        [Equal] inner_client_authentication_credentials: Option<Credentials> =
            "innerClientAuthenticationCredentials", "", "", Any,
            "What brokers and name servers sign with when they ask each other, \
             {\"accessKey\":\"NAME\",\"secretKey\":\"SECRET\"}, the same in all their files. Default: \
             initAuthenticationUser.";
        [Equal] authentication_whitelist: BTreeSet<i32> = "authenticationWhitelist", "", "", Any,
            "Codes of requests that need no signature, separated by commas.";
        [Equal] authorization_whitelist: BTreeSet<i32> = "authorizationWhitelist", "", "", Any,
            "Codes of requests that every user may send, separated by commas.";
        [Equal] client_requests_per_second: u64 = "clientRequestsPerSecond", "0", "requests/s",
            Between(0, 1_000_000_000),
            "How many messages, batches, pulls and pops one user may ask for in a second at each broker; one \
             address, where nobody has to sign. Further ones are refused as if the broker were busy, and clients \
             try again. 0: no limit. (Not a key of RocketMQ.)";
        [Equal] client_bytes_per_second: u64 = "clientBytesPerSecond", "0", "bytes/s", Between(0, 1024 * GIB),
            "The same for the bytes of the messages that a user sends. 0: no limit. (Not a key of RocketMQ.)";
    }

    "Raft group" => {
        [Equal] enable_dleger_commit_log: bool = "enableDLegerCommitLog", "true", "", Any,
            "Must be true where a group is named below: every group is a Raft group. (RocketMQ's default is \
            false.)";
        [Equal, Important] dleger_group: String = "dLegerGroup", "", "", Any,
            "The Raft group's name, the same for all its members, by convention that of brokerName. \
            Required, with the next two; a file with none of the three starts a group of one, in which \
            nothing is replicated.";
        [Equal, Important] dleger_peers: Vec<PeerAddress> = "dLegerPeers", "", "", Any,
            "The first members, n0-host:port;n1-host:port;n2-host:port. The ports are those of the Raft \
            transport, different from every listenPort.";
        [Member, Important] dleger_self_id: String = "dLegerSelfId", "", "", Any,
            "The member of dLegerPeers that uses this file. At the name server the leader has \
             brokerId 0, and a follower its member number plus one.";
        [Member] raft_joins_group: bool = "raftJoinsGroup", "false", "", Any,
            "With an empty directory this member founds no group. It asks the others in dLegerPeers, \
             and waits until raftmq admin addMember or replaceMember has named it. Set it for every \
             member of a group whose members have changed. (Not a key of RocketMQ.)";
        [Equal] preferred_leader_id: MemberIds = "preferredLeaderId", "", "", Any,
            "The member that should lead, or several in order of preference. The leader hands over \
             as soon as one of them runs and has the whole log. Default: no preference.";
        [Equal] raft_election_timeout_ms: u64 = "raftElectionTimeoutMs", "1000", "ms", Between(50, 60_000),
            "A follower that hears nothing from the leader for this time, or up to twice as long, \
             starts an election. A leader that loses its majority steps down after this time. (Not \
             a key of RocketMQ.)";
        [Equal] raft_heartbeat_interval_ms: u64 = "raftHeartbeatIntervalMs", "100", "ms", Between(5, 20_000),
            "How often the leader sends a heartbeat to its followers; at most a third of \
             raftElectionTimeoutMs. (Not a key of RocketMQ.)";
        [Equal] raft_slow_sync_ms: u64 = "raftSlowSyncMs", "100", "ms", Between(0, 60_000),
            "If the leader's disk takes at least this long for a sync, on average over two \
             seconds, and a follower's disk a quarter of that or less, the leader hands over to \
             the follower with most of the log. It does so at most once a minute. 0: never. (Not a \
             key of RocketMQ.)";
        [Equal] raft_doubt_wait_ms: u64 = "raftDoubtWaitMs", "30000", "ms", Between(0, 604_800_000),
            "With flushDiskType=ASYNC_FLUSH, a member whose machine lost power takes part again \
             when all other members have told it how far their logs reach. If one of them does not \
             answer for this long, the member goes on with a majority, and messages that only the \
             missing one has are lost. 0: it waits for ever. (Not a key of RocketMQ.)";
        [Equal] feature_level_raise_after_ms: u64 = "featureLevelRaiseAfterMs", "86400000", "ms",
            Between(0, 2_592_000_000),
            "A group that was upgraded from an earlier version can go back to it, member by \
             member, until all members have run the newer one for this long. Then the leader \
             raises the group's feature level: features that need it work from then on, and \
             members with the earlier version are refused. raftmq admin raiseFeatureLevel raises \
             it at once. 0: only that command raises it. (Not a key of RocketMQ.)";
        [Equal] watchdog_timeout_ms: u64 = "watchdogTimeoutMs", "0", "ms", Between(0, 60_000),
            "A second, small process kills this process when it stands still for this long, \
             because it is stopped or gets no processor time. So clients notice at once, and not \
             only after their own timeouts. Use it where a service manager such as systemd starts \
             the process again. With several brokers in a process the smallest value counts; at \
             least 100; 0: never. (Not a key of RocketMQ.)";
        [Equal] raft_entry_bytes_max: usize = "raftEntryBytesMax", "1048576", "bytes",
            Between(4_096, 64 * MIB),
            "Sends that wait together are written as one log entry of up to this size; a larger \
            single send is an entry of its own. A segment smaller than four of them lowers the \
            default. (Not a key of RocketMQ.)";
    }

    "TLS between the members of a group" => {
        [Equal] tls_peer_mode: TlsMode = "tls.peer.mode", "enforcing", "", Any,
            "With a certificate in tls.peer.certPath: enforcing accepts and opens only connections on which both \
             members show a certificate of the same authority. permissive also speaks with members that have no TLS \
             yet. disabled means plain text. (Not a key of RocketMQ.)";
        [Member] tls_peer_cert_path: PathBuf = "tls.peer.certPath", "", "", Any,
            "This member's certificate, in PEM, with those that signed it. Default: none, and members speak plain text. \
             (Not a key of RocketMQ.)";
        [Member] tls_peer_key_path: PathBuf = "tls.peer.keyPath", "", "", Any,
            "The private key of this certificate, in PEM. (Not a key of RocketMQ.)";
        [Member] tls_peer_key_password: Secret = "tls.peer.keyPassword", "", "", Any,
            "The password of this key, if it has one. (Not a key of RocketMQ.)";
        [Member] tls_peer_trust_cert_path: PathBuf = "tls.peer.trustCertPath", "", "", Any,
            "The certificate of the authority that signs those of members, in PEM. Nobody else should get a certificate \
             from it. (Not a key of RocketMQ.)";
        [Equal] tls_peer_auth_server_name: bool = "tls.peer.authServerName", "false", "", Any,
            "Whether a member's certificate must also have the host name or address that dLegerPeers has for it. The \
             member that opens a connection checks this. (Not a key of RocketMQ.)";
    }

    "Storage" => {
        [Member, Important, Costly] store_path_root_dir: PathBuf = "storePathRootDir", "", "", Any,
            "The directory of everything this member stores, not shared with another member. \
            Default: store under the home directory.";
        [Member, Costly] store_path_dledger_commit_log: PathBuf = "storePathDLedgerCommitLog", "", "", Any,
            "The directory of the log. Default: dledger- and dLegerSelfId under \
            storePathRootDir.";
        [Equal] mapped_file_size_commit_log: u64 = "mappedFileSizeCommitLog" | "mapedFileSizeCommitLog",
            "1073741824", "bytes", Between(65_536, 2 * GIB),
            "The size of one segment of the log, a multiple of 4096, the same on all members of a \
            group and for the life of its data.";
        [Equal] extent_bytes: u64 = "extentBytes", "67108864", "bytes", Between(16_384, 2 * GIB),
            "The part of the log that one index file covers; a segment is a whole number of such \
             parts. A smaller segment lowers the default. (Not a key of RocketMQ.)";
        [Equal, Important, Costly] flush_disk_type: FlushDiskType = "flushDiskType", "SYNC_FLUSH", "", Any,
            "SYNC_FLUSH acknowledges a message when it is fsynced on a majority, ASYNC_FLUSH when \
             a majority has written it. That is faster, but loses messages when a majority loses \
             power at once (see also raftDoubtWaitMs). (RocketMQ's default is ASYNC_FLUSH.)";
        [Equal] log_scrub_bytes_per_second: u64 = "logScrubBytesPerSecond", "16777216", "bytes/s",
            Between(0, 10 * GIB),
            "How fast all segments of the log are read again from the disk to find damage. \
             Damaged entries are replaced with those of another member. 0: never. (Not a key of \
             RocketMQ.)";
        [Equal] log_scrub_interval_ms: u64 = "logScrubIntervalMs", "3600000", "ms",
            Between(10, 604_800_000),
            "The time from the end of one search for damage to the beginning of the next. An index \
             in use is also checked again after this time. (Not a key of RocketMQ.)";
        [Equal] memory_budget_bytes: usize = "memoryBudgetBytes", "268435456", "bytes",
            Between(32 * MIB, 1024 * GIB),
            "The memory that this broker's queues may take together, a quarter each: sends that \
             wait (sendQueueBytesMax), entries not yet committed, entries not yet applied, and \
             messages to the other members. Answers that clients have not read yet may take \
             another quarter, for all clients together. A maxMessageSize, raftEntryBytesMax or \
             sendQueueBytesMax that does not fit raises the default. (Not a key of RocketMQ.)";
    }

    "Several disks" => {
        [Member, Costly] store_path_commit_log: Paths = "storePathCommitLog", "", "", Any,
            "Directories for new segments, with commas between; each segment goes to the emptiest. \
             It has no effect if it is one directory below storePathRootDir, or if \
             storePathDLedgerCommitLog is given, which takes such a list too.";
        [Member, Costly] read_only_commit_log_store_paths: Paths = "readOnlyCommitLogStorePaths", "", "", Any,
            "Directories whose segments are read and removed by retention, but which get no new ones.";
    }

    "Encryption at rest" => {
        [Member, Costly] encryption_key_file: PathBuf = "encryptionKeyFile", "", "", Any,
            "A file whose first line is the master key, as 64 hexadecimal digits. It is read each \
             second. The group encrypts with the leader's key once all members have it.";
        [Equal] encryption_cipher: Cipher = "encryptionCipher", "AES-256-GCM", "", Any,
            "AES-256-GCM or SM4-GCM. The leader's counts.";
    }

    "Retention" => {
        [Equal, Important] delete_when: Hours = "deleteWhen", "04", "hour of the day", Any,
            "When expired segments are deleted, local time; several hours separated by `;`.";
        [Group, Important, Costly] file_reserved_time_hours: u64 = "fileReservedTime",
            "72", "hours", Between(1, 876_000),
            "How long messages are kept at least, unless the disk fills up.";
        [Equal] disk_max_used_space_ratio: u8 = "diskMaxUsedSpaceRatio", "75", "%", Between(10, 95),
            "Above this disk usage expired segments are deleted at any hour.";
        [Equal, Costly] disk_space_clean_forcibly_ratio: u8 = "diskSpaceCleanForciblyRatio", "85", "%",
            Between(30, 95),
            "Above this disk usage the oldest segments are deleted whatever their age. The default \
             adapts to the two keys beside it if they are set.";
        [Equal] disk_space_warning_level_ratio: u8 = "diskSpaceWarningLevelRatio", "90", "%",
            Between(35, 99),
            "Above this disk usage sends are refused; reads go on. The default stays above the two \
            keys before it.";
        [Equal] clean_resource_interval_ms: u64 = "cleanResourceInterval", "10000", "ms",
            Between(100, 3_600_000),
            "How often the leader looks whether there is something to delete.";
        [Group, Costly] clean_file_forcibly_enable: bool = "cleanFileForciblyEnable", "true", "", Any,
            "If false, no message is deleted before fileReservedTime is over, however full the \
             disk is. Sends are then refused above diskSpaceWarningLevelRatio.";
        [Equal] log_spare_segments_max: usize = "logSpareSegmentsMax", "16", "", Between(0, 1_024),
            "So many files of deleted segments, and at most 1/64 of the disk, are kept and overwritten \
             by new segments, which makes syncs faster. Deleted messages stay in them until then. \
             With 0 every file is removed.";
    }

    "Compacted topics" => {
        [Group] compaction_live_bytes_max: u64 = "compactionLiveBytesMax", "1073741824", "bytes", Between(0, i64::MAX),
            "When the newest messages of one topic's keys take so much, new keys and longer values \
             are refused; with tombstones, at four times as much. The disk needs room for these \
             bytes beside the log's.";
        [Group] compaction_deletion_reserved_ms: i64 = "compactionDeletionReservedMs",
            "86400000", "ms", Between(0, i64::MAX),
            "A message that deletes a key stays at least so long, so that consumers learn of it.";
    }

    "Archive" => {
        [Member, Costly] tiered_store_file_path: PathBuf = "tieredStoreFilePath", "", "", Any,
            "A directory that all members share. The leader copies the log there.";
        [Equal, Costly] object_store_bucket: String = "objectStoreBucket", "", "", Any,
            "An S3 bucket in place of that directory, perhaps followed by a folder: name/folder.";
        [Equal] object_store_endpoint: String = "objectStoreEndpoint", "", "", Any,
            "The URL of the S3 store; empty for Amazon's.";
        [Equal] object_store_region: String = "objectStoreRegion", "us-east-1", "", Any,
            "The region in signatures.";
        [Member] object_store_access_key: String = "objectStoreAccessKey", "", "", Any,
            "The name of the credentials. Without it, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY \
             and AWS_SESSION_TOKEN are read from the environment.";
        [Equal] object_store_secret_key: Secret = "objectStoreSecretKey", "", "", Any,
            "The secret of the credentials.";
        [Member] object_store_credentials_file: PathBuf = "objectStoreCredentialsFile", "", "", Any,
            "A credentials file in the format of AWS, in place of those two keys. It is read again \
             each second, so temporary credentials can be renewed.";
        [Equal] object_store_virtual_hosted: bool = "objectStoreVirtualHosted", "false", "", Any,
            "The bucket's name is put before the endpoint's host, as Alibaba's OSS needs it.";
        [Equal] object_store_metadata_enable: bool = "objectStoreMetadataEnable", "false", "", Any,
            "Without other credentials, they are asked of the cloud's metadata service.";
        [Equal] archive_interval_ms: u64 = "archiveIntervalMs", "2000", "ms", Between(10, 3_600_000),
            "How often the newest entries are copied. A restore lacks about so much.";
        [Group] archive_reserved_time_hours: i64 = "archiveReservedTime", "0", "hours", Between(0, 876_000),
            "The leader prunes the archive each hour, so that moments of this age can still be \
             restored. With 0 only raftmq backup prune removes anything.";
        [Equal] archive_scrub_bytes_per_second: u64 = "archiveScrubBytesPerSecond",
            "1048576", "bytes", Between(0, i64::MAX),
            "How fast the leader reads the archive to find lost and damaged objects; 0 for not at all.";
        [Equal] restore_quiet_ms: i64 = "restoreQuietMs", "45000", "ms", Between(0, 3_600_000),
            "A restored group takes no messages for so long, so that running consumers go back first.";
    }

    "Tiered storage" => {
        [Group, Costly] tiered_storage_level: TieredStorageLevel = "tieredStorageLevel", "", "", Any,
            "With NOT_IN_DISK, messages that leave the disks after fileReservedTime are read from \
             the archive. With DISABLE they are deleted. Without a value, a group that has such \
             messages goes on keeping them.";
        [Group, Costly] tiered_store_file_reserved_time_hours: i64 = "tieredStoreFileReservedTime", "72", "hours", Any,
            "How long messages are kept in all, but at least fileReservedTime; 0 for ever.";
        [Equal] tiered_store_local_bytes_max: u64 = "tieredStoreLocalBytesMax", "0", "bytes", Between(0, i64::MAX),
            "Archived segments leave the disks early when the log there is longer; 0 for no such limit.";
        [Equal] tiered_store_cache_bytes: usize = "tieredStoreCacheBytes",
            "268435456", "bytes", Between(33_554_432, i64::MAX),
            "Memory for archived messages that are being read, beside memoryBudgetBytes.";
    }

    "Topics and groups" => {
        [Group, Important] auto_create_topic_enable: bool = "autoCreateTopicEnable", "true", "", Any,
            "Whether a send to an unknown topic creates it after the template TBW102.";
        [Equal] default_topic_queue_nums: i32 = "defaultTopicQueueNums", "8", "queues", Between(1, 1_024),
            "The queues of the template TBW102; an automatically created topic has at most these.";
        [Group, Important] auto_create_subscription_group: bool = "autoCreateSubscriptionGroup", "true", "", Any,
            "Whether an unknown consumer group is created when it first appears.";
        [Equal] trace_topic_enable: bool = "traceTopicEnable", "true", "", Any,
            "Whether the topic for traces exists from the group's first start on. Clients with enableMsgTrace \
            write to it who sent and who consumed a message. (RocketMQ's default is false.)";
        [Equal] msg_trace_topic_name: String = "msgTraceTopicName", "RMQ_SYS_TRACE_TOPIC", "", Any,
            "The name of this topic. Clients have to be told any other than the default.";
    }

    "Sending" => {
        [Equal] max_message_size: usize = "maxMessageSize", "4194304", "bytes", Between(1_024, 128 * MIB),
            "The largest body of a message, or of a batch. Java clients send and receive less than 16 \
             MiB unless their JVM has -Dcom.rocketmq.remoting.frameMaxLength. A segment too small \
             for it lowers the default.";
        [Equal] send_queue_capacity: usize = "sendThreadPoolQueueCapacity", "10000", "sends",
            Between(1, 10_000_000),
            "Sends that may wait for replication; more are refused as busy, and clients retry.";
        [Equal] send_queue_bytes_max: usize = "sendQueueBytesMax", "67108864", "bytes",
            Between(65_536, 64 * GIB),
            "The same bound in bytes, half of memoryBudgetBytes at most; the other queues share \
            what it leaves. Default: a quarter of memoryBudgetBytes. (Not a key of RocketMQ.)";
    }

    "Deduplication" => {
        [Equal] dedup_window_ms: i64 = "dedupWindowMs", "600000", "ms", Between(1_000, 2_592_000_000),
            "For how long after a message was stored the broker recognises copies with the same unique key, in \
            topics with the attribute dedup=true. (Not a key of RocketMQ.)";
        [Equal] dedup_keys_max: usize = "dedupKeysMax", "1000000", "keys", Between(1_000, 10_000_000),
            "The most unique keys that a member remembers for that, about 70 bytes each. With more messages than \
            that in dedupWindowMs, copies of the oldest ones are stored. (Not a key of RocketMQ.)";
    }

    "Exactly once" => {
        [Group] exactly_once_bytes_max: u64 = "exactlyOnceBytesMax", "268435456", "bytes", Between(0, i64::MAX),
            "Memory for the marks of inputs that have their outputs: at most 1.2 bits for each \
             input that the log keeps. Above it, outputs that need more are refused.";
    }

    "Delayed messages" => {
        [Equal] message_delay_level: DelayLevels = "messageDelayLevel",
            "1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h", "", Any,
            "The delays of the levels 1, 2, ..., in s, m, h or d. A message with the property \
             DELAY=1 reaches consumers after the first of them. Messages that consumers send back \
             wait at level 3, then 4, and so on.";
    }

    "Messages with a delivery time" => {
        [Equal] timer_wheel_enable: bool = "timerWheelEnable", "true", "", Any,
            "Whether messages with TIMER_DELIVER_MS, TIMER_DELAY_MS or TIMER_DELAY_SEC are taken.";
        [Equal] timer_max_delay_sec: i64 = "timerMaxDelaySec", "259200", "s", Between(1, 315_360_000),
            "How far ahead their time may be. It may be longer than fileReservedTime.";
        [Equal] recall_message_enable: bool = "recallMessageEnable", "false", "", Any,
            "Whether producers may recall such a message before its time.";
        [Equal] allow_recall_when_broker_not_writeable: bool = "allowRecallWhenBrokerNotWriteable", "true", "", Any,
            "Whether they may do so while brokerPermission forbids sends.";
    }

    "Light queues" => {
        [Equal] enable_lmq: bool = "enableLmq", "false", "", Any,
            "Whether a message with the property INNER_MULTI_DISPATCH also enters the light queues (%LMQ%...) that \
            the property names. It needs enableMultiDispatch=true too. RocketMQ's MQTT proxy uses light queues.";
        [Equal] enable_multi_dispatch: bool = "enableMultiDispatch", "false", "", Any,
            "See enableLmq: both are needed.";
        [Equal] max_lmq_consume_queue_num: usize = "maxLmqConsumeQueueNum", "100000", "queues", Between(1, 10_000_000),
            "The most light queues with messages. A message that would begin another one is refused. (RocketMQ's \
            default is 20000.)";
    }

    "Transactions" => {
        [Equal] reject_transaction_message: bool = "rejectTransactionMessage", "false", "", Any,
            "Whether half messages of transactions are refused.";
        [Equal] transaction_time_out_ms: i64 = "transactionTimeOut", "6000", "ms", Between(100, 2_592_000_000),
            "The age of a half message at which the broker first asks its producers for the \
             outcome. The message's property CHECK_IMMUNITY_TIME_IN_SECONDS replaces this value.";
        [Equal] transaction_check_interval_ms: i64 = "transactionCheckInterval", "30000", "ms",
            Between(100, 86_400_000),
            "The time after which the broker asks the producers again.";
        [Equal] transaction_check_max: u32 = "transactionCheckMax", "15", "checks", Between(1, 1_000_000),
            "How many times the broker asks the producers. Then the message goes to \
             TRANS_CHECK_MAX_TIME_TOPIC, from where raftmq admin resumeCheckHalfMessage brings it \
             back.";
    }

    "Metrics" => {
        [Equal] metrics_exporter_type: MetricsExporterType = "metricsExporterType", "DISABLE", "", Any,
            "PROM serves metrics for Prometheus at metricsPromExporterPort, path /metrics, and \
             health checks at /live and /ready. DISABLE opens no port. (RocketMQ's OTLP_GRPC and \
             LOG count as DISABLE.)";
        [Member] metrics_prom_exporter_port: u16 = "metricsPromExporterPort", "5557", "", Between(0, 65_535),
            "The port for metrics and health checks. 0 takes any free port; brokerStatus shows \
             which.";
        [Member] metrics_prom_exporter_host: String = "metricsPromExporterHost", "", "", Any,
            "The local address for metrics and health checks. Default: bindAddress. (RocketMQ's \
             default is brokerIP1.)";
    }

    "Console" => {
        [Member] console_port: u16 = "consolePort", "0", "", Between(0, 65_535),
            "The port of a page on which to look at the whole cluster and to change it, such as \
             5558. 0: none. With tls.server.certPath it takes only HTTPS. (Not a key of RocketMQ.)";
        [Member] console_bind_address: IpAddr = "consoleBindAddress", "127.0.0.1", "", Any,
            "The local address of this page. Without accounts, whoever reaches it may change \
             everything. (Not a key of RocketMQ.)";
    }

    "Pulling" => {
        [Equal] max_transfer_bytes: usize = "maxTransferBytesOnMessageInMemory", "262144", "bytes",
            Between(1_024, 128 * MIB),
            "The most bytes that one pull returns, unless its first message alone is larger.";
        [Equal] max_transfer_count: usize = "maxTransferCountOnMessageInMemory", "32", "messages",
            Between(1, 100_000),
            "The most messages one pull returns.";
        [Equal] catch_up_bytes_per_second: u64 = "catchUpBytesPerSecond", "0", "bytes", Between(0, 1 << 40),
            "Limits reads from the disk while messages are sent. All consumers whose messages are \
             no longer in memory get at most this much in a second together, or four times what is \
             sent if that is more. 0: 40 MiB for each core. (Not a key of RocketMQ, whose \
             coldDataFlowControlEnable is off.)";
        [Equal] enable_property_filter: bool = "enablePropertyFilter", "true", "", Any,
            "Whether consumers may select messages with an SQL92 expression over their properties. \
             (RocketMQ's default is false.)";
        [Group] long_polling_enable: bool = "longPollingEnable", "true", "", Any,
            "Whether a pull that finds nothing waits at the broker as long as its client asks.";
        [Equal] short_polling_time_ms: u64 = "shortPollingTimeMills", "1000", "ms", Between(1, 60_000),
            "How long such a pull waits when longPollingEnable is false.";
        [Equal] long_polling_requests_max: usize = "pullThreadPoolQueueCapacity", "100000", "pulls",
            Between(1, 10_000_000),
            "Pulls that may wait at the broker; one more is answered empty at once.";
        [Equal] pop_polling_size: usize = "popPollingSize", "1024", "pops", Between(1, 1_000_000),
            "Pops of one consumer group that may wait for the same queue; one more is refused.";
        [Equal] max_pop_polling_size: usize = "maxPopPollingSize", "100000", "pops", Between(1, 10_000_000),
            "Pops that may wait at the broker; one more is refused.";
        [Equal] pop_in_flight_max: usize = "popInflightMessageThreshold", "10000", "messages",
            Between(1, 1_000_000),
            "While a consumer group has this many popped messages of a queue that it has not \
             acknowledged, it gets no others from it. (RocketMQ does so only if \
             enablePopMessageThreshold is true.)";
        [Equal] consumer_offset_propose_interval_ms: u64 = "consumerOffsetProposeIntervalMs", "200", "ms",
            Between(1, 60_000),
            "Consumer offsets reported within this time are replicated together. (Not a key of \
            RocketMQ.)";
        [Equal] queue_lock_return_ms: u64 = "queueLockReturnMs", "5000", "ms", Between(0, 60_000),
            "How long a consumer in order keeps its queue locks after its connection closed. A \
             consumer that lost only its connection, and returns later than this, may consume \
             beside its successor for some seconds. 33000 rules that out, but then the queues of a \
             crashed consumer wait as long. (Not a key of RocketMQ.)";
        [Equal] stuck_queue_after_ms: u64 = "stuckQueueAfterMs", "60000", "ms", Between(100, 86_400_000),
            "doctor names a queue that is consumed in order, has messages, and has not moved for \
             this long.";
    }

    "Log of the process" => {
        [Member] log_dir: PathBuf = "logDir", "", "", Any,
            "Where this process writes its log: files broker-PORT.YYYY-MM-DD.log, one a day in UTC, \
            and broker-PORT.log, a link to the newest. Default: standard error. The environment's RUST_LOG \
            says what is logged, such as info or raftmq=debug. Of several brokers in one process the first one that has this key decides. (Not a key of RocketMQ.)";
        [Member] log_files_max: usize = "logFilesMax", "10", "", Between(1, 10_000),
            "How many of these files are kept. (Not a key of RocketMQ.)";
    }
}

const _: () = {
    let mut row = 0;
    while row < BrokerConfig::TRAITS.len() {
        assert!(
            matches!(
                BrokerConfig::TRAITS[row],
                [KeyTrait::Member | KeyTrait::Equal | KeyTrait::Group, ..]
            ),
            "begin each row with its scope: [Member], [Equal] or [Group]"
        );
        row += 1;
    }
};
