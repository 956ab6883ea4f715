//! All that a broker's file says: the [`BrokerConfig`], and what has no field there.
//!
//! Programs name every field of [`BrokerConfig`], so it cannot grow. A new key is a row of [`AddedConfig`].

use std::path::PathBuf;

use raftmq_encryption::Cipher;
use raftmq_net::balancers::Balancers;
use raftmq_protocol::credentials::Secret;

use super::ignored::COSTLY_KEYS;
use super::setting::Address;
use super::storage::{self, Paths, TieredStorageLevel};
use super::table::Allowed::{Any, Between};
use super::table::settings;
use super::{
    BrokerConfig, Configuration, Environment, Finding, KeySpec, Problem, Properties, Remark,
    Setting as _,
};

settings! {
    /// The keys of a broker that [`BrokerConfig`] has no field for.
    #[non_exhaustive]
    AddedConfig;

    "Behind a load balancer" => {
        group_address: Address = "groupAddress", "", "", Any,
            "The host:port of a balancer before this group's members. Stock clients get it as the \
             master's address, so they need no new route after a failover, and no aliases. Give \
             all members of a group the same value: the leader's counts.";
        group_address_only: bool = "groupAddressOnly", "false", "", Any,
            "The routes of applications name no member beside groupAddress. For clients that cannot \
             reach the members, or should not wait for a silent one. The leader's counts.";
        proxy_protocol_addresses: Balancers = "proxyProtocolAddresses", "", "", Any,
            "IP addresses or networks of balancers, with semicolons between. Their connections to \
             the ports for remoting, gRPC, MQTT and AMQP may begin with a PROXY header of version \
             1 or 2. Every program there can then claim any client address.";
    }

    "Clients with an old route" => {
        drain_timeout_ms: u64 = "drainTimeoutMs", "35000", "ms", Between(0, 3_600_000),
            "How long a member that is told to stop goes on serving connected clients, after it \
             has left the routes; and how long a retired group goes on taking sends. Stock \
             clients renew their routes every 30 s. 0 stops at once.";
        route_alias_enable: bool = "routeAliasEnable", "false", "", Any,
            "The route of a topic that only this group takes names followers as two write-only \
             brokers, so that a stock producer's retry reaches a living member when the leader \
             dies. Give all members of a group the same value: the leader's counts.";
    }

    "Consumers in order" => {
        stuck_queue_after_ms: u64 = "stuckQueueAfterMs", "60000", "ms", Between(100, 86_400_000),
            "doctor names a queue that is consumed in order, has messages, and has not moved for \
             this long.";
    }

    "Retention by force" => {
        clean_file_forcibly_enable: bool = "cleanFileForciblyEnable", "true", "", Any,
            "If false, no message is deleted before fileReservedTime is over, however full the \
             disk is. Sends are then refused above diskSpaceWarningLevelRatio.";
    }

    "Reuse of segment files" => {
        log_spare_segments_max: usize = "logSpareSegmentsMax", "16", "", Between(0, 1_024),
            "So many files of deleted segments, and at most 1/64 of the disk, are kept and overwritten \
             by new segments, which makes syncs faster. Deleted messages stay in them until then. \
             With 0 every file is removed.";
    }

    "Exactly once" => {
        exactly_once_bytes_max: u64 = "exactlyOnceBytesMax", "268435456", "bytes", Between(0, i64::MAX),
            "Memory for the marks of inputs that have their outputs: at most 1.2 bits for each \
             input that the log keeps. Above it, outputs that need more are refused.";
    }

    "Compacted topics" => {
        compaction_live_bytes_max: u64 = "compactionLiveBytesMax", "1073741824", "bytes", Between(0, i64::MAX),
            "When the newest messages of one topic's keys take so much, new keys and longer values \
             are refused. The disk needs room for these bytes beside the log's.";
        compaction_deletion_reserved_ms: i64 = "compactionDeletionReservedMs", "86400000", "ms", Between(0, i64::MAX),
            "A message that deletes a key stays at least so long, so that consumers learn of it.";
    }

    "MQTT and AMQP" => {
        mqtt_port: u16 = "mqttPort", "0", "", Any,
            "The port for MQTT 3.1.1 and 5 over TCP, TLS and WebSocket, usually 1883; 0 for none. \
             Give all members of one broker group a port.";
        mqtt_anonymous_user: String = "mqttAnonymousUser", "", "", Any,
            "With accounts, clients of MQTT that name no user have the rights of this one. Without \
             it they are refused. The leader's counts.";
        mqtt_keep_alive_max_s: u16 = "mqttKeepAliveMax", "0", "s", Any,
            "Clients of MQTT 5 get no longer keep-alive; 0 for no limit. The leader's counts.";
        amqp_port: u16 = "amqpPort", "0", "", Any,
            "The port for AMQP 0-9-1 over TCP and TLS, usually 5672; 0 for none. Give all members \
             of one broker group a port.";
        amqp_virtual_hosts: String = "amqpVirtualHosts", "/", "", Any,
            "The virtual hosts that clients may open, with semicolons between. The leader's counts.";
        gateway_state_bytes_max: usize = "gatewayStateBytesMax", "268435456", "bytes", Between(0, i64::MAX),
            "Memory for the sessions, subscriptions and retained messages of MQTT, and as much for \
             the exchanges, queues and bindings of AMQP. Above it, new ones are refused.";
    }

    "Several disks" => {
        store_path_commit_log: Paths = "storePathCommitLog", "", "", Any,
            "Directories for new segments, with commas between; each segment goes to the emptiest. \
             It has no effect if it is one directory below storePathRootDir, or if \
             storePathDLedgerCommitLog is given, which takes such a list too.";
        read_only_commit_log_store_paths: Paths = "readOnlyCommitLogStorePaths", "", "", Any,
            "Directories whose segments are read and removed by retention, but which get no new ones.";
    }

    "Archive" => {
        tiered_store_file_path: PathBuf = "tieredStoreFilePath", "", "", Any,
            "A directory that all members share. The leader copies the log there.";
        object_store_bucket: String = "objectStoreBucket", "", "", Any,
            "An S3 bucket in place of that directory, perhaps followed by a folder: name/folder.";
        object_store_endpoint: String = "objectStoreEndpoint", "", "", Any,
            "The URL of the S3 store; empty for Amazon's.";
        object_store_region: String = "objectStoreRegion", "us-east-1", "", Any,
            "The region in signatures.";
        object_store_access_key: String = "objectStoreAccessKey", "", "", Any,
            "The name of the credentials. Without it, AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY \
             and AWS_SESSION_TOKEN are read from the environment.";
        object_store_secret_key: Secret = "objectStoreSecretKey", "", "", Any,
            "The secret of the credentials.";
        object_store_virtual_hosted: bool = "objectStoreVirtualHosted", "false", "", Any,
            "The bucket's name is put before the endpoint's host, as Alibaba's OSS needs it.";
        object_store_metadata_enable: bool = "objectStoreMetadataEnable", "false", "", Any,
            "Without other credentials, they are asked of the cloud's metadata service.";
        archive_interval_ms: u64 = "archiveIntervalMs", "2000", "ms", Between(10, 3_600_000),
            "How often the newest entries are copied. A restore lacks about so much.";
        archive_reserved_time_hours: i64 = "archiveReservedTime", "0", "hours", Between(0, 876_000),
            "The leader prunes the archive each hour, so that moments of this age can still be \
             restored. With 0 only raftmq backup prune removes anything.";
        restore_quiet_ms: i64 = "restoreQuietMs", "45000", "ms", Between(0, 3_600_000),
            "A restored group takes no messages for so long, so that running consumers go back first.";
    }

    "Tiered storage" => {
        tiered_storage_level: TieredStorageLevel = "tieredStorageLevel", "", "", Any,
            "With NOT_IN_DISK, messages that leave the disks after fileReservedTime are read from \
             the archive. With DISABLE they are deleted. Without a value, a group that has such \
             messages goes on keeping them.";
        tiered_store_file_reserved_time_hours: i64 = "tieredStoreFileReservedTime", "72", "hours", Any,
            "How long messages are kept in all, but at least fileReservedTime; 0 for ever.";
        tiered_store_local_bytes_max: u64 = "tieredStoreLocalBytesMax", "0", "bytes", Between(0, i64::MAX),
            "Archived segments leave the disks early when the log there is longer; 0 for no such limit.";
        tiered_store_cache_bytes: usize = "tieredStoreCacheBytes", "268435456", "bytes", Between(33_554_432, i64::MAX),
            "Memory for archived messages that are being read, beside memoryBudgetBytes.";
    }

    "Encryption at rest" => {
        encryption_key_file: PathBuf = "encryptionKeyFile", "", "", Any,
            "A file whose first line is the master key, as 64 hexadecimal digits. It is read each \
             second. The group encrypts with the leader's key once all members have it.";
        encryption_cipher: Cipher = "encryptionCipher", "AES-256-GCM", "", Any,
            "AES-256-GCM or SM4-GCM. The leader's counts.";
    }
}

/// What a file says beside the [`BrokerConfig`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Extras {
    /// The added keys.
    pub added: AddedConfig,
    /// The keys of the file that have no effect, so that messages are not where, or not kept as, the operator expects.
    pub costly_keys: Vec<String>,
    /// The directories that the file names for new segments; none if the log has only its own.
    pub segment_paths: Paths,
}

impl Default for Extras {
    fn default() -> Extras {
        let added = AddedConfig::read(&Properties::default()).expect("defaults are valid");
        Extras { added, costly_keys: Vec::new(), segment_paths: Paths::default() }
    }
}

/// See the module.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerSettings {
    /// The keys of the last release.
    pub config: BrokerConfig,
    /// The rest.
    pub extras: Extras,
}

/// The rows of both tables.
static KEYS: std::sync::LazyLock<Vec<KeySpec>> =
    std::sync::LazyLock::new(|| [BrokerConfig::KEYS, AddedConfig::KEYS].concat());

impl BrokerSettings {
    /// Every key with the value in effect, in the order of the reference.
    pub fn effective(&self) -> Vec<(&'static KeySpec, String)> {
        let mut all = [self.config.effective(), self.extras.added.effective()].concat();
        let paths = &self.extras.segment_paths;
        if paths.0.first() == Some(&self.config.store_path_dledger_commit_log) {
            // The field has only the first directory of the list.
            let listed = all.iter_mut().filter(|(spec, _)| spec.key == "storePathDLedgerCommitLog");
            listed.for_each(|(_, value)| *value = paths.render());
        }
        all
    }
}

impl From<BrokerConfig> for BrokerSettings {
    fn from(config: BrokerConfig) -> BrokerSettings {
        BrokerSettings { config, extras: Extras::default() }
    }
}

impl Configuration for BrokerSettings {
    fn keys() -> &'static [KeySpec] {
        &KEYS
    }

    fn from_properties(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(Self, Vec<Finding>), Problem> {
        let (settings, remarks) = Self::with_remarks(properties, environment)?;
        Ok((settings, remarks.into_iter().filter_map(Remark::into_finding).collect()))
    }

    fn with_remarks(
        properties: &Properties,
        environment: &Environment,
    ) -> Result<(Self, Vec<Remark>), Problem> {
        let (config, mut remarks) =
            BrokerConfig::read_among(Self::keys(), properties, environment)?;
        let added = AddedConfig::read(properties)?;
        storage::check_separators(properties)?;
        if added.group_address_only && added.group_address.0.is_none() {
            let fix = "name the balancer's host:port, or remove groupAddressOnly".to_owned();
            return Err(Problem::Missing { key: "groupAddress", fix });
        }
        let segment_paths = storage::segment_paths(&config, &added, properties, &mut remarks);
        let costly_keys = remarks.iter().filter_map(costly_key).map(str::to_owned).collect();
        let extras = Extras { added, costly_keys, segment_paths };
        Ok((BrokerSettings { config, extras }, remarks))
    }
}

fn costly_key(remark: &Remark) -> Option<&str> {
    match remark {
        Remark::Finding(Finding::NoEffect { key, missed: true, .. }) => {
            COSTLY_KEYS.contains(&&**key).then_some(key)
        }
        Remark::Finding(Finding::Unknown { key, similar: Some(similar) }) => {
            COSTLY_KEYS.contains(similar).then_some(key)
        }
        Remark::OneDirectory { .. } => Some("storePathDLedgerCommitLog"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn read(lines: &str) -> (BrokerSettings, Vec<Remark>) {
        let properties = Properties::parse(&format!("storePathRootDir=/store\n{lines}")).unwrap();
        BrokerSettings::with_remarks(&properties, &Environment::fixed()).unwrap()
    }

    #[test]
    fn keys_whose_loss_costs_messages_are_named() {
        for (line, is_costly) in [
            ("storePathCommitLog=/store/commitlog", false),
            ("storePathCommitLog=/store/a,/b", false),
            ("storePathCommitLog=/large\nstorePathDLedgerCommitLog=/other", true),
            ("readOnlyCommitLogStorePath=/old", true),
            ("encryptionKeyFil=/key", true),
            ("messageStorePlugIn=tiered", true),
            ("fileReservedTim=720", true),
            ("cleanFileForciblyEnabled=false", true),
            ("cleanFileForciblyEnable=false", false),
            ("sendMessageThreadPoolNums=4", false),
        ] {
            let key = line.split('=').next().unwrap();
            assert_eq!(read(line).0.extras.costly_keys, Vec::from_iter(is_costly.then_some(key)));
        }
    }

    #[test]
    fn a_group_has_one_address() {
        for bad in [
            "groupAddress=host",
            "groupAddress=a:1;b:2",
            "groupAddress=tcp://a:1",
            "groupAddressOnly=true",
        ] {
            let problem = BrokerSettings::from_text(bad).unwrap_err().to_string();
            assert!(problem.contains("host:port"), "{problem}");
        }
        assert_eq!(
            read("groupAddress=mq.example:1").0.extras.added.group_address.render(),
            "mq.example:1"
        );
    }

    #[test]
    fn a_switch_that_is_always_on_here_warns_if_the_file_turns_it_off() {
        let warns = |line| {
            let is_missed =
                |it: &Remark| matches!(it, Remark::Finding(Finding::NoEffect { missed: true, .. }));
            read(line).1.iter().any(is_missed)
        };
        assert!(warns("useServerSideResetOffset=false") && !warns("useServerSideResetOffset=true"));
    }

    #[test]
    fn of_a_list_of_directories_the_first_has_the_log_unless_a_log_lies_under_the_whole_text() {
        let log_of = |text: &str| {
            let (settings, _) = read(&format!("storePathDLedgerCommitLog={text}"));
            let is_list = !settings.extras.segment_paths.0.is_empty();
            assert_eq!(settings.extras.costly_keys.is_empty(), is_list);
            settings.config.store_path_dledger_commit_log
        };
        assert_eq!(log_of("/absent/a,/absent/b"), Path::new("/absent/a"));
        let stored = tempfile::Builder::new().prefix("a,b").tempdir().unwrap();
        assert_eq!(log_of(stored.path().to_str().unwrap()), stored.path());
    }

    #[test]
    fn a_program_that_reads_only_the_released_keys_is_warned_of_the_others() {
        let properties = Properties::parse("cleanFileForciblyEnable=false").unwrap();
        let (_, findings) =
            BrokerConfig::from_properties(&properties, &Environment::fixed()).unwrap();
        assert!(matches!(findings[..], [Finding::NoEffect { missed: true, .. }]), "{findings:?}");
    }
}
