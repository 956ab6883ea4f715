//! Removes old messages: the leader checks their age and the disks, and proposes where the log should begin.
//!
//! The disk is checked periodically, and also when the log has grown by a fraction of the free space. A fast producer
//! could otherwise fill the disk between two checks.
//!
//! The leader's disk, or that of a follower needed for a quorum, hastens the removal of expired messages. Younger ones
//! are removed [`early`] only if no majority has room.
//!
//! With an archive, a segment stays until it was read back from there, unless the disk is too full. With [`tiered`]
//! storage, messages outlive their segments.
//!
//! Every member also compares its first segment with that replicated start, and fetches what is [`missing`].
//!
//! Invariants:
//! - Nothing is deleted here. The leader's choice becomes a log entry, and every member removes the same messages when
//!   it applies the entry.
//! - No [live data](self::inventory) that needs the log is removed, however full the disk is.

mod early;
pub mod inventory;
pub mod kept_topics;
mod missing;
mod pins;
mod removal;
mod tiered;
mod unarchived;
mod waiting_queues;

use std::path::Path;
use std::pin::pin;
use std::sync::Arc;

use raft_log::{Disk, LogReader, Position};
use raftmq_base::log_throttle::LogThrottle;
use raftmq_config::BrokerConfig;
use raftmq_replication::{GroupDisks, ReplicaHandle};
use raftmq_state_machine::{GroupView, SegmentAge, Write};
use tokio::sync::watch;
use tokio::time::{Duration, Instant, sleep};

use self::kept_topics::Rewrites;
use self::missing::MissingSegments;
use self::removal::Removal;
use crate::consume::catch_up::CatchUp;
use crate::duties::delivery::Delivery;
use crate::duties::storage::Storage;
use crate::member::Member;
use crate::member::disk::LogDisk;
use crate::member::live_data::LiveDataKind;
use crate::policy::WritePolicy;
use crate::policy::retention_hold::{expired_until_ms, held_until_ms};
use crate::policy::retention_time::{has_tiers, reserved_ms};
use crate::static_topics::StaticTopics;

/// Maximum number of segments that one entry removes. The next entry follows soon.
const SEGMENTS_AT_ONCE: usize = 10;
/// How many bytes of a segment's beginning are searched for a timestamp. In a simulation it is less, because
/// simulated disks copy the data that is read.
const TIME_SEARCH_BYTES: usize = if cfg!(madsim) { 4 << 10 } else { 64 << 10 };

/// The disk is rechecked when the log has grown by the free space divided by this. Indexes grow with the log, and other
/// members may use the same disk.
const POLL_PER_FREE: u64 = 16;
/// The disk is not checked again before the log has grown by this much.
const POLL_BYTES_MIN: u64 = 1 << 20;
/// Divisor of the free space that gives the preallocation for an idle log. Its cap follows, because startup reads all
/// preallocated space.
const AHEAD_PER_FREE: u64 = 64;
const AHEAD_AT_REST_BYTES_MAX: u64 = 256 << 20;
/// Segment files kept for recycling take at most the disk size divided by this. That exceeds the 1 % that retention
/// deletes at once.
const SPARES_PER_DISK: u64 = 64;
/// The interval between checks while the disk is full. It is long enough for removed segments to be deleted.
const FULL_POLL_PERIOD: Duration = Duration::from_secs(1);
/// Number of check intervals after a deletion until the followers, which poll at the same rate, have reported their new
/// disk usage.
const POLLS_UNTIL_HEARD: u32 = 3;

/// The parts that hold live data or store it elsewhere, which retention must consult.
pub struct Retention {
    pub member: Arc<Member>,
    policy: Arc<WritePolicy>,
    storage: Arc<Storage>,
    delivery: Arc<Delivery>,
    static_topics: Arc<StaticTopics>,
    /// The consumers' limit on reads, which also covers reading the keys of compacted topics.
    catch_up: Arc<CatchUp>,
    rewrites: Rewrites,
}

impl Retention {
    pub fn new(
        member: Arc<Member>,
        policy: Arc<WritePolicy>,
        storage: Arc<Storage>,
        delivery: Arc<Delivery>,
        static_topics: Arc<StaticTopics>,
        catch_up: Arc<CatchUp>,
    ) -> Retention {
        Retention {
            member,
            policy,
            storage,
            delivery,
            static_topics,
            catch_up,
            rewrites: Rewrites::default(),
        }
    }
}

/// The fullest of the disks needed for a quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct FullestDisk {
    used_percent: u8,
    /// Whether the disk belongs to a follower.
    elsewhere: bool,
    /// The disk's size, or a lower bound on it.
    disk_bytes: Option<u64>,
}

impl FullestDisk {
    /// Picks the fuller of the local disk and the needed follower's. A follower's disk size is estimated from the log
    /// size, which is the same on all members.
    fn of(own: (u8, Option<u64>), needed_used_percent: u8, log_bytes: u64) -> FullestDisk {
        let (used_percent, disk_bytes) = own;
        if needed_used_percent <= used_percent {
            return FullestDisk { used_percent, elsewhere: false, disk_bytes };
        }
        let disk_bytes = Some(log_bytes / u64::from(needed_used_percent) * 100);
        FullestDisk { used_percent: needed_used_percent, elsewhere: true, disk_bytes }
    }

    /// Returns how long after a deletion the reported disk usage is up to date again.
    fn settles_after(self, period: Duration) -> Duration {
        FULL_POLL_PERIOD.min(period) * if self.elsewhere { POLLS_UNTIL_HEARD } else { 1 }
    }
}

/// Watches the disk on every member. While this member leads, it also proposes the removal of messages.
pub async fn run<D: Disk>(
    retention: Arc<Retention>,
    log: LogReader<D>,
    used_percent: impl Fn(&Path) -> u8,
    disk_bytes: Option<u64>,
    hour_of_day: impl Fn(i64) -> u8,
) {
    let member = &retention.member;
    let period = Duration::from_millis(member.config.clean_resource_interval_ms);
    member.replica.set_full_percent(member.config.disk_space_warning_level_ratio);
    let mut disks = member.replica.disks();
    let (mut asked, mut throttle) = (false, LogThrottle::default());
    let mut given_up: Option<Instant> = None;
    let mut missing = MissingSegments::default();
    let note_use = || {
        // If the log cannot write, the disk counts as full, whatever the file system reports.
        let used = if log.has_space() { own_use(&retention.storage, &used_percent) } else { 100 };
        member.replica.note_disk_use(used);
        member.disk.note_use(used, used >= member.config.disk_space_warning_level_ratio);
        used
    };
    loop {
        while_measuring(missing.poll(&retention, &log), true, note_use).await;
        let used = note_use();
        let full_percent = member.settings().disk_space_clean_forcibly_ratio;
        log.set_ahead_at_rest_bytes(idle_preallocation_bytes(disk_bytes, used));
        log.set_spare_segments_max(spare_segments_max(&member.config, &member.disk, disk_bytes));
        let needed = disks.borrow_and_update().needed_used_percent;
        let log_bytes = log.tail().0.saturating_sub(log.first_position().0);
        let fullest = FullestDisk::of((used, disk_bytes), needed, log_bytes);
        // Segments that are still being deleted count as used.
        let is_settled = given_up.is_none_or(|at| at.elapsed() >= fullest.settles_after(period));
        let is_time = asked
            || member.config.delete_when.contains(hour_of_day(member.replica.wall_clock_ms()));
        let first = member.view.min_position().min(log.first_position());
        member.disk.note_earliest(member.view.stored_ms_from(first, TIME_SEARCH_BYTES));
        let is_tiered = has_tiers(member);
        let removal = async {
            match is_tiered {
                true => is_settled && tiered::poll(&retention, &log, fullest, is_time).await,
                false => is_settled && poll(&retention, &log, fullest, is_time).await,
            }
        };
        let has_removed = while_measuring(removal, retention.storage.has_archive(), note_use).await;
        if has_removed {
            given_up = Some(Instant::now());
        }
        warn_if_held(&member.disk, fullest, &mut throttle);
        let room_bytes = match member.config.tiered_store_local_bytes_max {
            bytes_max @ 1.. if is_tiered => bytes_max.min(free_bytes(disk_bytes, used)),
            _ => free_bytes(disk_bytes, used),
        };
        let is_filling = used < member.config.disk_space_warning_level_ratio;
        let is_full = fullest.used_percent >= full_percent;
        let pause =
            if is_full || missing.is_pending() { period.min(FULL_POLL_PERIOD) } else { period };
        asked = tokio::select! {
            biased;
            () = member.disk.retention_asked() => true,
            () = filled(&member.replica, log.tail(), room_bytes), if is_filling => false,
            () = filled_elsewhere(&mut disks, full_percent), if !is_full => false,
            () = sleep(pause) => false,
        };
    }
}

/// Awaits work that fetches or reads back segments. The disk goes on filling meanwhile, so it is measured if the work
/// `may_be_slow`.
async fn while_measuring<T>(
    work: impl Future<Output = T>,
    may_be_slow: bool,
    measure: impl Fn() -> u8,
) -> T {
    let mut work = pin!(work);
    loop {
        tokio::select! {
            biased;
            outcome = &mut work => return outcome,
            () = sleep(FULL_POLL_PERIOD), if may_be_slow => measure(),
        };
    }
}

/// Tells the operator which live data keeps the oldest segment, and how to clear it.
fn warn_if_held(disk: &LogDisk, fullest: FullestDisk, throttle: &mut LogThrottle) {
    let remedy = disk.held_by().map(|kind| kind.remedy());
    if let Some(held_by) = remedy.filter(|it| throttle.is_due((*it).to_owned())) {
        tracing::warn!(
            used_percent = fullest.used_percent,
            "the oldest segment stays for {held_by}"
        );
    }
}

/// How full this member's disk is. Of several disks the emptiest counts, because it gets the next segment. The one with
/// the indexes counts too when it is so full that sends are refused.
fn own_use(storage: &Storage, used_percent: impl Fn(&Path) -> u8) -> u8 {
    let config = &storage.member.config;
    let root = used_percent(&config.store_path_root_dir);
    let Some(emptiest) = storage.writable.iter().map(|dir| used_percent(dir)).min() else {
        return root.max(used_percent(&config.store_path_dledger_commit_log));
    };
    let others = root.max(used_percent(&config.store_path_dledger_commit_log));
    if others >= config.disk_space_warning_level_ratio { others.max(emptiest) } else { emptiest }
}

/// Maximum number of segments to remove at once. On a disk that is too full, segments are removed whatever their age,
/// so only as many as bring the use below the limit.
fn segments_at_once(member: &Member, used_percent: u8, disk_bytes: Option<u64>) -> usize {
    let too_much =
        (used_percent + 1).checked_sub(member.settings().disk_space_clean_forcibly_ratio);
    let (Some(too_much), Some(disk_bytes)) = (too_much, disk_bytes) else {
        return SEGMENTS_AT_ONCE;
    };
    let bytes = disk_bytes / 100 * u64::from(too_much);
    let segments = bytes.div_ceil(member.config.mapped_file_size_commit_log);
    usize::try_from(segments).unwrap_or(SEGMENTS_AT_ONCE).clamp(1, SEGMENTS_AT_ONCE)
}

/// The free space of a disk; `u64::MAX` if its size is unknown.
fn free_bytes(disk_bytes: Option<u64>, used_percent: u8) -> u64 {
    let free_percent = 100_u64.saturating_sub(used_percent.into());
    disk_bytes.map_or(u64::MAX, |bytes| bytes / 100 * free_percent)
}

/// Returns how much an idle log preallocates: enough for a burst, but a small fraction of the free space.
fn idle_preallocation_bytes(disk_bytes: Option<u64>, used_percent: u8) -> u64 {
    let free_bytes = disk_bytes.map_or(0, |bytes| free_bytes(Some(bytes), used_percent));
    (free_bytes / AHEAD_PER_FREE).min(AHEAD_AT_REST_BYTES_MAX)
}

/// Returns how many deleted segment files are kept for recycling.
fn spare_segments_max(config: &BrokerConfig, disk: &LogDisk, disk_bytes: Option<u64>) -> usize {
    let segment_bytes = config.mapped_file_size_commit_log;
    let fitting = disk_bytes.map_or(u64::MAX, |bytes| bytes / SPARES_PER_DISK / segment_bytes);
    let wanted = if disk.is_full() { 0 } else { config.log_spare_segments_max };
    wanted.min(usize::try_from(fitting).unwrap_or(usize::MAX))
}

/// Waits until the log has grown by a part of the free space.
async fn filled(replica: &ReplicaHandle<Write>, tail: Position, free_bytes: u64) {
    let wanted = tail.0.saturating_add((free_bytes / POLL_PER_FREE).max(POLL_BYTES_MIN));
    let mut status = replica.status();
    if status.wait_for(|status| status.last_position.0 >= wanted).await.is_err() {
        // The member is stopping.
        std::future::pending().await
    }
}

/// Waits until the disk of a follower needed for a quorum is too full.
async fn filled_elsewhere(disks: &mut watch::Receiver<GroupDisks>, forced_percent: u8) {
    if disks.wait_for(|disks| disks.needed_used_percent >= forced_percent).await.is_err() {
        // The member is stopping.
        std::future::pending().await
    }
}

/// Checks age and disks. Returns whether messages were removed.
async fn poll<D: Disk>(
    retention: &Retention,
    log: &LogReader<D>,
    fullest: FullestDisk,
    is_time: bool,
) -> bool {
    let member = &retention.member;
    let Some((removal, position)) = choose(member, log, fullest, is_time) else {
        let is_held = member.serving() && held_until_ms(member).is_some();
        member.disk.note_retention(false, is_held.then_some(LiveDataKind::RetentionHold));
        member.disk.note_leaving_below(Position(0));
        return false;
    };
    let Some(position) = removal.below(retention, log, position).await else { return false };
    tracing::info!(%position, fullest.used_percent, "messages below this position were deleted");
    true
}

/// Chooses the position below which the leader may delete the log, if any.
fn choose<D: Disk>(
    member: &Member,
    log: &LogReader<D>,
    fullest: FullestDisk,
    is_time: bool,
) -> Option<(Removal, Position)> {
    let (settings, lacks_room) = (member.settings(), early::lacks_room(member));
    let is_due =
        is_time || lacks_room || fullest.used_percent >= member.config.disk_max_used_space_ratio;
    if !member.serving() || !is_due {
        return None;
    }
    let segments = full_segments(&member.view, &member.config, log);
    let oldest_ms = expired_until_ms(member, reserved_ms(settings.file_reserved_time_hours));
    let end_of =
        |count: usize| segments.iter().take(count).next_back().map_or(Position(0), |it| it.end);
    let expired_below = end_of(segments.iter().take_while(|it| it.newest_ms <= oldest_ms).count());
    let is_forced = lacks_room && settings.clean_file_forcibly_enable;
    let needed = segments_at_once(member, early::majority_used_percent(member), fullest.disk_bytes);
    let wanted = if is_forced { end_of(needed).max(expired_below) } else { expired_below };
    (wanted > member.view.min_position())
        .then_some((Removal::Delete { is_forced, expired_below }, wanted))
}

/// Returns the sealed segments, oldest first, up to the per-deletion limit. All their entries must be applied, or a
/// timer or half message not yet in the state would be deleted with its segment.
fn full_segments<D: Disk>(
    view: &GroupView,
    config: &BrokerConfig,
    log: &LogReader<D>,
) -> Vec<SegmentAge> {
    let (mut segments, segment_bytes) = (Vec::new(), config.mapped_file_size_commit_log);
    let last = log.segment_start(view.max_position());
    let mut end = Position(log.segment_start(log.first_position()).0 + segment_bytes);
    // The log can start only at a boundary snapshot, and a full disk leaves segments without one. Such segments stay
    // after their logical deletion until a later one goes, so they must not count against the limit.
    let given_up = view.with_state(|state| state.local_position());
    while end <= given_up && log.snapshots().contains(end).is_ok_and(|has| !has) {
        end.0 += segment_bytes;
    }
    while end <= last && segments.len() < SEGMENTS_AT_ONCE {
        // The next segment's first message is not older than this segment's last.
        let newest_ms = view.stored_ms_from(end, TIME_SEARCH_BYTES).unwrap_or(i64::MAX);
        segments.push(SegmentAge { end, newest_ms });
        end = Position(end.0 + segment_bytes);
    }
    segments
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_uses_the_fuller_of_the_leader_and_follower_disks() {
        let of = |needed| FullestDisk::of((70, Some(1_000)), needed, 450);
        let own = FullestDisk { used_percent: 70, elsewhere: false, disk_bytes: Some(1_000) };
        assert_eq!((of(0), of(70)), (own, own));
        // The follower's disk holds at least the log's 450 bytes, at 90 % usage.
        let other = FullestDisk { used_percent: 90, elsewhere: true, disk_bytes: Some(500) };
        assert_eq!(of(90), other);
        assert!(other.settles_after(FULL_POLL_PERIOD) > own.settles_after(FULL_POLL_PERIOD));
    }

    #[test]
    fn free_space_is_unlimited_when_the_disk_size_is_unknown() {
        assert_eq!(free_bytes(Some(1000), 85), 150);
        assert_eq!(free_bytes(Some(1000), 100), 0);
        assert_eq!(free_bytes(None, 99), u64::MAX);
    }

    #[test]
    fn idle_log_preallocation_is_a_small_capped_share_of_free_space() {
        assert_eq!(idle_preallocation_bytes(None, 0), 0);
        assert_eq!(idle_preallocation_bytes(Some(100 << 20), 36), 1 << 20);
        assert_eq!(idle_preallocation_bytes(Some(100 << 20), 100), 0);
        assert_eq!(idle_preallocation_bytes(Some(1 << 40), 80), AHEAD_AT_REST_BYTES_MAX);
    }
}
