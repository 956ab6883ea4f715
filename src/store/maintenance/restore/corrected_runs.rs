//! Corrects the time ranges of archive runs before a restore chooses among them.
//!
//! A run that began, ended or was pruned while the clocks were ahead has that wrong time in its range. Only the log
//! records the correction.

use std::collections::BTreeSet;

use raft_log::Position;
use raftmq_archive::{Head, PointInTime, Runs, Target};
use raftmq_encryption::Keys;
use raftmq_state_machine::state::TimeRewinds;

use super::{Cut, RestoreError};

/// Returns the runs with corrected times, and the errors that prevented a correction. Replays only for times that are
/// after `target` or after their history's end.
pub(super) async fn corrected_runs(
    runs: &Runs,
    target: Target,
    keys: &Keys,
) -> (Runs, Vec<RestoreError>) {
    let (mut corrected, mut errors) = (runs.clone(), Vec::new());
    for id in BTreeSet::from_iter(runs.heads.iter().map(|head| head.history.id)) {
        let of_history = runs.heads.iter().filter(|head| head.history.id == id);
        let Some(furthest) = of_history.max_by_key(|head| head.last().index) else { continue };
        let heads = corrected.heads.iter_mut().filter(|head| head.history.id == id);
        let in_doubt = Vec::from_iter(heads.filter(|it| is_in_doubt(it, furthest.last(), target)));
        if in_doubt.is_empty() {
            continue;
        }
        let end = Cut::find(furthest, Target::Last, keys, &TimeRewinds::default()).await;
        for head in in_doubt {
            if let Ok(end) = &end {
                match correct(head, end.state.time_rewinds(), keys).await {
                    Ok(()) => continue,
                    Err(error) => errors.push(error),
                }
            }
            exclude_times_after(head, furthest.last().stored_ms, keys).await;
        }
        errors.extend(end.err());
    }
    (corrected, errors)
}

async fn correct(head: &mut Head, rewinds: &TimeRewinds, keys: &Keys) -> Result<(), RestoreError> {
    head.whole_from.stored_ms = corrected_ms(head, head.whole_from, rewinds, keys).await?;
    let last_ms = corrected_ms(head, head.last(), rewinds, keys).await?;
    if last_ms < head.last().stored_ms {
        // The rewind has that time too, and is not in this run.
        head.manifest.last_stored_ms = last_ms.saturating_sub(1);
    }
    Ok(())
}

/// Ends the run's time range before its first entry that is later than the history's end. The true time of that entry
/// is unknown.
async fn exclude_times_after(head: &mut Head, end_ms: i64, keys: &Keys) {
    if head.last().stored_ms > end_ms {
        let cut = Cut::find(head, Target::Time(end_ms), keys, &TimeRewinds::default()).await;
        let last = cut.map_or(head.whole_from, |cut| cut.point_in_time());
        head.manifest.last_stored_ms = last.stored_ms.min(end_ms);
    }
}

fn is_in_doubt(head: &Head, history_end: PointInTime, target: Target) -> bool {
    let limit_ms = match target {
        Target::Time(time_ms) => time_ms.min(history_end.stored_ms),
        Target::Last | Target::Index(_) => history_end.stored_ms,
    };
    let is_continued = head.last().index < history_end.index;
    let ends_later = is_continued && head.last().stored_ms > limit_ms;
    head.is_restorable() && (ends_later || head.whole_from.stored_ms > limit_ms)
}

async fn corrected_ms(
    head: &Head,
    PointInTime { index, stored_ms }: PointInTime,
    rewinds: &TimeRewinds,
    keys: &Keys,
) -> Result<i64, RestoreError> {
    if rewinds.last_ms().is_none() {
        return Ok(stored_ms);
    }
    // Rewinds are recorded by position, and a restore point has only an index.
    let cut = Cut::if_readable(head, Target::Index(index), keys).await?;
    // If the run's end is damaged, the start of its tail is near enough: at worst the range ends too early.
    let tail = (index == head.last().index).then_some(head.manifest.blocks_end);
    let last_byte = cut.map(|cut| cut.end).or(tail).map(|end| Position(end.saturating_sub(1)));
    Ok(last_byte.map_or(stored_ms, |position| rewinds.corrected_ms(position, stored_ms)))
}
