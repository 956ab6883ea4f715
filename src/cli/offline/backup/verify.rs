//! Verifies all runs of an archive, prints the findings, and writes tombstones for lost objects.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};

use raftmq_archive::{Head, Run};
use raftmq_base::output;
use raftmq_cli_common::progress;
use raftmq_maintenance::lost_text;
use raftmq_maintenance::restore::{Planner, RestoreError, Verified};

use super::{Error, MIB};

pub(super) async fn verify(planner: &Planner<'_>) -> Result<(), Error> {
    let runs = &planner.runs;
    runs.unreadable.iter().for_each(|(run, flaw)| report(run, flaw));
    // A replaced run may have moved to a cold storage class. A run that needs it fails by itself.
    let mut failed = runs.unreadable.iter().filter(|(_, flaw)| flaw.object().is_some()).count();
    for head in &runs.heads {
        let found = read(planner, head).await.inspect_err(|error| report(&head.run, error));
        let is_needed = runs.heads.iter().any(|it| {
            it.run.name() != head.run.name()
                && it.manifest.tiers.iter().any(|tier| tier == head.run.name())
        });
        if found.as_ref().is_err_and(RestoreError::is_resumable)
            && runs.is_replaced(&head.run)
            && !is_needed
        {
            continue;
        }
        let Some(Verified { entries, snapshots, unopened, given_up, .. }) =
            found.ok().filter(Verified::is_sound)
        else {
            failed += 1;
            continue;
        };
        let note = unopened.map(|key| {
            format!("; without a key file, nothing was decrypted, and a restore needs key {key}")
        });
        let (run, note) = (head.run.name(), note.unwrap_or_default());
        output::line(format_args!(
            "{run}: {entries} entries and {snapshots} snapshots are intact{note}"
        ))?;
        if given_up > 0 {
            output::line(format_args!(
                "{run}: {given_up} objects are given up, with the earlier restore points that need them"
            ))?;
        }
    }
    let count = runs.heads.len() + runs.unreadable.len();
    match failed {
        0 => planner
            .verify_choice()
            .await
            .map_err(|error| Error::Refused(format!("restore --to last would refuse: {error}"))),
        _ => Err(Error::Refused(format!("{failed} of {count} runs cannot be restored whole"))),
    }
}

/// Checks a run, and prints its findings.
async fn read(planner: &Planner<'_>, head: &Head) -> Result<Verified, RestoreError> {
    let (run, position) = (&head.run, AtomicU64::new(0));
    let mib = |position: u64| position.saturating_sub(head.first_position) / MIB;
    let line = || {
        let (done, total) = (mib(position.load(Ordering::Relaxed)), mib(head.manifest.blocks_end));
        format!("{}: {done} of about {total} MiB read", run.name())
    };
    let found = progress::during(planner.verify(head, &position), line).await?;
    found
        .flawed_blocks
        .iter()
        .map(|(_, flaw)| flaw)
        .chain(&found.flawed_points)
        .for_each(|flaw| report(run, flaw));
    let mut named_below = 0;
    for (block, _) in &found.flawed_blocks {
        if *block >= named_below {
            named_below = print_lost_messages(planner, head, *block).await;
        }
    }
    found.refusal.iter().for_each(|refusal| report(run, refusal));
    Ok(found)
}

/// Prints the lost messages of a block's segment. Returns the log position that the listing covers up to.
async fn print_lost_messages(planner: &Planner<'_>, head: &Head, block: u64) -> u64 {
    match planner.loss_at(head, block).await {
        Ok(loss) => {
            loss.messages
                .iter()
                .for_each(|it| report(&head.run, format!("unreadable: {}", lost_text(it))));
            loss.end
        }
        Err(error) => {
            report(&head.run, format!("the messages at {block} cannot be listed: {error}"));
            (block + 1).next_multiple_of(head.manifest.segment_bytes)
        }
    }
}

/// Writes tombstones for lost runs and damaged objects, except the blocks after a run's last snapshot, which a
/// restore must replay.
pub(super) async fn give_up(planner: &Planner<'_>, is_confirmed: bool) -> Result<(), Error> {
    let unreadable = &planner.runs.unreadable;
    unreadable.iter().for_each(|(run, flaw)| report(run, flaw));
    let (mut lost, mut lost_runs, mut needed) = (Vec::new(), BTreeMap::new(), 0);
    for head in &planner.runs.heads {
        let found = read(planner, head).await?;
        if let Some(key) = found.unopened {
            return Err(Error::Refused(format!(
                "listing the messages needs key {key}: set encryptionKeyFile"
            )));
        }
        for name in head.needs().await? {
            let run = head.run.sibling(&name);
            if run.points().await?.is_empty() && !lost_runs.contains_key(&name) {
                planner
                    .messages_before(head)
                    .await?
                    .iter()
                    .for_each(|it| report(&run, format!("unreadable: {it}")));
                lost_runs.insert(name, run);
            }
        }
        // Other runs may still read tiered data from a run that is no longer restorable.
        let is_continued =
            planner.runs.heads.last().is_some_and(|last| last.run.name() != head.run.name());
        let below = match found.restored_from {
            None if is_continued => u64::MAX,
            _ => head.points().await?.last().copied().unwrap_or(0),
        };
        let (old, new): (Vec<_>, Vec<_>) =
            found.flawed_blocks.into_iter().partition(|(start, _)| *start < below);
        lost.extend(
            old.into_iter()
                .map(|(_, flaw)| flaw)
                .chain(found.flawed_points)
                .map(|flaw| (&head.run, flaw)),
        );
        needed += new.len();
    }
    let count = lost.len() + lost_runs.len();
    if !is_confirmed && count > 0 {
        return Err(Error::Refused(format!(
            "consumers would skip these messages; add --yes to give up {count} objects"
        )));
    }
    for (run, flaw) in &lost {
        run.give_up(flaw).await?;
    }
    for run in lost_runs.values() {
        run.declare_lost().await?;
    }
    output::announce(format_args!("Objects given up: {count}."));
    match needed {
        0 if unreadable.is_empty() => Ok(()),
        0 => Err(Error::Refused(format!(
            "{} runs cannot be read, so nothing of them is given up; copy their objects back",
            unreadable.len()
        ))),
        _ => Err(Error::Refused(format!(
            "{needed} blocks are not given up, because the last restore point of their run needs them; a leader that still has \
             them uploads them again"
        ))),
    }
}

pub(super) fn report(run: &Run, what: impl Display) {
    output::diagnostic(format_args!(
        "raftmq: {}: {}",
        run.name(),
        output::escaped(&what.to_string())
    ));
}
