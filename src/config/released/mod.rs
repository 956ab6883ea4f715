//! The broker configuration as frozen in the public API. Callers list every field, so adding one would be a breaking
//! change.
//!
//! These definitions never change, and the broker itself does not use them.

mod configuration;
mod remark;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;

use raftmq_protocol::credentials::{Credentials, Secret};

pub use self::configuration::Configuration;
pub use self::remark::{Finding, Remark};
use self::remark::{findings, remarks};
use crate::{
    ClientAuth, ConfigError, DelayLevels, Environment, FlushDiskType, Hours, KeySpec, MemberIds,
    MemberTls, MemoryShares, MetricsExporterType, PeerAddress, Problem, Properties, Setting,
    TlsMode, TlsProtocols, TlsRules, TlsSettings,
};

macro_rules! released_fields {
    ($($field:ident: $kind:ty,)*) => {
        /// The frozen public version of [`crate::BrokerConfig`], which documents the fields and methods.
        #[derive(Debug, Clone, PartialEq, Eq)]
        pub struct BrokerConfig {
            $(pub $field: $kind,)*
        }

        impl BrokerConfig {
            pub const KEYS: &'static [KeySpec] = &[$(row_of(stringify!($field)),)*];

            pub fn effective(&self) -> Vec<(&'static KeySpec, String)> {
                Self::KEYS.iter().zip([$(Setting::render(&self.$field),)*]).collect()
            }

            fn of(current: crate::BrokerConfig) -> BrokerConfig {
                BrokerConfig { $($field: current.$field,)* }
            }
        }

        impl crate::BrokerConfig {
            /// Returns this configuration overridden by the values of the frozen public struct.
            pub fn with_released(self, released: BrokerConfig) -> Self {
                Self { $($field: released.$field,)* ..self }
            }
        }
    };
}

released_fields! {
    broker_cluster_name: String, broker_name: String, broker_ip1: String, listen_port: u16,
    vip_channel_enable: bool, bind_address: IpAddr, namesrv_addr: Vec<String>, register_name_server_period_ms: u64,
    register_broker_timeout_ms: u64, broker_permission: i32, server_channel_max_idle_time_seconds: u64,
    server_connections_max: usize, client_connections_max: usize, grpc_server_port: Option<u16>,
    tls_cert_path: PathBuf, tls_key_path: PathBuf, tls_key_password: Secret, authentication_enabled: bool,
    authorization_enabled: bool, init_authentication_user: Option<Credentials>,
    inner_client_authentication_credentials: Option<Credentials>, authentication_whitelist: BTreeSet<i32>,
    authorization_whitelist: BTreeSet<i32>, client_requests_per_second: u64, client_bytes_per_second: u64,
    enable_dleger_commit_log: bool, dleger_group: String, dleger_peers: Vec<PeerAddress>, dleger_self_id: String,
    raft_joins_group: bool, preferred_leader_id: MemberIds, raft_election_timeout_ms: u64,
    raft_heartbeat_interval_ms: u64, raft_slow_sync_ms: u64, raft_doubt_wait_ms: u64,
    feature_level_raise_after_ms: u64, watchdog_timeout_ms: u64, raft_entry_bytes_max: usize,
    tls_peer_mode: TlsMode, tls_peer_cert_path: PathBuf, tls_peer_key_path: PathBuf, tls_peer_key_password: Secret,
    tls_peer_trust_cert_path: PathBuf, tls_peer_auth_server_name: bool, store_path_root_dir: PathBuf,
    store_path_dledger_commit_log: PathBuf, mapped_file_size_commit_log: u64, extent_bytes: u64,
    flush_disk_type: FlushDiskType, log_scrub_bytes_per_second: u64, log_scrub_interval_ms: u64,
    memory_budget_bytes: usize, delete_when: Hours, file_reserved_time_hours: u64, disk_max_used_space_ratio: u8,
    disk_space_clean_forcibly_ratio: u8, disk_space_warning_level_ratio: u8, clean_resource_interval_ms: u64,
    auto_create_topic_enable: bool, default_topic_queue_nums: i32, auto_create_subscription_group: bool,
    trace_topic_enable: bool, msg_trace_topic_name: String, max_message_size: usize, send_queue_capacity: usize,
    send_queue_bytes_max: usize, dedup_window_ms: i64, dedup_keys_max: usize, message_delay_level: DelayLevels,
    timer_wheel_enable: bool, timer_max_delay_sec: i64, recall_message_enable: bool,
    allow_recall_when_broker_not_writeable: bool, enable_lmq: bool, enable_multi_dispatch: bool,
    max_lmq_consume_queue_num: usize, reject_transaction_message: bool, transaction_time_out_ms: i64,
    transaction_check_interval_ms: i64, transaction_check_max: u32, metrics_exporter_type: MetricsExporterType,
    metrics_prom_exporter_port: u16, metrics_prom_exporter_host: String, console_port: u16,
    console_bind_address: IpAddr, max_transfer_bytes: usize, max_transfer_count: usize,
    catch_up_bytes_per_second: u64, enable_property_filter: bool, long_polling_enable: bool,
    short_polling_time_ms: u64, long_polling_requests_max: usize, pop_polling_size: usize,
    max_pop_polling_size: usize, pop_in_flight_max: usize, consumer_offset_propose_interval_ms: u64,
    queue_lock_return_ms: u64, log_dir: PathBuf, log_files_max: usize, tls_server_mode: TlsMode,
    tls_server_cert_path: PathBuf, tls_server_key_path: PathBuf, tls_server_key_password: Secret,
    tls_server_need_client_auth: ClientAuth, tls_server_trust_cert_path: PathBuf, tls_protocols: TlsProtocols,
    tls_ciphers: String, tls_enable: Option<bool>, tls_client_trust_cert_path: PathBuf,
    tls_client_auth_server: Option<bool>, tls_client_auth_server_name: bool, tls_client_cert_path: PathBuf,
    tls_client_key_path: PathBuf, tls_client_key_password: Secret,
}

const fn row_of(field: &str) -> KeySpec {
    let mut row = 0;
    while !crate::BrokerConfig::KEYS[row].field.eq_ignore_ascii_case(field) {
        row += 1;
    }
    crate::BrokerConfig::KEYS[row]
}

macro_rules! delegated {
    ($($method:ident -> $result:ty;)*) => {
        $(pub fn $method(&self) -> $result {
            crate::BrokerConfig::from(self.clone()).$method()
        })*
    };
}

impl BrokerConfig {
    delegated! {
        answers_bytes_max -> usize;
        follower_broker_id -> i64;
        member_tls -> Option<MemberTls>;
        member_tls_rules -> Option<TlsRules<MemberTls>>;
        memory_shares -> MemoryShares;
        preferred_raft_ids -> Vec<u64>;
        raft_id -> u64;
        tls -> TlsSettings;
        tls_rules -> TlsRules;
        voters -> Vec<u64>;
    }

    pub fn from_properties(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(BrokerConfig, Vec<Finding>), Problem> {
        let (config, remarks) = Self::with_remarks(properties, environment)?;
        Ok((config, findings(remarks)))
    }

    pub fn member_id(&self) -> &str {
        &self.dleger_self_id
    }

    pub fn own_peer(&self) -> &PeerAddress {
        let own = self.dleger_peers.iter().find(|peer| peer.name == self.dleger_self_id);
        own.expect("a configuration whose dLegerSelfId is not in dLegerPeers is refused")
    }
}

impl Configuration for BrokerConfig {
    fn keys() -> &'static [KeySpec] {
        Self::KEYS
    }

    fn from_properties(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(Self, Vec<Finding>), Problem> {
        BrokerConfig::from_properties(properties, environment)
    }

    fn with_remarks(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(Self, Vec<Remark>), Problem> {
        let (config, warnings) =
            crate::BrokerConfig::read_among(Self::KEYS, properties, environment)?;
        Ok((Self::of(config), remarks(warnings)))
    }
}

impl From<BrokerConfig> for crate::BrokerConfig {
    fn from(released: BrokerConfig) -> Self {
        Self::read(&Properties::default()).expect("defaults are valid").with_released(released)
    }
}

/// See [`crate::check_together`].
pub fn check_together(brokers: &[(String, BrokerConfig)]) -> Result<(), ConfigError> {
    let current = brokers.iter().cloned().map(|(origin, config)| (origin, config.into()));
    crate::check_together(&Vec::from_iter(current))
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
