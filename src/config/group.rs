//! The settings that decide what a group keeps and accepts. They belong to the group, not to the member that leads.
//!
//! Each key with the trait `Group` has a row below. It is stored in the log, adopted from the files, and can be changed
//! at run time.

use std::cmp::{max, max_by_key, min};
use std::collections::BTreeMap;

use super::{BrokerConfig, Setting, TieredStorageLevel};

/// Whether the group has an archive. No file has this key: it follows from those that name the archive.
pub const HAS_ARCHIVE: &str = "hasArchive";

/// A row reads `field: Type = "key", value in a file, choice between two values;`.
macro_rules! group_settings {
    (|$file:ident| $($field:ident: $kind:ty = $key:expr, $value:expr, $safer:expr;)*) => {
        /// See the module.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub struct GroupSettings {
            $(pub $field: $kind,)*
        }

        impl GroupSettings {
            /// The values in one member's file.
            pub fn of($file: &BrokerConfig) -> GroupSettings {
                GroupSettings { $($field: $value,)* }
            }

            /// Every value as text, by key.
            pub fn texts(&self) -> BTreeMap<&'static str, String> {
                BTreeMap::from([$(($key, self.$field.render()),)*])
            }

            /// These settings with the given values in their place. A value that cannot be read changes nothing.
            pub fn with<'a>(self, given: impl Fn(&str) -> Option<&'a str>) -> GroupSettings {
                GroupSettings {
                    $($field: given($key).and_then(|text| Setting::parse(text).ok()).unwrap_or(self.$field),)*
                }
            }

            /// For each key of retention the value that keeps more messages. The other keys stay as they are.
            pub fn keeping_more(self, other: GroupSettings) -> GroupSettings {
                GroupSettings { $($field: $safer(self.$field, other.$field),)* }
            }

            /// Sets one value, if a file may have it. False if the key is not the group's.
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
    file_reserved_time_hours: u64 = "fileReservedTime", file.file_reserved_time_hours, max;
    clean_file_forcibly_enable: bool = "cleanFileForciblyEnable", file.clean_file_forcibly_enable, min;
    has_archive: bool = HAS_ARCHIVE, file.archive_location().is_some(), max;
    archive_reserved_time_hours: i64 = "archiveReservedTime", file.archive_reserved_time_hours, longer;
    tiered_storage_level: TieredStorageLevel = "tieredStorageLevel", file.tiered_storage_level, higher;
    tiered_store_file_reserved_time_hours: i64 = "tieredStoreFileReservedTime",
        file.tiered_store_file_reserved_time_hours, longer;
    compaction_deletion_reserved_ms: i64 = "compactionDeletionReservedMs",
        file.compaction_deletion_reserved_ms, max;
    compaction_live_bytes_max: u64 = "compactionLiveBytesMax", file.compaction_live_bytes_max, first;
    exactly_once_bytes_max: u64 = "exactlyOnceBytesMax", file.exactly_once_bytes_max, first;
    gateway_state_bytes_max: usize = "gatewayStateBytesMax", file.gateway_state_bytes_max, first;
}

fn first<T>(one: T, _other: T) -> T {
    one
}

/// Zero hours or less mean for ever.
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
