//! The name server's configuration, with one row for each key that the code reads.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

use raftmq_net::networks::Networks;
use raftmq_protocol::credentials::{Credentials, ServerCredentials};

use super::table::Allowed::{Any, Between};
use super::tls::settings_with_tls;
use super::{Configuration, Environment, KeySpec, Problem, Properties, Warning, access};

settings_with_tls! {
    /// A name server's settings.
    NamesrvConfig;

    "Network" => {
        listen_port: u16 = "listenPort", "9876", "", Between(0, 65_535),
            "The port for brokers, clients and tools. 0 takes any free port.";
        bind_address: IpAddr = "bindAddress", "0.0.0.0", "", Any,
            "The local address to listen on.";
        server_channel_max_idle_time_seconds: u64 = "serverChannelMaxIdleTimeSeconds", "120", "s",
            Between(1, 86_400),
            "A connection without any traffic for this long is closed.";
        server_connections_max: usize = "serverConnectionsMax", "20000", "", Between(16, 1_000_000),
            "Maximum number of connections. Connections above this limit, or above what the open file limit allows, \
             are rejected. (Not a key of RocketMQ.)";
        client_connections_max: usize = "clientConnectionsMax", "0", "", Between(0, 1_000_000),
            "Maximum number of connections from one address. Further connections are closed. 0: no limit. (Not a key \
             of RocketMQ.)";
    }

    "Brokers" => {
        broker_expired_timeout_ms: u64 = "brokerExpiredTimeoutMillis", "120000", "ms",
            Between(1_000, 3_600_000),
            "A broker that sends nothing for this long is removed, unless its registration sets another timeout. A \
             broker whose connection closes is removed immediately. (Not a key of RocketMQ, where it is fixed.)";
        scan_not_active_broker_interval_ms: u64 = "scanNotActiveBrokerInterval", "5000", "ms",
            Between(10, 600_000),
            "Interval between scans for expired brokers.";
        delete_topic_with_broker_registration: bool = "deleteTopicWithBrokerRegistration", "false",
            "", Any,
            "Whether a leader's registration also removes its topics that it no longer lists.";
    }

    "Routes after a start" => {
        route_grace_ms: u64 = "routeGraceMillis", "30000", "ms", Between(0, 600_000),
            "For at most this long after startup, a request for an unknown topic gets `name server not ready` instead \
             of `no such topic`, so that clients keep their cached route. The default is one registration period. (Not \
             a key of RocketMQ.)";
        route_settle_ms: u64 = "routeSettleMillis", "2000", "ms", Between(0, 600_000),
            "The period of routeGraceMillis ends early when a broker has registered and no other follows within this \
             time. For this long after the name server starts, new members also wait before they bootstrap a group, \
             because an existing group of that name may be about to register. (Not a key of RocketMQ.)";
        need_wait_for_service: bool = "needWaitForService", "false", "", Any,
            "Whether all route requests are rejected for the first waitSecondsForService after startup.";
        wait_seconds_for_service: u64 = "waitSecondsForService", "45", "s", Between(0, 3_600),
            "See needWaitForService.";
    }

    "Topics" => {
        order_message_enable: bool = "orderMessageEnable", "false", "", Any,
            "Whether a route includes the queues configured for its topic in ORDER_TOPIC_CONFIG.";
        return_order_topic_config_to_broker: bool = "returnOrderTopicConfigToBroker", "true", "",
            Any,
            "Whether the response to a broker's registration includes ORDER_TOPIC_CONFIG.";
        enable_all_topic_list: bool = "enableAllTopicList", "true", "", Any,
            "Whether requests for the list of all topics are allowed.";
        enable_topic_list: bool = "enableTopicList", "true", "", Any,
            "Whether requests for the other topic lists are allowed.";
        kv_config_path: PathBuf = "kvConfigPath", "", "", Any,
            "The file that keeps the key-value settings made by tools. The groups that have registered are kept \
             beside it. Default: namesrv/kvConfig.json under the home directory.";
    }

    "Access" => {
        trusted_networks: Networks = "trustedNetworks", "", "", Any,
            "The IP addresses and networks from which requests are served that no account has authenticated, separated \
             by commas. List those of all applications, tools, servers and monitoring. This machine is always served, \
             so 127.0.0.1 admits no other, and 0.0.0.0/0,::/0 admits all. Default: the environment's \
             RAFTMQ_TRUSTED_NETWORKS. (Not a key of RocketMQ.)";
        authentication_enabled: bool = "authenticationEnabled", "false", "", Any,
            "Whether clients, tools and brokers have to sign their requests: see docs/deploy/security.md. \
             Users and their permissions come from the brokers.";
        init_authentication_user: Option<Credentials> = "initAuthenticationUser", "", "", Any,
            "The initial super user, the same as in the brokers' files.";
        inner_client_authentication_credentials: Option<ServerCredentials> =
            "innerClientAuthenticationCredentials", "", "", Any,
            "The credentials with which brokers and name servers sign requests to each other, \
             {\"accessKey\":\"NAME\",\"secretKey\":\"SECRET\"}, the same in all their files. Default: \
             initAuthenticationUser. While the secret is replaced, the further field \"acceptedSecretKey\" has a second \
             secret with which other servers may sign.";
        authentication_whitelist: BTreeSet<i32> = "authenticationWhitelist", "", "", Any,
            "Codes of requests that need no signature, separated by commas.";
    }

    "Log of the process" => {
        log_dir: PathBuf = "logDir", "", "", Any,
            "Where this process writes its log: files namesrv-PORT.YYYY-MM-DD.log, one a day in UTC, \
            and namesrv-PORT.log, a link to the newest. Default: standard error. The environment's RUST_LOG \
            says what is logged, such as info or raftmq=debug. (Not a key of RocketMQ.)";
        log_files_max: usize = "logFilesMax", "10", "", Between(1, 10_000),
            "Number of daily log files kept in logDir. (Not a key of RocketMQ.)";
    }
}

/// Keys that `updateNamesrvConfig` must not change.
pub const LOCKED_KEYS: &[&str] =
    &["configBlackList", "configStorePath", "kvConfigPath", "trustedNetworks"];

/// Keys that take effect after a restart only.
pub const RESTART_KEYS: &[&str] = &[
    "listenPort",
    "bindAddress",
    "serverChannelMaxIdleTimeSeconds",
    "serverConnectionsMax",
    "clientConnectionsMax",
    "scanNotActiveBrokerInterval",
    "brokerExpiredTimeoutMillis",
    "authenticationEnabled",
    "initAuthenticationUser",
    "innerClientAuthenticationCredentials",
    "authenticationWhitelist",
    "logDir",
    "logFilesMax",
    "tls.server.mode",
    "tls.server.certPath",
    "tls.server.keyPath",
    "tls.server.keyPassword",
    "tls.server.need.client.auth",
    "tls.server.trustCertPath",
    "tls.protocols",
    "tls.ciphers",
    "tls.enable",
    "tls.client.trustCertPath",
    "tls.client.authServer",
    "tls.client.authServerName",
    "tls.client.certPath",
    "tls.client.keyPath",
    "tls.client.keyPassword",
];

impl NamesrvConfig {
    /// Keeps other users of the machine out of what earlier releases have stored at and beside `kvConfigPath`.
    pub fn make_files_private(&self, disk: &impl raft_log::Disk) {
        let path = &self.kv_config_path;
        let (Some(dir), Some(file), Some(stem)) =
            (path.parent(), path.file_name(), path.file_stem())
        else {
            return;
        };
        let groups = format!("{}.groups-", stem.display());
        disk.make_private(&Path::new(".").join(dir), &|name| {
            name == file || name.starts_with(&groups)
        });
    }
}

impl Configuration for NamesrvConfig {
    fn keys() -> &'static [KeySpec] {
        Self::KEYS
    }

    fn with_warnings(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(NamesrvConfig, Vec<Warning>), Problem> {
        let warnings = Warning::of_keys(properties, Self::KEYS, super::ignored::NAMESRV_KEYS);
        let mut config = Self::read(properties)?;
        access::complete(
            config.authentication_enabled,
            &config.init_authentication_user,
            &mut config.inner_client_authentication_credentials,
        )?;
        if config.kv_config_path.as_os_str().is_empty() {
            config.kv_config_path = environment.home.join("namesrv").join("kvConfig.json");
        }
        config.check_tls()?;
        Ok((config, warnings))
    }
}
