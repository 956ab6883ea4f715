//! Checks all runs of an archive, and prints what was found.

use std::fmt::Display;
use std::sync::atomic::{AtomicU64, Ordering};

use raftmq_archive::{Head, Run};
use raftmq_base::output;
use raftmq_server::store::restore::{Planner, RestoreError, Verified};

use super::{Error, MIB};
use crate::progress;

pub(super) async fn verify(planner: &Planner<'_>) -> Result<(), Error> {
    let runs = &planner.runs;
    runs.unreadable.iter().for_each(|(run, flaw)| remark(run, flaw));
    let mut failed = runs.unreadable.len();
    for head in &runs.heads {
        let found = read(planner, head).await.inspect_err(|error| remark(&head.run, error));
        let Some(Verified { entries, snapshots, unopened, .. }) =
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
    }
    let count = runs.heads.len() + runs.unreadable.len();
    match failed {
        0 => planner
            .verify_choice()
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
        .for_each(|flaw| remark(run, flaw));
    found.refusal.iter().for_each(|refusal| remark(run, refusal));
    Ok(found)
}

fn remark(run: &Run, what: impl Display) {
    output::remark(format_args!("raftmq: {}: {}", run.name(), output::escaped(&what.to_string())));
}
