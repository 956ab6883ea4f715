//! Tests of `cluster::feature_settings`.

use std::collections::BTreeSet;

use raftmq_config::{BrokerConfig, Properties};
use simulation::cluster::{PeerConfig, broker_settings};
use simulation::parameters::Parameters;

/// Configuration keys that no run sets, with the reason. A trailing `*` matches any suffix.
const NOT_DRAWN: &[(&str, &str)] = &[
    ("the simulation has no TLS and no HTTP", "tls* grpc* metrics* console* objectStore*"),
    (
        "a simulated machine has one address, and no process of the operating system",
        "bindAddress vipChannelEnable watchdogTimeoutMs logDir logFilesMax",
    ),
    (
        "the final phase of `held-site` sets the field itself",
        "namesrvListenPort groupAddressHeldByLeader",
    ),
    ("`cluster-operator` sets it in the name server's own file", "orderMessageEnable"),
    ("no balancer is simulated", "groupAddressOnly proxyProtocolAddresses"),
    ("a run sets the field itself, below the key's minimum", "memoryBudgetBytes sendQueueBytesMax"),
    (
        "it has one value, or only changes a name",
        "enableDLegerCommitLog storePathDLedgerCommitLog msgTraceTopicName amqpVirtualHosts",
    ),
    (
        "the faults that fill disks count on the default",
        "diskSpaceCleanForciblyRatio diskSpaceWarningLevelRatio cleanFileForciblyEnable",
    ),
    ("the operator of `group-settings` changes it while the group runs", "stateBytesMax"),
    ("the model's rollouts set it", "accessMessageInMemoryMaxRatio"),
    (
        "it refuses requests that the workloads need",
        "brokerPermission autoCreateTopicEnable autoCreateSubscriptionGroup timerWheelEnable timerMaxDelaySec \
         rejectTransactionMessage allowRecallWhenBrokerNotWriteable maxMessageSize enablePropertyFilter",
    ),
    (
        "no workload has so many clients, keys or queues",
        "serverConnectionsMax clientConnectionsMax gatewayStateBytesMax dedupKeysMax maxLmqConsumeQueueNum \
         pullThreadPoolQueueCapacity popPollingSize maxPopPollingSize",
    ),
    (
        "all workloads sign as one super user",
        "authenticationWhitelist authorizationWhitelist mqttAnonymousUser clientRequestsPerSecond \
         clientBytesPerSecond",
    ),
    ("the devices speak MQTT 5, without TLS", "mqttSessionExpiry gatewayCertificateIdentity"),
    ("it only tells clients to write no traces", "traceOn"),
    ("no operator of a run drains a disk", "readOnlyCommitLogStorePaths"),
];

#[test]
fn every_broker_config_key_is_randomized_by_the_simulator_or_explicitly_excluded() {
    let mut drawn = BTreeSet::new();
    for parameters in (0..150).map(Parameters::of) {
        let text = broker_settings(&parameters, 0, 0, &PeerConfig::first(&parameters, 0));
        drawn.extend(Properties::parse(&text).unwrap().iter().map(|(key, _)| key.to_owned()));
    }
    let is_listed = |key: &str| {
        let mut names = NOT_DRAWN.iter().flat_map(|(_, names)| names.split(' '));
        names.any(|name| name.strip_suffix('*').map_or(name == key, |it| key.starts_with(it)))
    };
    let keys = BrokerConfig::KEYS.iter().map(|spec| spec.key);
    let wrong = Vec::from_iter(keys.filter(|key| drawn.contains(*key) == is_listed(key)));
    assert!(wrong.is_empty(), "{wrong:?}");
}
