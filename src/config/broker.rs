//! The broker's configuration, with one row for each key that the code reads.
//!
//! Keys that RocketMQ has too keep its name, unit and default. Where a default differs, its description says so.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

use raftmq_encryption::Cipher;
use raftmq_net::balancers::Balancers;
use raftmq_net::networks::Networks;
use raftmq_protocol::credentials::{Credentials, Secret, ServerCredentials};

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
        /// Keys whose value is meant as true and counts as false, such as `true # on`. Never a switch for access.
        misread_switches: Vec<String>,
        /// The keys of the group's settings that the file lacks. Their defaults shorten no retention.
        absent_group_keys: BTreeSet<&'static str>,
        /// The configured directories for new segments. Empty if the log uses only its main directory.
        segment_paths: Paths,
        /// Why the member cannot start now: its name comes from its store, and this machine lacks its address. Commands
        /// that only read the store need no address.
        address_problem: Option<String>,
        /// The name server that this process hosts.
        name_server: Option<Box<super::NamesrvConfig>>,
        /// Whether the name servers are those that the members host, because the file lists none.
        name_servers_follow_members: bool,
    };

    "Identity and network" => {
        [Equal, Important] broker_cluster_name: String = "brokerClusterName", "DefaultCluster", "", Any,
            "The cluster this group belongs to, as clients and tools see it.";
        [Equal, Important] broker_name: String = "brokerName", "", "", Any,
            "The group's name in routes, the same in the files of all its members. Default: \
            dLegerGroup, else the host name. Give it the value of dLegerGroup.";
        [Member, Important] broker_ip1: String = "brokerIP1", "", "", Any,
            "The address or host name at which clients reach this member. Default: the address of this machine's \
             default route, else the member's host in dLegerPeers.";
        [Member, Important] listen_port: u16 = "listenPort", "10911", "", Between(0, 65_535),
            "The port for clients, tools and forwarded requests. 0 takes any free port.";
        [Equal] vip_channel_enable: bool = "vipChannelEnable", "true", "", Any,
            "Whether this broker also listens on listenPort - 2, the VIP channel port. Java clients up to 4.4 (by \
             default) and RocketMQ's dashboard send to it. If another program on this machine uses that port, the \
             broker leaves it to that program. (Not a key of RocketMQ.)";
        [Member] bind_address: IpAddr = "bindAddress", "0.0.0.0", "", Any,
            "The local address to listen on.";
        [Equal, Important] namesrv_addr: Vec<String> = "namesrvAddr", "", "", Any,
            "The name servers, host:port;host:port; this broker registers with every one. \
            Default: the environment's NAMESRV_ADDR.";
        [Member] namesrv_listen_port: u16 = "namesrvListenPort", "0", "", Between(0, 65_535),
            "The port of a name server in this process, with this file's bindAddress, accounts and TLS. namesrvAddr \
             then defaults to this port on the hosts of the members, whoever those are. 0: none. (Not a key of RocketMQ.)";
        [Equal] order_message_enable: bool = "orderMessageEnable", "false", "", Any,
            "Whether the routes of the hosted name server have a fixed list of queues for each ordered topic, so that \
             keys keep their queues while a broker group is down.";
        [Equal] register_name_server_period_ms: u64 = "registerNameServerPeriod", "30000", "ms",
            Between(1_000, 60_000),
            "Interval between this broker's periodic registrations with the name servers. Changes are registered \
             immediately.";
        [Equal] register_broker_timeout_ms: u64 = "registerBrokerTimeoutMills", "24000", "ms",
            Between(100, 120_000),
            "Timeout for a registration with a name server.";
        [Group] broker_permission: i32 = "brokerPermission", "6", "", Between(0, 7),
            "This broker's permission, which limits each topic's own: 2 write, 4 read, 6 both.";
        [Equal] server_channel_max_idle_time_seconds: u64 = "serverChannelMaxIdleTimeSeconds", "120", "s",
            Between(1, 86_400),
            "A client connection without any traffic for this long is closed.";
        [Equal] server_connections_max: usize = "serverConnectionsMax", "20000", "", Between(16, 1_000_000),
            "Maximum number of client connections. Connections above this limit, or above what the open file limit \
             allows, are rejected. (Not a key of RocketMQ.)";
        [Equal] client_connections_max: usize = "clientConnectionsMax", "0", "", Between(0, 1_000_000),
            "Maximum number of connections from one address to each client port. Further connections are closed. 0: no \
             limit. (Not a key of RocketMQ.)";
    }

    "One address for the group" => {
        [Equal] group_address: Address = "groupAddress", "", "", Any,
            "The host:port that the leader holds, or that of a load balancer in front of this group's members. Stock \
             clients get it as the master's address, so they need neither a new route after a failover nor route \
             aliases. Set the same value on all members of a group. The leader's value applies.";
        [Equal] group_address_held_by_leader: bool = "groupAddressHeldByLeader", "false", "", Any,
            "Whether the leader puts groupAddress on its own network interface, once all voters have this setting. It \
             must be an unused IPv4 address of the members' subnet, with listenPort. The process needs CAP_NET_ADMIN \
             and CAP_NET_RAW.";
        [Equal] group_address_check_enable: bool = "groupAddressCheckEnable", "true", "", Any,
            "Whether members and doctor connect to groupAddress, and report if this group does not answer there. \
             A leader that holds the address hands over if no follower can connect any more. Switch it off if only clients can reach the load balancer.";
        [Equal] group_address_only: bool = "groupAddressOnly", "false", "", Any,
            "Whether routes for applications list only groupAddress and no member addresses. Use it for clients that \
             cannot reach the members, or should not wait for an unresponsive member. The leader's value applies.";
        [Equal] proxy_protocol_addresses: Balancers = "proxyProtocolAddresses", "", "", Any,
            "IP addresses or networks of load balancers, separated by semicolons. Their connections to the remoting, \
             gRPC, MQTT and AMQP ports may begin with a PROXY header of version 1 or 2. Any program at these addresses \
             can then claim any client address.";
    }

    "Clients with an old route" => {
        [Equal] drain_timeout_ms: u64 = "drainTimeoutMs", "35000", "ms", Between(0, 3_600_000),
            "How long a member that is shutting down keeps serving connected clients after it has left the routes, and \
             how long a retired group keeps accepting sends. Stock clients refresh their routes every 30 s. 0: stop \
             immediately.";
        [Equal] route_alias_enable: bool = "routeAliasEnable", "false", "", Any,
            "Whether the route of a topic that is writable only on this group also lists followers, as two write-only \
             brokers, so that a stock producer's retry reaches a live member when the leader dies. Set the same value \
             on all members of a group. The leader's value applies.";
    }

    "gRPC, for RocketMQ's 5.x clients" => {
        [Member] grpc_server_port: Option<u16> = "grpcServerPort", "", "", Any,
            "The port for gRPC clients, both plaintext and TLS. 0: none. Default: 8081, unless another program on this \
             machine uses it. One port serves the whole cluster, so several brokers on one machine need only one. (In \
             RocketMQ this is a key of the proxy.)";
        [Equal] grpc_internal_hosts: String = "grpcInternalHosts", "", "", Any,
            "Host names of a load balancer that resets no connections, such as a Kubernetes Service, separated by \
             semicolons. Clients whose endpoint has one of them get the other members' own endpoints in routes, so \
             that they go on when a member falls silent. They must reach each brokerIP1 at the same port. (Not a key \
             of RocketMQ.)";
        [Member] tls_cert_path: PathBuf = "tlsCertPath", "", "", Any,
            "The certificate chain for the gRPC port, in PEM. Default: tls.server.certPath. (In RocketMQ this is a key \
             of the proxy.)";
        [Member] tls_key_path: PathBuf = "tlsKeyPath", "", "", Any,
            "The private key for tlsCertPath, in PEM. (In RocketMQ this is a key of the proxy.)";
        [Member] tls_key_password: Secret = "tlsKeyPassword", "", "", Any,
            "The password of the key in tlsKeyPath, if it is encrypted. (Not a key of RocketMQ.)";
    }

    "MQTT and AMQP" => {
        [Member] mqtt_port: u16 = "mqttPort", "0", "", Any,
            "The port for MQTT 3.1.1 and 5 over TCP, TLS and WebSocket, usually 1883; 0 for none. \
             Give all members of one broker group a port.";
        [Equal] mqtt_anonymous_user: String = "mqttAnonymousUser", "", "", Any,
            "With authentication enabled, MQTT clients without a user name get this user's permissions. If unset, they \
             are rejected. The leader's value applies.";
        [Equal] mqtt_keep_alive_max_s: u16 = "mqttKeepAliveMax", "0", "s", Any,
            "Maximum keep-alive interval for MQTT 5 clients. 0: no limit. The leader's value applies.";
        [Equal] mqtt_session_expiry_s: u32 = "mqttSessionExpiry", "0", "s", Any,
            "A persistent MQTT 3.1.1 session expires after its client has been disconnected for this long. 0: never. \
             The leader's value at the client's last CONNECT applies.";
        [Member] amqp_port: u16 = "amqpPort", "0", "", Any,
            "The port for AMQP 0-9-1 over TCP and TLS, usually 5672; 0 for none. Give all members \
             of one broker group a port.";
        [Equal] amqp_virtual_hosts: String = "amqpVirtualHosts", "/", "", Any,
            "The virtual hosts that clients may open, separated by semicolons. The leader's value applies.";
        [Equal] gateway_certificate_identity: bool = "gatewayCertificateIdentity", "false", "", Any,
            "Whether the common name in a client's verified certificate is used as its user name: for MQTT without a \
             password, and for AMQP with the EXTERNAL mechanism. The leader's value applies.";
        [Group] gateway_state_bytes_max: usize = "gatewayStateBytesMax", "268435456", "bytes", Between(0, i64::MAX),
            "Memory limit for MQTT sessions, subscriptions and retained messages. The same limit applies separately to \
             AMQP exchanges, queues and bindings. Above it, a further quarter is reserved for users who hold little. \
             The leader also holds decoded forms; see docs/deploy/limits.md.";
    }

    "Access" => {
        [Equal] trusted_networks: Networks = "trustedNetworks", "", "", Any,
            "The IP addresses and networks that a broker without accounts serves, separated by commas. List those of all \
             applications, tools, servers and monitoring. This machine and the group's members are always served, so \
             127.0.0.1 admits no others, and 0.0.0.0/0,::/0 admits all. Required if this file names an address other \
             than loopback. With accounts it limits only /metrics, and is required if that port listens beyond \
             loopback. Default: the environment's RAFTMQ_TRUSTED_NETWORKS. (Not a key of RocketMQ.)";
        [Equal] authentication_enabled: bool = "authenticationEnabled", "false", "", Any,
            "Whether clients and tools have to sign their requests as a user: see docs/deploy/security.md. Set \
             innerClientAuthenticationCredentials on all brokers and name servers first.";
        [Equal] authorization_enabled: bool = "authorizationEnabled", "false", "", Any,
            "Whether users are restricted to their permissions. Super users may do everything. With \
             authenticationEnabled=true the file must set this key, to either value.";
        [Equal] init_authentication_user: Option<Credentials> = "initAuthenticationUser", "", "", Any,
            "The initial super user, {\"username\":\"NAME\",\"password\":\"SECRET\"}. Once updateUser has changed that \
             user, this key no longer applies.";
        [Equal] inner_client_authentication_credentials: Option<ServerCredentials> =
            "innerClientAuthenticationCredentials", "", "", Any,
            "The credentials with which brokers and name servers sign requests to each other, \
             {\"accessKey\":\"NAME\",\"secretKey\":\"SECRET\"}, the same in all their files. Default: \
             initAuthenticationUser. While the secret is replaced, the further field \"acceptedSecretKey\" has a second \
             secret with which other servers may sign.";
        [Equal] authentication_whitelist: BTreeSet<i32> = "authenticationWhitelist", "", "", Any,
            "Codes of requests that need no signature, separated by commas.";
        [Equal] authorization_whitelist: BTreeSet<i32> = "authorizationWhitelist", "", "", Any,
            "Codes of requests that every user may send, separated by commas.";
        [Equal] client_requests_per_second: u64 = "clientRequestsPerSecond", "0", "requests/s",
            Between(0, 1_000_000_000),
            "Rate limit on sends, batches, pulls and pops per user at each broker, or per address without \
             authentication. Excess requests are rejected as if the broker were busy, and clients retry. 0: no limit. \
             (Not a key of RocketMQ.)";
        [Equal] client_bytes_per_second: u64 = "clientBytesPerSecond", "0", "bytes/s", Between(0, 1024 * GIB),
            "Rate limit on the message bytes that a user sends, applied like clientRequestsPerSecond. 0: no limit. \
             (Not a key of RocketMQ.)";
    }

    "Raft group" => {
        [Equal] enable_dleger_commit_log: bool = "enableDLegerCommitLog", "true", "", Any,
            "Must be true if a group is configured below: every group is a Raft group. (RocketMQ's default is false.)";
        [Equal, Important] dleger_group: String = "dLegerGroup", "", "", Any,
            "The Raft group's name, the same for all its members, by convention equal to brokerName. Required together \
             with dLegerPeers; a file with neither of them nor dLegerSelfId starts a single-member group without \
             replication.";
        [Equal, Important] dleger_peers: Vec<PeerAddress> = "dLegerPeers", "", "", Any,
            "The initial members, n0-host:port;n1-host:port;n2-host:port. These are the Raft transport ports, which \
             must differ from every listenPort.";
        [Member, Important] dleger_self_id: String = "dLegerSelfId", "", "", Any,
            "The member of dLegerPeers that uses this file. At the name server the leader has \
             brokerId 0, and a follower its member number plus one. Default: the member whose log is in \
             storePathRootDir, else the one that has an address of this machine. That member's host is then also the \
             default of brokerIP1.";
        [Member] raft_joins_group: bool = "raftJoinsGroup", "false", "", Any,
            "If true, a member with an empty directory does not bootstrap a group. It contacts the other members in \
             dLegerPeers, and waits until raftmq admin addMember or replaceMember has added it. Set it on every member \
             of a group whose membership has changed. (Not a key of RocketMQ.)";
        [Member] raft_bootstrap_needs_all: bool = "raftBootstrapNeedsAll", "false", "", Any,
            "If true, members with empty directories bootstrap their group only when all of dLegerPeers are there, \
             because an absent one may have the only copy of the log. If false, a majority is enough unless a name \
             server remembers the group. raftmq init overrules both. (Not a key of RocketMQ.)";
        [Equal] preferred_leader_id: MemberIds = "preferredLeaderId", "", "", Any,
            "The preferred leader, or several members in order of preference. The leader transfers leadership as soon \
             as one of them is running, has caught up and has disk space. Default: no preference.";
        [Equal] leader_balance_enable: bool = "leaderBalanceEnable", "false", "", Any,
            "Whether the leader hands over to a member whose machine leads at least two groups fewer. A machine is \
             the host in brokerIP1. Groups move one at a time, and every other reason to lead, such as \
             preferredLeaderId, comes first. (Not a key of RocketMQ.)";
        [Equal] raft_election_timeout_ms: u64 = "raftElectionTimeoutMs", "1000", "ms", Between(50, 60_000),
            "A follower that hears nothing from the leader for this time, or up to twice as long, \
             starts an election. A leader that loses its majority steps down after this time. (Not \
             a key of RocketMQ.)";
        [Equal] raft_heartbeat_interval_ms: u64 = "raftHeartbeatIntervalMs", "100", "ms", Between(5, 20_000),
            "How often the leader sends a heartbeat to its followers; at most a third of \
             raftElectionTimeoutMs. (Not a key of RocketMQ.)";
        [Equal] raft_slow_sync_ms: u64 = "raftSlowSyncMs", "100", "ms", Between(0, 60_000),
            "If the leader's fsync takes at least this long, averaged over two seconds, and those of a majority take a \
             quarter of that or less, the leader transfers leadership to a faster member. 0: only if its disk \
             stalls. (Not a key of RocketMQ.)";
        [Equal] raft_doubt_wait_ms: u64 = "raftDoubtWaitMs", "30000", "ms", Between(0, 604_800_000),
            "A member whose log may lack its end, as after a power loss, rejoins once all other voters have reported \
             where their logs end. If one of them does not respond for this long, the member continues with a \
             majority, and messages that only the missing member has are lost. 0: wait forever. (Not a key of \
             RocketMQ.)";
        [Equal] feature_level_raise_after_ms: u64 = "featureLevelRaiseAfterMs", "86400000", "ms",
            Between(0, 2_592_000_000),
            "An upgraded group can be rolled back to the earlier version, member by member, until all members have run \
             the newer version for this long. Then the leader raises the group's feature level: features that need it \
             become available, and members with the earlier version are rejected. raftmq admin raiseFeatureLevel \
             raises it immediately. 0: only that command raises it. A group below the previous release's level \
             rises to that level at once, whatever this key says. (Not a key of RocketMQ.)";
        [Equal] watchdog_timeout_ms: u64 = "watchdogTimeoutMs", "0", "ms", Between(0, 60_000),
            "A small watchdog process kills this process if it stalls for this long, because it is suspended or gets \
             no CPU time. Clients then notice immediately instead of waiting for their own timeouts. Use it where a \
             service manager such as systemd restarts the process. With several brokers in a process the smallest \
             value applies. At least 100, or 0 for no watchdog. (Not a key of RocketMQ.)";
        [Equal] raft_entry_bytes_max: usize = "raftEntryBytesMax", "1048576", "bytes",
            Between(4_096, 64 * MIB),
            "Pending sends are batched into one log entry of up to this size; a larger single send gets its own entry. \
             The default is lowered if a segment cannot hold four such entries. (Not a key of RocketMQ.)";
    }

    "TLS between the members of a group" => {
        [Equal] tls_peer_mode: TlsMode = "tls.peer.mode", "enforcing", "", Any,
            "Needs tls.peer.certPath. enforcing accepts and opens only connections on which both members \
             present a certificate from the same CA. permissive also allows members that have no TLS yet. disabled \
             means plaintext. (Not a key of RocketMQ.)";
        [Member] tls_peer_cert_path: PathBuf = "tls.peer.certPath", "", "", Any,
            "This member's certificate chain, in PEM. Default: none, and members use plaintext. (Not a key of \
             RocketMQ.)";
        [Member] tls_peer_key_path: PathBuf = "tls.peer.keyPath", "", "", Any,
            "The private key for tls.peer.certPath, in PEM. (Not a key of RocketMQ.)";
        [Member] tls_peer_key_password: Secret = "tls.peer.keyPassword", "", "", Any,
            "The password of the key in tls.peer.keyPath, if it is encrypted. (Not a key of RocketMQ.)";
        [Member] tls_peer_trust_cert_path: PathBuf = "tls.peer.trustCertPath", "", "", Any,
            "The certificate of the CA that signs the members' certificates, in PEM. This CA should issue certificates \
             to members only. (Not a key of RocketMQ.)";
        [Equal] tls_peer_auth_server_name: bool = "tls.peer.authServerName", "false", "", Any,
            "Whether a member's certificate must also match its host name or address in dLegerPeers. The member that \
             opens a connection verifies this. (Not a key of RocketMQ.)";
    }

    "Storage" => {
        [Member, Important, Costly] store_path_root_dir: PathBuf = "storePathRootDir", "", "", Any,
            "The directory of everything this member stores, not shared with another member. \
            Default: store under the home directory.";
        [Member, Costly] store_path_dledger_commit_log: PathBuf = "storePathDLedgerCommitLog", "", "", Any,
            "The directory of the commit log. Default: dledger-ID under storePathRootDir, where ID is dLegerSelfId.";
        [Equal] mapped_file_size_commit_log: u64 = "mappedFileSizeCommitLog" | "mapedFileSizeCommitLog",
            "1073741824", "bytes", Between(65_536, 2 * GIB),
            "The size of one segment of the log, a multiple of 4096, the same on all members of a \
            group and for the life of its data.";
        [Equal] extent_bytes: u64 = "extentBytes", "67108864", "bytes", Between(16_384, 2 * GIB),
            "The size of an extent, the range of the log that one index file covers. The segment size is a multiple of \
             it. The default is lowered for smaller segments. (Not a key of RocketMQ.)";
        [Equal, Important, Costly] flush_disk_type: FlushDiskType = "flushDiskType", "SYNC_FLUSH", "", Any,
            "SYNC_FLUSH acknowledges a message when it is fsynced on a majority, ASYNC_FLUSH when \
             a majority has written it. That is faster, but loses messages when a majority loses \
             power at once (see also raftDoubtWaitMs). (RocketMQ's default is ASYNC_FLUSH.)";
        [Equal] log_scrub_bytes_per_second: u64 = "logScrubBytesPerSecond", "16777216", "bytes/s",
            Between(0, 10 * GIB),
            "Rate at which the scrubber rereads all log segments from disk to detect corruption. Corrupt entries are \
             repaired from another member. 0: no scrubbing. (Not a key of RocketMQ.)";
        [Equal] log_scrub_interval_ms: u64 = "logScrubIntervalMs", "3600000", "ms",
            Between(10, 604_800_000),
            "The pause between two scrubs of the log. An index in use is also verified again after this time. (Not a \
             key of RocketMQ.)";
        [Equal] memory_budget_bytes: usize = "memoryBudgetBytes", "268435456", "bytes",
            Between(32 * MIB, 1024 * GIB),
            "Total memory for this broker's internal queues, a quarter each for pending sends (sendQueueBytesMax), \
             uncommitted entries, unapplied entries, and messages to the other members. Responses that clients have \
             not read yet may use an additional quarter, shared by all clients. The default is raised if \
             maxMessageSize, raftEntryBytesMax or sendQueueBytesMax does not fit. (Not a key of RocketMQ.)";
    }

    "Several disks" => {
        [Member, Costly] store_path_commit_log: Paths = "storePathCommitLog", "", "", Any,
            "Directories for new segments, separated by commas; each segment goes to the emptiest. Ignored if it is a \
             single directory under storePathRootDir, or if storePathDLedgerCommitLog is set, which also accepts such \
             a list.";
        [Member, Costly] read_only_commit_log_store_paths: Paths = "readOnlyCommitLogStorePaths", "", "", Any,
            "Directories that get no new segments. Their existing segments stay readable until retention deletes them.";
    }

    "Encryption at rest" => {
        [Member, Costly] encryption_key_file: PathBuf = "encryptionKeyFile", "", "", Any,
            "A file whose first line is the master key, as 64 hexadecimal digits. It is read each \
             second. The group encrypts with the leader's key once all members have it.";
        [Equal] encryption_cipher: Cipher = "encryptionCipher", "AES-256-GCM", "", Any,
            "AES-256-GCM or SM4-GCM. The leader's value applies.";
    }

    "Retention" => {
        [Equal, Important] delete_when: Hours = "deleteWhen", "04", "hour of the day", Any,
            "When expired segments are deleted, local time; several hours separated by `;`.";
        [Group, Important, Costly] file_reserved_time_hours: u64 = "fileReservedTime",
            "72", "hours", Between(1, 876_000),
            "How long messages are kept at least, unless the disk fills up.";
        [Equal] disk_max_used_space_ratio: u8 = "diskMaxUsedSpaceRatio", "75", "%", Between(10, 95),
            "Above this disk usage expired segments are deleted at any hour.";
        [Group, Costly] disk_space_clean_forcibly_ratio: u8 = "diskSpaceCleanForciblyRatio", "85", "%",
            Between(30, 95),
            "When no majority of the members is below this disk usage, the oldest segments are deleted regardless of \
             age. The default adapts to diskMaxUsedSpaceRatio and diskSpaceWarningLevelRatio if they are set.";
        [Equal] disk_space_warning_level_ratio: u8 = "diskSpaceWarningLevelRatio", "90", "%",
            Between(35, 99),
            "Above this disk usage sends are rejected; reads continue. The default stays above diskMaxUsedSpaceRatio \
             and diskSpaceCleanForciblyRatio.";
        [Equal] clean_resource_interval_ms: u64 = "cleanResourceInterval", "10000", "ms",
            Between(100, 3_600_000),
            "Interval between the leader's retention checks.";
        [Group, Costly] clean_file_forcibly_enable: bool = "cleanFileForciblyEnable", "true", "", Any,
            "If false, no message is deleted before fileReservedTime is over, however full the \
             disk is. Sends are then refused above diskSpaceWarningLevelRatio.";
        [Equal] log_spare_segments_max: usize = "logSpareSegmentsMax", "16", "", Between(0, 1_024),
            "Maximum number of deleted segments' files that are kept and reused for new segments, which makes fsync \
             faster. They use at most 1/64 of the disk. Deleted messages stay in them until overwritten. 0: every file \
             is removed.";
    }

    "Compacted topics" => {
        [Group] compaction_live_bytes_max: u64 = "compactionLiveBytesMax", "1073741824", "bytes", Between(0, i64::MAX),
            "Limit on a compacted topic's live data, the latest message of each key. At this size, or at four times \
             this size including tombstones, new keys and longer values are rejected. The disk needs space for this \
             data in addition to the log.";
        [Group] compaction_deletion_reserved_ms: i64 = "compactionDeletionReservedMs",
            "86400000", "ms", Between(0, i64::MAX),
            "Minimum retention of a tombstone (a message that deletes a key), so that consumers see it.";
    }

    "Archive" => {
        [Member, Costly] tiered_store_file_path: PathBuf = "tieredStoreFilePath", "", "", Any,
            "A directory that all members share. The leader copies the log there.";
        [Equal, Costly] object_store_bucket: String = "objectStoreBucket", "", "", Any,
            "An S3 bucket to use instead of tieredStoreFilePath, optionally with a folder: name/folder.";
        [Equal] object_store_endpoint: String = "objectStoreEndpoint", "", "", Any,
            "The URL of the S3 store; empty for Amazon's.";
        [Equal] object_store_region: String = "objectStoreRegion", "us-east-1", "", Any,
            "The region used to sign S3 requests.";
        [Member] object_store_access_key: String = "objectStoreAccessKey", "", "", Any,
            "The access key ID. If unset, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_SESSION_TOKEN are read from \
             the environment.";
        [Equal] object_store_secret_key: Secret = "objectStoreSecretKey", "", "", Any,
            "The secret access key.";
        [Member] object_store_credentials_file: PathBuf = "objectStoreCredentialsFile", "", "", Any,
            "An AWS credentials file to use instead of objectStoreAccessKey and objectStoreSecretKey. It is reloaded \
             every second, so temporary credentials can be renewed.";
        [Equal] object_store_virtual_hosted: bool = "objectStoreVirtualHosted", "false", "", Any,
            "Whether the bucket name is prepended to the endpoint's host name, as Alibaba's OSS requires.";
        [Equal] object_store_metadata_enable: bool = "objectStoreMetadataEnable", "false", "", Any,
            "Whether credentials are fetched from the cloud's metadata service if there are no others.";
        [Equal] archive_interval_ms: u64 = "archiveIntervalMs", "2000", "ms", Between(10, 3_600_000),
            "Interval between uploads of the newest entries. A restore loses about this much of the most recent data.";
        [Group] archive_reserved_time_hours: i64 = "archiveReservedTime", "0", "hours", Between(0, 876_000),
            "How far back a point-in-time restore stays possible. The leader prunes older data from the archive every \
             hour. 0: only raftmq backup prune removes anything.";
        [Equal] archive_scrub_bytes_per_second: u64 = "archiveScrubBytesPerSecond",
            "1048576", "bytes", Between(0, i64::MAX),
            "Rate at which the leader reads the archive to detect missing and corrupt objects. 0: no scrubbing.";
        [Equal] restore_quiet_ms: i64 = "restoreQuietMs", "45000", "ms", Between(0, 3_600_000),
            "How long a restored or recovered group rejects sends, so that running consumers rewind their offsets first.";
    }

    "Tiered storage" => {
        [Group, Costly] tiered_storage_level: TieredStorageLevel = "tieredStorageLevel", "", "", Any,
            "With NOT_IN_DISK, messages removed from the local disks after fileReservedTime are read from the archive. \
             With DISABLE they are deleted. If unset, a group that already has offloaded messages keeps them.";
        [Group, Costly] tiered_store_file_reserved_time_hours: i64 = "tieredStoreFileReservedTime", "72", "hours", Any,
            "Total retention of messages, on disk and in the archive; at least fileReservedTime applies. 0: forever.";
        [Equal] tiered_store_local_bytes_max: u64 = "tieredStoreLocalBytesMax", "0", "bytes", Between(0, i64::MAX),
            "When the local log exceeds this size, archived segments are removed from the disks early. 0: no limit.";
        [Equal] tiered_store_cache_bytes: usize = "tieredStoreCacheBytes",
            "268435456", "bytes", Between(33_554_432, i64::MAX),
            "Size of the read cache for archived messages, in addition to memoryBudgetBytes.";
    }

    "Topics and groups" => {
        [Group, Important] auto_create_topic_enable: bool = "autoCreateTopicEnable", "true", "", Any,
            "Whether a send to an unknown topic creates it from the template topic TBW102.";
        [Equal] default_topic_queue_nums: i32 = "defaultTopicQueueNums", "8", "queues", Between(1, 1_024),
            "Number of queues of the template topic TBW102, and the maximum for an automatically created topic.";
        [Group, Important] auto_create_subscription_group: bool = "autoCreateSubscriptionGroup", "true", "", Any,
            "Whether an unknown consumer group is created when it first appears.";
        [Equal] trace_topic_enable: bool = "traceTopicEnable", "true", "", Any,
            "Whether the trace topic is created when the group first starts. Clients with enableMsgTrace record there \
             who sent and who consumed each message. (RocketMQ's default is false.)";
        [Group] trace_on: bool = "traceOn", "true", "", Any,
            "Whether clients with enableMsgTrace record traces of the messages that are sent from now on.";
        [Equal] msg_trace_topic_name: String = "msgTraceTopicName", "RMQ_SYS_TRACE_TOPIC", "", Any,
            "The name of the trace topic. Any name but the default must also be configured in the clients.";
    }

    "Sending" => {
        [Equal] max_message_size: usize = "maxMessageSize", "4194304", "bytes", Between(1_024, 128 * MIB),
            "Maximum body size of a message or a batch. Java clients send and receive less than 16 MiB unless their \
             JVM has -Dcom.rocketmq.remoting.frameMaxLength. The default is lowered if it does not fit in a segment.";
        [Equal] send_queue_capacity: usize = "sendThreadPoolQueueCapacity", "50000", "sends",
            Between(1, 10_000_000),
            "Maximum number of sends waiting for replication. Further sends are rejected as busy, and clients retry.";
        [Equal] send_queue_bytes_max: usize = "sendQueueBytesMax", "67108864", "bytes",
            Between(65_536, 64 * GIB),
            "Maximum total size of the sends waiting for replication, at most half of memoryBudgetBytes; the other \
             queues share the rest. Default: a quarter of memoryBudgetBytes. (Not a key of RocketMQ.)";
    }

    "Deduplication" => {
        [Equal] dedup_window_ms: i64 = "dedupWindowMs", "600000", "ms", Between(1_000, 2_592_000_000),
            "The deduplication window: for how long after storing a message the broker detects duplicates with the \
             same unique key, in topics with the attribute dedup=true. (Not a key of RocketMQ.)";
        [Equal] dedup_keys_max: usize = "dedupKeysMax", "1000000", "keys", Between(1_000, 10_000_000),
            "Maximum number of unique keys that a member keeps for deduplication, about 80 bytes each. If more \
             messages arrive within dedupWindowMs, duplicates of the oldest are no longer detected. (Not a key of \
             RocketMQ.)";
    }

    "State" => {
        [Group] state_bytes_max: u64 = "stateBytesMax", "4294967296", "bytes", Between(0, 32 << 30),
            "Size limit of the group's state: all that it keeps besides messages. Above it, new topics, consumer \
             groups, light queues and objects of MQTT and AMQP are refused. What exists keeps working, and can be \
             deleted. (Not a key of RocketMQ.)";
    }

    "Exactly once" => {
        [Group] exactly_once_bytes_max: u64 = "exactlyOnceBytesMax", "268435456", "bytes", Between(0, i64::MAX),
            "Memory limit for tracking which input messages already have their outputs stored: at most 1.2 bits per \
             input retained in the log. Above it, outputs that need more memory are rejected.";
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
            "Whether timer messages (with TIMER_DELIVER_MS, TIMER_DELAY_MS or TIMER_DELAY_SEC) are accepted.";
        [Equal] timer_max_delay_sec: i64 = "timerMaxDelaySec", "259200", "s", Between(1, 315_360_000),
            "Maximum delay of a timer message. It may exceed fileReservedTime.";
        [Equal] recall_message_enable: bool = "recallMessageEnable", "false", "", Any,
            "Whether producers may recall a timer message before it is due.";
        [Equal] allow_recall_when_broker_not_writeable: bool = "allowRecallWhenBrokerNotWriteable", "true", "", Any,
            "Whether recalls are allowed while brokerPermission forbids sends.";
    }

    "Light queues" => {
        [Equal] enable_lmq: bool = "enableLmq", "false", "", Any,
            "Whether a message with the property INNER_MULTI_DISPATCH also enters the light queues (%LMQ%...) that \
            the property names. It needs enableMultiDispatch=true too. RocketMQ's MQTT proxy uses light queues.";
        [Equal] enable_multi_dispatch: bool = "enableMultiDispatch", "false", "", Any,
            "See enableLmq: both are needed.";
        [Equal] max_lmq_consume_queue_num: usize = "maxLmqConsumeQueueNum", "100000", "queues", Between(1, 10_000_000),
            "Maximum number of non-empty light queues. A message that would create another one is rejected. \
             (RocketMQ's default is 20000.)";
    }

    "Transactions" => {
        [Equal] reject_transaction_message: bool = "rejectTransactionMessage", "false", "", Any,
            "Whether half messages of transactions are refused.";
        [Equal] transaction_time_out_ms: i64 = "transactionTimeOut", "6000", "ms", Between(100, 2_592_000_000),
            "The age of a half message at which the broker first asks its producers for the \
             outcome. The message's property CHECK_IMMUNITY_TIME_IN_SECONDS replaces this value.";
        [Equal] transaction_check_interval_ms: i64 = "transactionCheckInterval", "30000", "ms",
            Between(100, 86_400_000),
            "Interval between two checks of an unresolved transaction with its producers.";
        [Equal] transaction_check_max: u32 = "transactionCheckMax", "15", "checks", Between(1, 1_000_000),
            "Maximum number of checks of a transaction. Then its half message moves to TRANS_CHECK_MAX_TIME_TOPIC, \
             from which raftmq admin resumeCheckHalfMessage restores it.";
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
        [Member] metrics_series_max: usize = "metricsSeriesMax", "0", "series", Between(0, 1_000_000),
            "The most topics and groups that one metric names. Those with the largest values keep their series, and \
             the others share one with the name %OTHER%. 0: no limit. (Not a key of RocketMQ.)";
    }

    "Console" => {
        [Member] console_port: u16 = "consolePort", "0", "", Between(0, 65_535),
            "The port of the web console for viewing and managing the whole cluster, such as 8443. 0: none. With \
             tls.server.certPath it accepts only HTTPS. (Not a key of RocketMQ.)";
        [Member] console_bind_address: IpAddr = "consoleBindAddress", "127.0.0.1", "", Any,
            "The local address of the web console. Without authentication, anyone in trustedNetworks may change \
             everything there. (Not a key of RocketMQ.)";
    }

    "Pulling" => {
        [Equal] max_transfer_bytes: usize = "maxTransferBytesOnMessageInMemory", "1048576", "bytes",
            Between(1_024, 128 * MIB),
            "The most bytes that one pull returns, unless its first message alone is larger. At the default, a pull of \
             up to 32 messages that names no limit gets 256 KiB, as in RocketMQ.";
        [Equal] max_transfer_count: usize = "maxTransferCountOnMessageInMemory", "512", "messages",
            Between(1, 100_000),
            "The most messages one pull returns.";
        [Equal] catch_up_bytes_per_second: u64 = "catchUpBytesPerSecond", "0", "bytes", Between(0, 1 << 40),
            "Rate limit on disk reads while messages are being sent. All consumers whose messages are no longer in \
             memory share this many bytes per second, or four times the send rate if that is higher. 0: 40 MiB per \
             core. (Not a key of RocketMQ, whose coldDataFlowControlEnable is off.)";
        [Equal] enable_property_filter: bool = "enablePropertyFilter", "true", "", Any,
            "Whether consumers may select messages with an SQL92 expression over their properties. \
             (RocketMQ's default is false.)";
        [Group] long_polling_enable: bool = "longPollingEnable", "true", "", Any,
            "Whether a pull that finds nothing waits at the broker as long as its client asks.";
        [Equal] short_polling_time_ms: u64 = "shortPollingTimeMills", "1000", "ms", Between(1, 60_000),
            "How long a pull that finds no message waits when longPollingEnable is false.";
        [Equal] long_polling_requests_max: usize = "pullThreadPoolQueueCapacity", "100000", "pulls",
            Between(1, 10_000_000),
            "Maximum number of long-polling pulls at the broker. Further pulls get an empty response immediately.";
        [Equal] pop_polling_size: usize = "popPollingSize", "1024", "pops", Between(1, 1_000_000),
            "Maximum number of long-polling pops per consumer group and queue. Further pops are rejected.";
        [Equal] max_pop_polling_size: usize = "maxPopPollingSize", "100000", "pops", Between(1, 10_000_000),
            "Maximum number of long-polling pops at the broker. Further pops are rejected.";
        [Equal] pop_in_flight_max: usize = "popInflightMessageThreshold", "10000", "messages",
            Between(1, 1_000_000),
            "A consumer group with this many unacked popped messages in a queue gets no further messages from that \
             queue. (RocketMQ does so only if enablePopMessageThreshold is true.)";
        [Equal] access_message_in_memory_max_ratio: i64 = "accessMessageInMemoryMaxRatio", "40", "%", Any,
            "A new consumer group reads a queue from its start, whatever its client's setting, if the log has grown by \
             at most this share of the machine's memory since the queue's first message.";
        [Equal] consumer_offset_propose_interval_ms: u64 = "consumerOffsetProposeIntervalMs", "200", "ms",
            Between(1, 60_000),
            "Consumer offsets reported within this time are replicated together. (Not a key of \
            RocketMQ.)";
        [Equal] queue_lock_return_ms: u64 = "queueLockReturnMs", "5000", "ms", Between(0, 60_000),
            "How long an orderly consumer keeps its queue locks after its connection closes. A consumer that only lost \
             its connection, and reconnects later than this, may consume concurrently with its successor for some \
             seconds. 33000 rules that out, but then the queues of a crashed consumer are blocked for that long. (Not \
             a key of RocketMQ.)";
        [Equal] stuck_queue_after_ms: u64 = "stuckQueueAfterMs", "60000", "ms", Between(100, 86_400_000),
            "raftmq admin doctor reports a queue that is consumed in order, has a backlog, and has made no progress \
             for this long.";
    }

    "Log of the process" => {
        [Member] log_dir: PathBuf = "logDir", "", "", Any,
            "Where this process writes its log: files broker-PORT.YYYY-MM-DD.log, one a day in UTC, \
            and broker-PORT.log, a link to the newest. Default: standard error. The environment's RUST_LOG \
            says what is logged, such as info or raftmq=debug. Of several brokers in one process the first one that has this key decides. (Not a key of RocketMQ.)";
        [Member] log_files_max: usize = "logFilesMax", "10", "", Between(1, 10_000),
            "Number of daily log files kept in logDir. (Not a key of RocketMQ.)";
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
