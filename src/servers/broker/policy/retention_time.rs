//! For how long the log keeps a message, and in which tier.

use raftmq_config::TieredStorageLevel;

use crate::member::Member;

const HOUR_MS: usize = 3_600_000;

/// For how long the log keeps a message, in whichever tier.
pub fn log_keeps_ms(member: &Member) -> i64 {
    let settings = member.settings();
    let tiered_hours = match u64::try_from(settings.tiered_store_file_reserved_time_hours) {
        _ if !has_tiers(member) => 0,
        Ok(hours @ 1..) => hours,
        _ => u64::MAX,
    };
    reserved_ms(tiered_hours.max(settings.file_reserved_time_hours))
}

/// Converts a retention time from hours to milliseconds.
pub fn reserved_ms(hours: u64) -> i64 {
    i64::try_from(hours).unwrap_or(i64::MAX).saturating_mul(threshold!(HourMs, HOUR_MS) as i64)
}

/// Returns whether this member, as leader, keeps messages in the archive.
pub fn has_tiers(member: &Member) -> bool {
    match member.settings().tiered_storage_level {
        TieredStorageLevel::NotInDisk => true,
        TieredStorageLevel::Disable => false,
        TieredStorageLevel::AsSoFar => member.view.with_state(|state| !state.tiers().is_empty()),
    }
}
