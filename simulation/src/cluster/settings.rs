//! The configurations of the simulated name server and members.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftmq_config::{BrokerConfig, ConfigError, Configuration};
use raftmq_net::trusted_networks::TrustedNetworks;

use super::{CLIENT_PORT, CLUSTER, GROUPS, NAME_SERVER, member_ip, peer, port};
use crate::clients::INNER_USER;
use crate::features::Feature;
use crate::parameters::Parameters;

/// How long a disconnected client keeps its queue locks. Covers the client-side lease.
const LOCK_RETURN_MS: u64 = 33_000;
/// `routeSettleMillis`.
pub const ROUTE_SETTLE_MS: u64 = 1_200;
/// `trustedNetworks`: all machines but the stranger's.
const TRUSTED_NETWORKS: &str = "10.0.0.0/16";
/// The deduplication window, longer than any injected wall clock jump.
const DEDUP_WINDOW_MS: i64 = 2_592_000_000;

/// Sets a memory budget below the configurable minimum, so that a run can exhaust it.
fn with_memory(mut config: BrokerConfig, parameters: &Parameters) -> BrokerConfig {
    config.memory_budget_bytes = parameters.memory_budget_bytes;
    config.send_queue_bytes_max = parameters.memory_budget_bytes / 4;
    config
}

/// The configuration of the name server.
pub(super) fn name_server_settings(parameters: &Parameters) -> String {
    format!(
        "kvConfigPath=/namesrv/kvConfig.json\nlistenPort=9876\nrouteGraceMillis=3000\nrouteSettleMillis={ROUTE_SETTLE_MS}\n\
         brokerExpiredTimeoutMillis={}\nscanNotActiveBrokerInterval={}\norderMessageEnable={}\n{}",
        parameters.broker_expiry_ms,
        parameters.register_period_ms / 2,
        parameters.has(Feature::ClusterOperator),
        name_server_access(parameters),
    )
}

/// The networks that a proxy serves without an account.
pub fn trusted_networks() -> Arc<TrustedNetworks> {
    TrustedNetworks::new(TRUSTED_NETWORKS.parse().expect("a network"))
}

/// The access settings of every name server. It signs as the first machine does.
pub fn name_server_access(parameters: &Parameters) -> String {
    let has_accounts =
        parameters.has(Feature::Accounts) || parameters.more_settings.contains(INNER_USER);
    let secret = has_accounts.then(|| super::feature_settings::servers_secret(parameters, 0));
    format!("trustedNetworks={TRUSTED_NETWORKS}\n{}\n", secret.unwrap_or_default())
}

/// The membership settings in a machine's configuration files.
#[derive(Debug)]
pub struct PeerConfig {
    /// The machines in `dLegerPeers`.
    pub peers: BTreeSet<usize>,
    /// `raftJoinsGroup`.
    pub joins: bool,
}

impl PeerConfig {
    /// Returns a machine's initial settings: those of a bootstrap member, or of a machine that waits to be added.
    pub fn first(parameters: &Parameters, number: usize) -> PeerConfig {
        let peers = (0..parameters.initial_members()).chain([number]).collect();
        PeerConfig { peers, joins: number >= parameters.initial_members() }
    }
}

/// The configurations of a machine's members, by group.
pub(super) fn configs(
    parameters: &Parameters,
    number: usize,
    listing: &PeerConfig,
) -> Vec<BrokerConfig> {
    let texts =
        (0..parameters.groups).map(|group| broker_settings(parameters, group, number, listing));
    let configs = texts.map(|text| BrokerConfig::from_text(&text).expect("the settings are right"));
    configs.map(|config| with_memory(config, parameters)).collect()
}

/// Returns the initial configurations of the first group's members.
///
/// # Errors
/// When user-supplied settings conflict with the other settings.
pub fn first_configs(parameters: &Parameters) -> Result<Vec<BrokerConfig>, ConfigError> {
    let text =
        |number| broker_settings(parameters, 0, number, &PeerConfig::first(parameters, number));
    (0..parameters.members).map(|number| BrokerConfig::from_text(&text(number))).collect()
}

pub fn broker_settings(
    parameters: &Parameters,
    group: usize,
    number: usize,
    listing: &PeerConfig,
) -> String {
    let (name, client_port) = (GROUPS[group], port(CLIENT_PORT, group));
    let PeerConfig { peers, joins } = listing;
    let peers: Vec<String> = peers.iter().map(|number| peer(group, *number)).collect();
    // With several groups each machine prefers to lead another group, which spreads the load.
    let preferred = match parameters.groups == 1 || parameters.has(Feature::Balance) {
        true => String::new(),
        false => format!("preferredLeaderId=n{}\n", group % parameters.members),
    };
    let hours: Vec<String> = (0..24).map(|hour| format!("{hour:02}")).collect();
    let retention = match parameters.retention {
        true => format!("fileReservedTime=1\ndeleteWhen={}\n", hours.join(";")),
        false => String::new(),
    };
    let light_queues =
        if parameters.light_queues { "enableLmq=true\nenableMultiDispatch=true\n" } else { "" };
    let levels: Vec<String> =
        parameters.delay_levels_s.iter().map(|seconds| format!("{seconds}s")).collect();
    let flush =
        if parameters.flush_async { "flushDiskType=ASYNC_FLUSH\nraftDoubtWaitMs=0\n" } else { "" };
    format!(
        "{retention}{flush}{preferred}{light_queues}cleanResourceInterval=500\ntrustedNetworks={TRUSTED_NETWORKS}\n\
         brokerClusterName={CLUSTER}\nbrokerName={name}\ndLegerGroup={name}\n\
         dLegerSelfId=n{number}\ndLegerPeers={}\nbrokerIP1={}\nlistenPort={client_port}\n\
         namesrvAddr={NAME_SERVER}\nregisterNameServerPeriod={}\n\
         storePathRootDir=/n{number}/{name}\nmappedFileSizeCommitLog={}\nextentBytes={}\n\
         transactionTimeOut=1000\ntransactionCheckInterval=1000\ntransactionCheckMax=1000000\n\
         dedupWindowMs={DEDUP_WINDOW_MS}\n\
         restoreQuietMs=2000\nrecallMessageEnable=true\nraftJoinsGroup={joins}\n\
         raftElectionTimeoutMs={}\nraftHeartbeatIntervalMs={}\nraftEntryBytesMax={}\n\
         defaultTopicQueueNums={}\nlogScrubIntervalMs=3000\nmessageDelayLevel={}\n\
         queueLockReturnMs={LOCK_RETURN_MS}\n{}{}{}",
        peers.join(";"),
        member_ip(number),
        parameters.register_period_ms,
        parameters.segment_bytes,
        parameters.extent_bytes,
        parameters.election_timeout_ms,
        parameters.heartbeat_interval_ms,
        parameters.entry_bytes_max,
        parameters.queues,
        levels.join(" "),
        super::feature_settings::lines(parameters, group, number),
        parameters.more_settings,
        parameters.member_settings.get(number).map_or("", String::as_str),
    )
}
