//! Cross-key rules of the broker configuration: derived defaults and conflict checks.
//!
//! Invariant: in an accepted configuration, this member is among the peers, members are distinct, a segment holds
//! the largest message, and the heartbeat interval is well below the election timeout.

use std::collections::BTreeMap;
use std::path::PathBuf;

use raftmq_protocol::names;

use super::budget::{ENTRY_BYTES_MAX, OTHERS_PERCENT_MIN, WAITING_PERCENT};
use super::setting::{MetricsExporterType, Setting};
use super::tls::{check_authority, check_pair};
use super::{BrokerConfig, Environment, Problem, Properties, Warning, access};

/// Space that a segment needs in addition to the largest body, for properties, topic, entry headers and commands.
const ENTRY_OVERHEAD_BYTES: u64 = 48 * 1024;

/// Disk usage thresholds for normal deletion, forced deletion and rejecting sends. They must ascend in this order.
const DISK_RATIO_KEYS: [&str; 3] =
    ["diskMaxUsedSpaceRatio", "diskSpaceCleanForciblyRatio", "diskSpaceWarningLevelRatio"];
/// Gap between the forced-deletion and send-rejection disk thresholds when only the former is configured, so that
/// forced deletion can free space first. The largest forced ratio plus this margin is still a valid rejection ratio.
const REFUSAL_MARGIN_PERCENT: u8 = 4;

/// Minimum watchdog timeout. A shorter stall may just be a process waiting for the CPU.
const WATCHDOG_TIMEOUT_MS_MIN: u64 = 100;
const HOUR_MS: i64 = 3_600_000;

/// With the member's name, this is the default directory of its log in `storePathRootDir`.
pub(super) const LOG_DIRECTORY_PREFIX: &str = "dledger-";

/// Returns `storePathRootDir`, or its default.
pub(super) fn store_root(config: &BrokerConfig, environment: &Environment) -> PathBuf {
    match config.store_path_root_dir.as_os_str().is_empty() {
        true => environment.home.join("store"),
        false => config.store_path_root_dir.clone(),
    }
}

pub(super) fn given(properties: &Properties, key: &str) -> bool {
    properties.get(key).is_some_and(|value| !value.is_empty())
}

/// Sets the defaults that follow from other keys or from the machine.
pub fn complete(config: &mut BrokerConfig, properties: &Properties, environment: &Environment) {
    let given = |key: &str| given(properties, key);
    if config.broker_name.is_empty() {
        config.broker_name = match config.dleger_group.as_str() {
            "" => environment.host_name.clone(),
            group => group.to_owned(),
        };
    }
    if !given("brokerIP1") {
        config.broker_ip1 = environment.ip.clone();
    }
    if !given("namesrvAddr")
        && let Ok(addresses) = Vec::<String>::parse(&environment.namesrv_addr)
    {
        config.namesrv_addr = addresses;
    }
    config.store_path_root_dir = store_root(config, environment);
    if !given("storePathDLedgerCommitLog") {
        let directory = format!("{LOG_DIRECTORY_PREFIX}{}", config.dleger_self_id);
        config.store_path_dledger_commit_log = config.store_path_root_dir.join(directory);
    }
    let segment_bytes = config.mapped_file_size_commit_log;
    if !given("raftEntryBytesMax") {
        let quarter = usize::try_from(segment_bytes / 4).unwrap_or(usize::MAX);
        config.raft_entry_bytes_max = config.raft_entry_bytes_max.min(quarter);
    }
    if !given("maxMessageSize") {
        let room = segment_bytes.saturating_sub(ENTRY_OVERHEAD_BYTES);
        let room = usize::try_from(room).unwrap_or(usize::MAX);
        config.max_message_size = config.max_message_size.min(room);
    }
    if !given("memoryBudgetBytes") {
        let largest = match config.message_entry_bytes() {
            bytes if bytes <= ENTRY_BYTES_MAX => config.largest_entry_bytes(),
            // Leave space for other sends, because the leader proposes only while a maximum-size entry would still fit.
            bytes => 2 * bytes,
        };
        let largest_parts = largest * (100 / WAITING_PERCENT);
        let waiting = if given("sendQueueBytesMax") {
            config.send_queue_bytes_max
        } else {
            config.max_message_size
        };
        let least = waiting.div_ceil(100 - OTHERS_PERCENT_MIN) * 100;
        config.memory_budget_bytes = config.memory_budget_bytes.max(largest_parts).max(least);
    }
    if !given("sendQueueBytesMax") {
        let share = config.memory_budget_bytes / 100 * WAITING_PERCENT;
        config.send_queue_bytes_max = share.max(config.max_message_size);
    }
    if !given("extentBytes") {
        let pieces = segment_bytes.div_ceil(config.extent_bytes).max(1);
        let divides = |pieces: &u64| segment_bytes.is_multiple_of(*pieces);
        let pieces = (pieces..=pieces * 16).find(divides).unwrap_or(1);
        config.extent_bytes = segment_bytes / pieces;
    }
    complete_disk_ratios(config, given);
}

/// Picks the main log directory from a RocketMQ-style list: the first, which holds all files except the segments stored
/// in the others. Earlier releases treated the whole list as one path; a log that exists at that path stays in use.
pub fn one_log_directory(config: &mut BrokerConfig, warnings: &mut Vec<Warning>) {
    let directory = &mut config.store_path_dledger_commit_log;
    if directory.starts_with(&config.store_path_root_dir)
        && config.store_path_root_dir.to_string_lossy().contains(',')
    {
        return;
    }
    let Some((first, _)) = directory.to_str().and_then(|text| text.split_once(',')) else { return };
    if !directory.exists() {
        *directory = first.trim().into();
    }
    warnings.push(Warning::OneDirectory { used: directory.display().to_string() });
}

/// Adjusts the unset disk thresholds to fit the configured ones, first raising and then lowering. If the
/// forced-deletion threshold reaches the send-rejection threshold, the latter is raised to keep the margin.
fn complete_disk_ratios(config: &mut BrokerConfig, given: impl Fn(&str) -> bool) {
    let [used_given, forced_given, warning_given] = DISK_RATIO_KEYS.map(given);
    let used = &mut config.disk_max_used_space_ratio;
    let forced = &mut config.disk_space_clean_forcibly_ratio;
    let warning = &mut config.disk_space_warning_level_ratio;
    if used_given && !forced_given {
        *forced = (*forced).max(*used);
    }
    if (used_given || forced_given) && !warning_given && *forced >= *warning {
        *warning = *forced + REFUSAL_MARGIN_PERCENT;
    }
    if !forced_given {
        *forced = (*forced).min(*warning);
    }
    if !used_given {
        *used = (*used).min(*forced);
    }
}

/// Checks the rules between keys.
pub fn check(
    config: &BrokerConfig,
    properties: &Properties,
    warnings: &mut Vec<Warning>,
) -> Result<(), Problem> {
    check_mode(config, properties)?;
    check_members(config)?;
    check_grpc(config)?;
    check_tls(config)?;
    check_trace_topic(config)?;
    check_sizes(config)?;
    check_budget(config)?;
    check_times(config, properties)?;
    let delay_hours = config.message_delay_level.longest_ms() / HOUR_MS;
    if given(properties, "messageDelayLevel")
        && u64::try_from(delay_hours).is_ok_and(|hours| hours >= config.file_reserved_time_hours)
    {
        let reserved_hours = config.file_reserved_time_hours;
        warnings.push(Warning::DelayOutlivesMessage { delay_hours, reserved_hours });
    }
    if !config.holds_largest_message() {
        warnings.push(Warning::MessageExceedsFrame { max_message_size: config.max_message_size });
    }
    let exporter = config.metrics_exporter_type;
    if matches!(exporter, MetricsExporterType::OtlpGrpc | MetricsExporterType::Log) {
        warnings.push(Warning::NotExported { exporter: exporter.render() });
    }
    if config.broker_name != config.dleger_group && given(properties, "dLegerGroup") {
        let broker_name = config.broker_name.clone();
        let group = config.dleger_group.clone();
        warnings.push(Warning::NamesDiffer { broker_name, group });
    }
    Ok(())
}

pub(super) fn contradiction(
    key: &'static str,
    value: impl ToString,
    reason: &str,
    fix: &str,
) -> Problem {
    Problem::Contradiction {
        key,
        value: value.to_string(),
        reason: reason.to_owned(),
        fix: fix.to_owned(),
    }
}

fn check_mode(config: &BrokerConfig, properties: &Properties) -> Result<(), Problem> {
    if !config.enable_dleger_commit_log {
        return Err(contradiction(
            "enableDLegerCommitLog",
            false,
            "every broker group is a Raft group here",
            "set it to true, with dLegerGroup, dLegerPeers and dLegerSelfId",
        ));
    }
    access::check(properties, config.authentication_enabled, config.authorization_enabled)?;
    let on = properties.get("enableControllerMode");
    if on.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
        return Err(contradiction(
            "enableControllerMode",
            true,
            "the group elects its leader itself",
            "remove the key and the controller's address; docs/start/master-slave.md has the steps",
        ));
    }
    Ok(())
}

fn check_members(config: &BrokerConfig) -> Result<(), Problem> {
    let missing = |key, fix: &str| Problem::Missing { key, fix: fix.to_owned() };
    if config.dleger_group.is_empty() {
        return Err(missing(
            "dLegerGroup",
            "name the Raft group, with the same name in the files of all its members: \
             dLegerGroup=RaftNode00",
        ));
    }
    if config.dleger_peers.is_empty() {
        return Err(missing(
            "dLegerPeers",
            "list all members with their Raft ports: \
             dLegerPeers=n0-127.0.0.1:40911;n1-127.0.0.1:40912;n2-127.0.0.1:40913",
        ));
    }
    if config.dleger_self_id.is_empty() {
        return Err(missing(
            "dLegerSelfId",
            "name the member of dLegerPeers that uses this file: dLegerSelfId=n0",
        ));
    }
    let names = [
        ("brokerClusterName", &config.broker_cluster_name),
        ("brokerName", &config.broker_name),
        ("dLegerGroup", &config.dleger_group),
    ];
    for (key, name) in names {
        if name.is_empty() || name.contains(|c: char| c.is_whitespace() || c.is_control()) {
            return Err(Problem::Value {
                key: key.to_owned(),
                value: name.clone(),
                expected: "a name without white space".to_owned(),
            });
        }
    }
    let peers = config.dleger_peers.render();
    let mut numbers = BTreeMap::new();
    let mut addresses = BTreeMap::new();
    for peer in &config.dleger_peers {
        if let Some(other) = numbers.insert(peer.number, &peer.name) {
            let reason = format!("the members {other} and {} have the same number", peer.name);
            return Err(contradiction(
                "dLegerPeers",
                &peers,
                &reason,
                "give each member its own number",
            ));
        }
        if let Some(other) = addresses.insert(peer.address(), &peer.name) {
            let reason = format!(
                "the members {other} and {} have the address {}",
                peer.name,
                peer.address()
            );
            return Err(contradiction(
                "dLegerPeers",
                &peers,
                &reason,
                "give each member its own host and port",
            ));
        }
    }
    let known = |name: &String| config.dleger_peers.iter().any(|peer| &peer.name == name);
    if !known(&config.dleger_self_id) {
        return Err(contradiction(
            "dLegerSelfId",
            &config.dleger_self_id,
            &format!("it is not a member in dLegerPeers={peers}"),
            "set it to one of the members, or add this member to dLegerPeers in every file",
        ));
    }
    if config.raft_joins_group && config.dleger_peers.len() == 1 {
        return Err(contradiction(
            "raftJoinsGroup",
            "true",
            "dLegerPeers names no other member",
            "list the group's members in dLegerPeers too",
        ));
    }
    // After a membership change, a preferred leader may no longer be a member.
    let stranger = config.preferred_leader_id.0.iter().find(|name| !known(name));
    if let Some(stranger) = stranger.filter(|_| !config.raft_joins_group) {
        return Err(contradiction(
            "preferredLeaderId",
            stranger,
            &format!("it is not a member in dLegerPeers={peers}"),
            "name members of the group",
        ));
    }
    let exporter_port = config.metrics_prom_exporter_port;
    if config.metrics_exporter_type == MetricsExporterType::Prom
        && exporter_port != 0
        && [config.own_peer().port, config.listen_port].contains(&exporter_port)
    {
        return Err(contradiction(
            "metricsPromExporterPort",
            exporter_port,
            "it is also listenPort, or this member's port in dLegerPeers",
            "choose another port for metrics",
        ));
    }
    if config.own_peer().port == config.listen_port {
        return Err(contradiction(
            "listenPort",
            config.listen_port,
            "it is also this member's port in dLegerPeers",
            "use one port for clients and another for the Raft transport",
        ));
    }
    Ok(())
}

fn check_grpc(config: &BrokerConfig) -> Result<(), Problem> {
    let port = config.grpc_server_port.unwrap_or(0);
    if port != 0 && [config.own_peer().port, config.listen_port].contains(&port) {
        return Err(contradiction(
            "grpcServerPort",
            port,
            "it is also listenPort, or this member's port in dLegerPeers",
            "choose another port for gRPC, or 0 for none",
        ));
    }
    if port != 0 && config.namesrv_addr.is_empty() {
        return Err(contradiction(
            "grpcServerPort",
            port,
            "clients of this port get their routes from the name servers, and none is configured",
            "set namesrvAddr, or remove the key",
        ));
    }
    Ok(())
}

fn check_tls(config: &BrokerConfig) -> Result<(), Problem> {
    check_pair(("tlsCertPath", &config.tls_cert_path), ("tlsKeyPath", &config.tls_key_path))?;
    check_pair(
        ("tls.peer.certPath", &config.tls_peer_cert_path),
        ("tls.peer.keyPath", &config.tls_peer_key_path),
    )?;
    if config.member_tls().is_some() {
        check_authority(
            ("tls.peer.certPath", config.tls_peer_cert_path.render()),
            ("tls.peer.trustCertPath", &config.tls_peer_trust_cert_path),
        )?;
    }
    config.check_tls()
}

fn check_trace_topic(config: &BrokerConfig) -> Result<(), Problem> {
    let name = config.msg_trace_topic_name.as_str();
    let problem = match names::validate_topic(name) {
        Err(error) => error.to_string(),
        Ok(()) if name != names::TRACE_TOPIC && names::is_system_topic(name) => {
            "it is a system topic with another purpose".to_owned()
        }
        Ok(()) => return Ok(()),
    };
    let fix = "choose another name, or remove the key";
    Err(contradiction("msgTraceTopicName", name, &problem, fix))
}

fn check_sizes(config: &BrokerConfig) -> Result<(), Problem> {
    let segment_bytes = config.mapped_file_size_commit_log;
    if !segment_bytes.is_multiple_of(4096) {
        return Err(contradiction(
            "mappedFileSizeCommitLog",
            segment_bytes,
            "a segment is a whole number of 4096-byte pages",
            "round it to a multiple of 4096",
        ));
    }
    let largest = config.max_message_size as u64 + ENTRY_OVERHEAD_BYTES;
    if segment_bytes < largest {
        return Err(contradiction(
            "mappedFileSizeCommitLog",
            segment_bytes,
            &format!("a message of maxMessageSize={} does not fit", config.max_message_size),
            &format!("make it {largest} at least, or lower maxMessageSize"),
        ));
    }
    if config.raft_entry_bytes_max as u64 > segment_bytes / 2 {
        return Err(contradiction(
            "raftEntryBytesMax",
            config.raft_entry_bytes_max,
            &format!("it is more than half of mappedFileSizeCommitLog={segment_bytes}"),
            "lower it, or remove the key",
        ));
    }
    if !segment_bytes.is_multiple_of(config.extent_bytes) {
        return Err(contradiction(
            "extentBytes",
            config.extent_bytes,
            &format!("mappedFileSizeCommitLog={segment_bytes} is not a multiple of it"),
            "choose one that divides the segment size, or remove the key",
        ));
    }
    if config.max_message_size > config.send_queue_bytes_max {
        return Err(contradiction(
            "sendQueueBytesMax",
            config.send_queue_bytes_max,
            &format!("a message of maxMessageSize={} would never fit", config.max_message_size),
            "raise it, or lower maxMessageSize",
        ));
    }
    Ok(())
}

fn check_budget(config: &BrokerConfig) -> Result<(), Problem> {
    let budget = config.memory_budget_bytes;
    if config.send_queue_bytes_max > budget / 100 * (100 - OTHERS_PERCENT_MIN) {
        return Err(contradiction(
            "sendQueueBytesMax",
            config.send_queue_bytes_max,
            &format!("it leaves too little of memoryBudgetBytes={budget} to the other queues"),
            "lower it to half of the budget or less, or raise memoryBudgetBytes",
        ));
    }
    let shares = config.memory_shares();
    let (least, largest) =
        (shares.uncommitted_bytes.min(shares.waiting_bytes), config.largest_entry_bytes());
    if least < largest {
        return Err(contradiction(
            "memoryBudgetBytes",
            budget,
            &format!("each queue gets {least} bytes, too few for an entry of {largest} bytes"),
            "raise it, or lower maxMessageSize, raftEntryBytesMax or sendQueueBytesMax",
        ));
    }
    Ok(())
}

fn check_times(config: &BrokerConfig, properties: &Properties) -> Result<(), Problem> {
    if config.raft_heartbeat_interval_ms * 3 > config.raft_election_timeout_ms {
        return Err(contradiction(
            "raftHeartbeatIntervalMs",
            config.raft_heartbeat_interval_ms,
            &format!(
                "three heartbeat intervals exceed raftElectionTimeoutMs={}",
                config.raft_election_timeout_ms
            ),
            "lower it, or raise raftElectionTimeoutMs",
        ));
    }
    if (1..WATCHDOG_TIMEOUT_MS_MIN).contains(&config.watchdog_timeout_ms) {
        return Err(contradiction(
            "watchdogTimeoutMs",
            config.watchdog_timeout_ms,
            "a process that only waits for the processor would be killed",
            "set it to at least 100, or to 0 for no watchdog",
        ));
    }
    check_disk_ratios(config, properties)
}

fn check_disk_ratios(config: &BrokerConfig, properties: &Properties) -> Result<(), Problem> {
    let ratios = [
        config.disk_max_used_space_ratio,
        config.disk_space_clean_forcibly_ratio,
        config.disk_space_warning_level_ratio,
    ];
    // Ratios that are not configured follow the others, so only configured ones can contradict each other.
    let written = DISK_RATIO_KEYS.into_iter().zip(ratios);
    let written = written.filter(|(key, _)| given(properties, key));
    let mut below: Option<(&str, u8)> = None;
    for (key, ratio) in written {
        if let Some((lower_key, lower)) = below.filter(|(_, lower)| ratio < *lower) {
            return Err(contradiction(
                key,
                ratio,
                &format!("it is below {lower_key}={lower}"),
                "the ratios must rise: usual deletion, forced deletion, refusal of sends",
            ));
        }
        below = Some((key, ratio));
    }
    Ok(())
}
