//! Reports the status of log directories, archive and encryption in the broker's runtime info.

use std::collections::BTreeMap;

use raftmq_config::group::LOST_LOG;
use raftmq_state_machine::GroupView;

use super::Storage;
use crate::member::{Member, is_rehearsal};
use crate::policy::retention_hold::held_until_ms;
use crate::policy::retention_time::reserved_ms;

/// Keys of the runtime information that other members read.
pub(super) const SEEN_RUNS: &str = "archiveRuns";
pub(super) const KNOWN_KEYS: &str = "encryptionKnownKeys";

/// Bytes and seconds of the applied log that the archive lacks; none unless this member leads.
pub fn behind(storage: &Storage) -> Option<(u64, u64)> {
    let member = &storage.member;
    let (end, complete_at) = {
        let status = storage.status.lock();
        (status.written.as_ref().map(|written| written.end), status.complete_at)
    };
    let seconds = complete_at.filter(|_| member.serving())?.elapsed().as_secs();
    let end = end.unwrap_or_else(|| member.view.local_position());
    Some((member.view.max_position().0.saturating_sub(end.0), seconds))
}

/// Seconds since this member last read from the archive, or since its start; none without an archive.
pub fn unseen_seconds(storage: &Storage) -> Option<u64> {
    let seen_at = storage.status.lock().seen_at.unwrap_or(storage.member.identity.started_at);
    storage.has_archive().then(|| seen_at.elapsed().as_secs())
}

/// Returns the size of the retained log that exists only in the archive.
pub fn tiered_bytes(view: &GroupView) -> u64 {
    view.with_state(|state| state.local_position().0 - state.min_position().0)
}

/// Returns the size of the log that this member should have on its disk, and lacks.
pub fn missing_bytes(view: &GroupView) -> u64 {
    view.missing_log().map_or(0, |missing| missing.end.0 - missing.start.0)
}

/// Returns the size of the log that the group last gave up, until all of it would have expired.
pub fn lost_bytes(member: &Member) -> u64 {
    let oldest_ms = member
        .replica
        .now_ms()
        .saturating_sub(reserved_ms(member.settings().file_reserved_time_hours));
    let settings = member.stored_settings();
    let lost = settings
        .get(LOST_LOG)
        .filter(|it| it.file_value.parse().is_ok_and(|at_ms: i64| at_ms > oldest_ms));
    lost.and_then(|it| it.value.parse().ok()).unwrap_or(0)
}

/// Returns the storage status fields for `brokerStatus` and `doctor`, omitting those that do not apply.
pub fn runtime_info(storage: &Storage) -> BTreeMap<String, String> {
    let member = &storage.member;
    let mut info = BTreeMap::new();
    for dir in &storage.writable {
        if let Some(space) = member.disk.space(dir).filter(|space| space.total_bytes > 0) {
            let ratio = 1.0 - space.free_bytes as f64 / space.total_bytes as f64;
            info.insert(format!("commitLogDiskRatio_{}", dir.display()), format!("{ratio:.2}"));
        }
    }
    let joined = |items: Vec<String>| Some(items.join(",")).filter(|list| !list.is_empty());
    let positive = |number: u64| (number > 0).then(|| number.to_string());
    let (behind, seal) = (behind(storage), member.view.with_state(|state| state.seal()));
    let (tiered, unindexed) = (tiered_bytes(&member.view), member.view.unindexed_bytes());
    let read_failure = match &storage.archive {
        Some((_, cache)) => cache.0.failure().map(|error| error.to_string()),
        None => (tiered > 0).then(|| "its file names no archive".to_owned()),
    };
    let (is_rehearsal, unseen_s) = (is_rehearsal(&member.replica), unseen_seconds(storage));
    let is_filling =
        member.disk.used_percent() >= member.settings().disk_space_clean_forcibly_ratio;
    let held_s = held_until_ms(member).map(|until_ms| (until_ms - member.replica.now_ms()) / 1_000);
    let (serving, status) = (member.serving(), storage.status.lock());

    let failures = [
        &status.archive_failure,
        &status.point_failure,
        &status.read_back_failure,
        &status.scrub_failure,
    ];
    let manifest = status.written.as_ref().map(|written| &written.manifest);
    let restorable = manifest.filter(|it| it.end.index >= it.whole_from.index);
    let facts = [
        (
            "unusedDirectories",
            joined(storage.unused.iter().map(|it| it.display().to_string()).collect()),
        ),
        (SEEN_RUNS, joined(status.seen_runs.clone())),
        ("archiveRun", status.written.as_ref().map(|it| it.run.clone())),
        (
            "archiveRunSeconds",
            manifest.and(status.written_since).map(|at| at.elapsed().as_secs().to_string()),
        ),
        ("archiveBehindBytes", behind.map(|(bytes, _)| bytes.to_string())),
        ("archiveBehindSeconds", behind.map(|(_, seconds)| seconds.to_string())),
        ("archiveIntervalMs", unseen_s.map(|_| member.config.archive_interval_ms.to_string())),
        ("rehearsal", is_rehearsal.then(|| true.to_string())),
        ("archiveUnseenSeconds", unseen_s.map(|seconds| seconds.to_string())),
        ("archiveLastStoredMs", restorable.map(|manifest| manifest.last_stored_ms.to_string())),
        ("archiveScrubbedMs", status.scrubbed_ms.map(|time_ms| time_ms.to_string())),
        ("archiveDamage", status.damage.values().next().map(ToString::to_string)),
        ("archiveFailure", failures.into_iter().find_map(Option::clone)),
        ("archiveReadFailure", status.reindex_failure.clone().or(read_failure)),
        (
            "retentionHeldBy",
            member.disk.held_by().filter(|_| is_filling).map(|kind| kind.remedy().to_owned()),
        ),
        ("tieredBytes", positive(tiered)),
        ("tieredUnindexedBytes", positive(unindexed).filter(|_| tiered > 0)),
        ("logMissingBytes", positive(missing_bytes(&member.view))),
        ("logLostBytes", positive(lost_bytes(member)).filter(|_| serving)),
        ("retentionHoldSeconds", held_s.filter(|_| serving).map(|seconds| seconds.to_string())),
        ("tieredObstacle", status.offload_obstacle.clone().filter(|_| serving)),
        (KNOWN_KEYS, joined(storage.keys.known().iter().map(ToString::to_string).collect())),
        ("encryptionFileKey", storage.keys.current().map(|key| key.to_string())),
        ("encryptionKey", seal.map(|seal| seal.key.to_string())),
        ("encryptionCipher", seal.map(|seal| seal.cipher.name().to_owned())),
        ("encryptionExposedTo", storage.keys.exposed_to().map(|key| key.to_string())),
        ("encryptionObstacle", status.key_obstacle.clone()),
        ("encryptionFileFailure", status.key_file_failure.clone()),
    ];
    info.extend(facts.into_iter().filter_map(|(key, value)| Some((key.to_owned(), value?))));
    info
}
