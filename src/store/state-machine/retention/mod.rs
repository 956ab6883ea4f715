//! Chooses the part of the log that may be removed.
//!
//! The leader alone chooses, without I/O. The choice takes effect as a log entry, so all members
//! remove the same part. The newest segment always stays.

mod compaction;
mod rewrite;
mod timers_to_rewrite;

use raft_log::Position;

pub use self::compaction::KeyTable;
pub use self::rewrite::{Keeps, Rewrite};
pub use self::timers_to_rewrite::TimersToRewrite;

/// A segment of the log that is no longer written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SegmentAge {
    /// Position after the segment.
    pub end: Position,
    /// Store timestamp of its newest message, or a later time.
    pub newest_ms: i64,
}

/// The retention settings of the operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RetentionSettings {
    /// Age in milliseconds from which a segment may be removed.
    pub reserved_ms: i64,
    /// Percentage of the disk in use from which expired segments are removed at any hour.
    pub max_used_percent: u8,
    /// Percentage of the disk in use from which segments are removed whatever their age.
    pub forced_percent: u8,
    /// Maximum number of segments that are removed at once.
    pub segments_max: usize,
}

/// The use of the disk, and whether it is time to remove segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskUse {
    /// Percentage of the disk in use.
    pub used_percent: u8,
    /// It is the hour at which expired segments are removed, or an operator asked for it.
    pub is_time: bool,
}

/// Returns the position at which the log should begin, if a segment may be removed. `segments` are those that are no
/// longer written, oldest first.
pub fn retain_position(
    segments: &[SegmentAge],
    now_ms: i64,
    settings: &RetentionSettings,
    disk: DiskUse,
) -> Option<Position> {
    debug_assert!(segments.is_sorted_by_key(|segment| segment.end), "the oldest segment is first");
    let forced = disk.used_percent >= settings.forced_percent;
    if !forced && !disk.is_time && disk.used_percent < settings.max_used_percent {
        return None;
    }
    let expired = |segment: &&SegmentAge| {
        forced || now_ms.saturating_sub(segment.newest_ms) >= settings.reserved_ms
    };
    segments.iter().take(settings.segments_max).take_while(expired).last().map(|s| s.end)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETTINGS: RetentionSettings = RetentionSettings {
        reserved_ms: 100,
        max_used_percent: 75,
        forced_percent: 85,
        segments_max: 2,
    };

    fn segments() -> Vec<SegmentAge> {
        [(10, 0), (20, 50), (30, 60), (40, 190)]
            .map(|(end, newest_ms)| SegmentAge { end: Position(end), newest_ms })
            .to_vec()
    }

    fn choose(now_ms: i64, used_percent: u8, is_time: bool) -> Option<u64> {
        let disk = DiskUse { used_percent, is_time };
        retain_position(&segments(), now_ms, &SETTINGS, disk).map(|position| position.0)
    }

    #[test]
    fn expired_segments_are_deleted_at_the_scheduled_hour_or_on_high_disk_use() {
        assert_eq!(choose(120, 10, false), None);
        assert_eq!(choose(120, 10, true), Some(10));
        assert_eq!(choose(120, 75, false), Some(10));
        assert_eq!(choose(99, 75, true), None);
    }

    #[test]
    fn retention_deletes_a_limited_number_of_segments_per_pass() {
        assert_eq!(choose(1_000, 10, true), Some(20));
    }

    #[test]
    fn retention_deletes_unexpired_segments_when_the_disk_is_nearly_full() {
        assert_eq!(choose(0, 85, false), Some(20));
    }
}
