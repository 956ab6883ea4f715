//! Group-wide settings that control retention and which requests are accepted. They do not depend on which member is
//! leader.
//!
//! Each key with the trait `Group` has a row below. Its value is adopted from the configuration files, stored in the
//! Raft log, and can be changed at run time.

use std::cmp::{max, max_by_key, min};
use std::collections::BTreeMap;

use super::{
    BrokerConfig, Configuration as _, Environment, Properties, Setting, TieredStorageLevel,
};

/// Pseudo-key for whether the group has an archive. It never appears in a file, but is derived from the archive
/// location keys.
pub const HAS_ARCHIVE: &str = "hasArchive";

/// Key of an internal replicated setting. Its `value` is a history id, and its `file_value` lists the locations at
/// which that history expects its archive, one per line.
pub const ARCHIVE_SEEN_AT: &str = "archiveSeenAt";
/// Key of an internal replicated setting: when an old restore point was restored. Retention counts from then on.
pub const KEPT_FROM_MS: &str = "keptFromMs";
/// Key of an internal replicated setting: an operator set the log's time back from its `value` to its `file_value`.
pub const REWOUND_FROM_MS: &str = "rewoundFromMs";
/// Key of an internal replicated setting: the group gave up `value` bytes of its log at the time `file_value`.
pub const LOST_LOG: &str = "lostLog";

/// Each row has the form `field: Type = "key", value from the file, function that merges two values;`.
macro_rules! group_settings {
    (|$file:ident| $($field:ident: $kind:ty = $key:expr, $value:expr, $safer:expr;)*) => {
        /// The values of the group-wide settings.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub struct BrokerGroupSettings {
            $(pub $field: $kind,)*
        }

        impl BrokerGroupSettings {
            /// Extracts the group-wide settings from one member's configuration.
            pub fn of($file: &BrokerConfig) -> BrokerGroupSettings {
                BrokerGroupSettings { $($field: $value,)* }
            }

            /// Every value as text, by key.
            pub fn texts(&self) -> BTreeMap<&'static str, String> {
                BTreeMap::from([$(($key, self.$field.render()),)*])
            }

            /// Returns these settings overridden by the given values. Unparsable values are ignored.
            pub fn with<'a>(self, given: impl Fn(&str) -> Option<&'a str>) -> BrokerGroupSettings {
                BrokerGroupSettings {
                    $($field: given($key).and_then(|text| Setting::parse(text).ok()).unwrap_or(self.$field),)*
                }
            }

            /// Merges two sets of settings, taking for each retention key the value that keeps more messages. Other
            /// keys keep the value of `self`.
            pub fn merge_max_retention(self, other: BrokerGroupSettings) -> BrokerGroupSettings {
                BrokerGroupSettings { $($field: $safer(self.$field, other.$field),)* }
            }

            /// Sets one value, validated as in a configuration file. Returns false if the key is not group-wide.
            pub fn read(&mut self, spec: &super::KeySpec, from: &super::Properties) -> Result<bool, super::Problem> {
                $(if spec.key == $key {
                    self.$field = spec.read(from)?;
                    return Ok(true);
                })*
                Ok(false)
            }
        }
    };
}

group_settings! { |file|
    broker_permission: i32 = "brokerPermission", file.broker_permission, first;
    auto_create_topic_enable: bool = "autoCreateTopicEnable", file.auto_create_topic_enable, first;
    auto_create_subscription_group: bool = "autoCreateSubscriptionGroup",
        file.auto_create_subscription_group, first;
    long_polling_enable: bool = "longPollingEnable", file.long_polling_enable, first;
    trace_on: bool = "traceOn", file.trace_on, first;
    file_reserved_time_hours: u64 = "fileReservedTime", file.file_reserved_time_hours, max;
    clean_file_forcibly_enable: bool = "cleanFileForciblyEnable", file.clean_file_forcibly_enable, min;
    disk_space_clean_forcibly_ratio: u8 = "diskSpaceCleanForciblyRatio", file.disk_space_clean_forcibly_ratio, max;
    has_archive: bool = HAS_ARCHIVE, file.archive_location().is_some(), max;
    archive_reserved_time_hours: i64 = "archiveReservedTime", file.archive_reserved_time_hours, longer;
    tiered_storage_level: TieredStorageLevel = "tieredStorageLevel", file.tiered_storage_level, higher;
    tiered_store_file_reserved_time_hours: i64 = "tieredStoreFileReservedTime",
        file.tiered_store_file_reserved_time_hours, longer;
    compaction_deletion_reserved_ms: i64 = "compactionDeletionReservedMs",
        file.compaction_deletion_reserved_ms, max;
    compaction_live_bytes_max: u64 = "compactionLiveBytesMax", file.compaction_live_bytes_max, first;
    exactly_once_bytes_max: u64 = "exactlyOnceBytesMax", file.exactly_once_bytes_max, first;
    state_bytes_max: u64 = "stateBytesMax", file.state_bytes_max, first;
    gateway_state_bytes_max: usize = "gatewayStateBytesMax", file.gateway_state_bytes_max, first;
}

impl BrokerGroupSettings {
    /// Parses the settings that a broker reports. Keys that it lacks have their defaults.
    pub fn reported(texts: &BTreeMap<String, String>) -> BrokerGroupSettings {
        let (defaults, _) =
            BrokerConfig::with_warnings(&Properties::default(), &Environment::fixed())
                .expect("the defaults are valid");
        BrokerGroupSettings::of(&defaults).with(|key| texts.get(key).map(String::as_str))
    }

    /// Returns the retention keys with which `other` keeps fewer messages, each with this value and the other one.
    pub fn shortened_by(self, other: BrokerGroupSettings) -> Vec<(&'static str, String, String)> {
        // Whether there is an archive follows from the files alone: no value can stand in for a location.
        let other = BrokerGroupSettings { has_archive: self.has_archive, ..other };
        let (kept, mut shorter) = (other.merge_max_retention(self).texts(), other.texts());
        shorter.retain(|key, text| kept[key] != *text);
        shorter.into_iter().map(|(key, text)| (key, kept[key].clone(), text)).collect()
    }
}

fn first<T>(one: T, _other: T) -> T {
    one
}

/// Returns the longer retention time. Zero or negative means forever.
fn longer(one: i64, other: i64) -> i64 {
    max_by_key(other, one, |hours| if *hours > 0 { *hours } else { i64::MAX })
}

fn higher(one: TieredStorageLevel, other: TieredStorageLevel) -> TieredStorageLevel {
    max_by_key(one, other, |level| match level {
        TieredStorageLevel::Disable => 0,
        TieredStorageLevel::AsSoFar => 1,
        TieredStorageLevel::NotInDisk => 2,
    })
}
