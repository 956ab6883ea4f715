//! The lines that each feature adds to a broker's configuration file.

use super::GROUPS;
use crate::clients::{INNER_USER, SECRET, USER};
use crate::dice::Dice;
use crate::features::Feature;
use crate::machine::keys::KEY_FILE;
use crate::machine::segments::DISKS;
use crate::parameters::Parameters;

/// `mqttPort` of the first group.
pub const MQTT_PORT: u16 = 1883;
/// `amqpPort` of the first group.
pub const AMQP_PORT: u16 = 5672;
/// `drainTimeoutMs`.
pub const DRAIN_MS: u64 = 1_000;
/// `tieredStoreFileReservedTime`.
pub const TIERED_HOURS: i64 = 3;
/// `archiveReservedTime`.
pub const ARCHIVED_HOURS: i64 = 2;

/// Configuration keys that affect no guarantee, each with unusual values to try.
const TUNING: &[(&str, &[&str])] = &[
    ("registerBrokerTimeoutMills", &["3000", "60000"]),
    ("serverChannelMaxIdleTimeSeconds", &["40", "3600"]),
    ("raftSlowSyncMs", &["0", "20"]),
    ("logScrubBytesPerSecond", &["4194304", "1073741824"]),
    ("logSpareSegmentsMax", &["0", "1"]),
    ("diskMaxUsedSpaceRatio", &["50", "82"]),
    ("tieredStoreCacheBytes", &["33554432"]),
    ("traceTopicEnable", &["false"]),
    ("sendThreadPoolQueueCapacity", &["16", "100"]),
    ("maxTransferBytesOnMessageInMemory", &["16384", "1048576"]),
    ("maxTransferCountOnMessageInMemory", &["8", "1000"]),
    ("catchUpBytesPerSecond", &["1048576"]),
    ("longPollingEnable", &["false"]),
    ("shortPollingTimeMills", &["300"]),
    ("popInflightMessageThreshold", &["64"]),
    ("consumerOffsetProposeIntervalMs", &["20", "500"]),
    ("stuckQueueAfterMs", &["1000"]),
    ("compactionLiveBytesMax", &["8192"]),
    ("exactlyOnceBytesMax", &["1500"]),
    ("mqttKeepAliveMax", &["5"]),
    ("groupAddressCheckEnable", &["false"]),
];

/// Returns the line with the servers' credentials for a machine. In a rotation, the seed decides which machines sign
/// with the new secret already.
pub(super) fn servers_secret(parameters: &Parameters, number: usize) -> String {
    let (mut signing, mut accepted) = (SECRET, "new-secret");
    let mut second = String::new();
    if parameters.has(Feature::Rotation) {
        if Dice::of(parameters.seed, &format!("secret of n{number}")).one_in(2) {
            (signing, accepted) = (accepted, signing);
        }
        second = format!(r#","acceptedSecretKey":"{accepted}""#);
    }
    format!(
        r#"innerClientAuthenticationCredentials={{"accessKey":"{INNER_USER}","secretKey":"{signing}"{second}}}"#
    )
}

/// Returns the configuration lines for a machine's member of a group.
pub(super) fn lines(parameters: &Parameters, group: usize, number: usize) -> String {
    let differs = parameters.has(Feature::DifferingFiles);
    let features = Feature::ALL.iter().filter(|feature| parameters.has(**feature));
    let lines = features.map(|feature| {
        let stream = format!("{} of n{}", feature.name(), if differs { number } else { 0 });
        let dice = &mut Dice::of(parameters.seed, &stream);
        let is_forgotten = differs && dice.one_in(3);
        match feature {
            Feature::Turnover if is_forgotten => "fileReservedTime=2".to_owned(),
            Feature::Encryption => {
                // SM4 is much slower, so it is chosen rarely.
                let cipher = if dice.one_in(8) { "SM4" } else { "AES-256" };
                format!("encryptionKeyFile={KEY_FILE}\nencryptionCipher={cipher}-GCM")
            }
            Feature::Archive => format!(
                "tieredStoreFilePath=/archive\narchiveIntervalMs={}\nrestoreQuietMs={}\narchiveScrubBytesPerSecond={}",
                dice.pick(&[200, 1_000]),
                dice.pick(&[0, 2_000]), dice.pick(&[262_144, 1_048_576])
            ),
            Feature::Tiers if !is_forgotten => format!(
                "tieredStorageLevel=NOT_IN_DISK\ntieredStoreFileReservedTime={TIERED_HOURS}\n\
                 tieredStoreLocalBytesMax={}",
                parameters.segment_bytes * dice.between(1, 4)
            ),
            Feature::EmptyMajority => format!("raftBootstrapNeedsAll={}", parameters.bootstrap_needs_all()),
            Feature::Pruning => format!("archiveReservedTime={ARCHIVED_HOURS}"),
            Feature::Disks if !is_forgotten => {
                let paths = DISKS.map(|disk| format!("/n{number}/{}/{disk}", GROUPS[group]));
                format!("storePathCommitLog={}", paths.join(","))
            }
            Feature::Accounts => format!(
                "authenticationEnabled=true\nauthorizationEnabled=true\n\
                 initAuthenticationUser={{\"username\":\"{USER}\",\"password\":\"{SECRET}\"}}\n{}",
                servers_secret(parameters, number)
            ),
            Feature::Aliases if !is_forgotten => "routeAliasEnable=true".to_owned(),
            Feature::Drain | Feature::Retirement => format!("drainTimeoutMs={DRAIN_MS}"),
            Feature::Tuning => {
                let keys = dice.some(TUNING).into_iter();
                keys.map(|(key, values)| format!("{key}={}\n", dice.pick(values))).collect()
            }
            Feature::RaisedLevel => "featureLevelRaiseAfterMs=3000".to_owned(),
            Feature::Balance => "leaderBalanceEnable=true".to_owned(),
            Feature::Compaction => "compactionDeletionReservedMs=5000".to_owned(),
            Feature::Mqtt if group == 0 => format!("mqttPort={MQTT_PORT}"),
            Feature::Amqp if group == 0 => format!("amqpPort={AMQP_PORT}"),
            _ => String::new(),
        }
    });
    lines.map(|lines| lines + "\n").collect()
}
