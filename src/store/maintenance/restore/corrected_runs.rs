//! Corrects the time ranges of archive runs before a restore chooses among them.
//!
//! A run that began, ended or was pruned while the clocks were ahead has that wrong time in its range. Only the log
//! records the correction.

use raft_log::Position;
use raftmq_archive::{Head, Moment, Runs, Target};
use raftmq_encryption::Keys;
use raftmq_state_machine::state::TimeRewinds;

use super::{Cut, RestoreError};

/// Returns the runs with corrected times. Replays only where a correction could change the choice for `target`.
pub(super) async fn corrected_runs(
    runs: &Runs,
    target: Target,
    keys: &Keys,
) -> Result<Runs, RestoreError> {
    let mut corrected = runs.clone();
    for head in corrected.heads.iter_mut().filter(|head| head.is_restorable()) {
        let of_history = runs.heads.iter().filter(|it| it.history.id == head.history.id);
        let Some(furthest) = of_history.max_by_key(|it| it.last().index) else { continue };
        let target_ms = match target {
            Target::Index(_) => continue,
            Target::Last => furthest.last().stored_ms,
            Target::Time(time_ms) => time_ms,
        };
        let is_continued = head.last().index < furthest.last().index;
        let latest_in_doubt = if is_continued { head.last() } else { head.whole_from };
        if latest_in_doubt.stored_ms.max(head.whole_from.stored_ms) <= target_ms {
            continue;
        }
        let Some(end) = Cut::if_readable(furthest, Target::Last, keys).await? else { continue };
        let rewinds = end.state.time_rewinds();
        head.whole_from.stored_ms = corrected_ms(head, head.whole_from, rewinds, keys).await?;
        head.manifest.last_stored_ms = corrected_ms(head, head.last(), rewinds, keys).await?;
    }
    Ok(corrected)
}

async fn corrected_ms(
    head: &Head,
    Moment { index, stored_ms }: Moment,
    rewinds: &TimeRewinds,
    keys: &Keys,
) -> Result<i64, RestoreError> {
    if rewinds.last_ms().is_none() {
        return Ok(stored_ms);
    }
    // Rewinds are recorded by position, and a moment has only an index.
    let cut = Cut::if_readable(head, Target::Index(index), keys).await?;
    let last_byte = cut.map(|cut| Position(cut.end.saturating_sub(1)));
    Ok(last_byte.map_or(stored_ms, |position| rewinds.corrected_ms(position, stored_ms)))
}
