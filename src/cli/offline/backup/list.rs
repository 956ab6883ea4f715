//! Lists the runs of an archive, with their restore points and dependencies.

use std::collections::BTreeSet;

use raftmq_archive::{Archive, Head, Runs};
use raftmq_base::output;
use raftmq_maintenance::restore::{Target, runs_of, time_text};
use serde_json::json;

use super::{Error, Format, MIB};

pub(super) async fn list(archive: &Archive, format: Format) -> Result<(), Error> {
    let runs = runs_of(archive).await?;
    let mut listed = Vec::new();
    for head in &runs.heads {
        listed.push((head, head.needs().await?));
    }
    match format {
        Format::Json => print_json(&runs, &listed)?,
        Format::Table => print_table(&runs, &listed)?,
    }
    for (run, flaw) in runs.unreadable {
        match flaw.object() {
            Some(_) => return Err(flaw.into()),
            None => super::verify::report(&run, flaw),
        }
    }
    Ok(())
}

fn bytes(head: &Head) -> u64 {
    head.manifest.blocks_end.saturating_sub(head.first_position)
}

fn state(runs: &Runs, head: &Head, needs: &BTreeSet<String>) -> String {
    let lacking = needs.iter().find(|run| !runs.heads.iter().any(|head| head.run.name() == *run));
    match (&head.flaw, lacking) {
        (Some(flaw), _) => flaw.to_string(),
        (None, Some(run)) => format!("its tier in run {run} is not here"),
        (None, None) if head.is_restorable() => "restorable".to_owned(),
        (None, None) => "catching up".to_owned(),
    }
}

/// Returns the first run whose log history supersedes this run's history.
fn replaced_by<'a>(runs: &'a Runs, head: &Head) -> Option<&'a str> {
    runs.heads
        .iter()
        .find(|other| other.history.succeeds(Some(&head.history)))
        .map(|other| other.run.name())
}

fn print_json(runs: &Runs, listed: &[(&Head, BTreeSet<String>)]) -> Result<(), output::Unwritten> {
    let current = runs.choose(Target::Last, None).unwrap_or_default();
    output::line(serde_json::Value::from_iter(listed.iter().map(|(head, needs)| {
        json!({
            "run": head.run.name(), "history": head.history.to_string(), "generation": head.history.generation,
            "first": head.whole_from, "last": head.last(), "bytes": bytes(head), "state": state(runs, head, needs),
            "needs": needs, "replacedBy": replaced_by(runs, head),
            "current": current.iter().any(|it| it.run.name() == head.run.name()),
        })
    })))
}

fn print_table(runs: &Runs, listed: &[(&Head, BTreeSet<String>)]) -> Result<(), output::Unwritten> {
    let row = |[run, from, to, first, last, mib, state]: [&str; 7]| {
        let state = output::escaped(state);
        output::line(format_args!(
            "{run:<30}  {from:<24}  {to:<24} {first:>12} {last:>12} {mib:>9}  {state}"
        ))
    };
    row(["#Run", "#From", "#To", "#FirstIndex", "#LastIndex", "#MiB", "#State"])?;
    for (head, needs) in listed {
        let (first, last) = (head.whole_from, head.last());
        let mut notes = vec![state(runs, head, needs)];
        notes.extend(needs.iter().map(|run| format!("(needs {run})")));
        notes.extend(replaced_by(runs, head).map(|run| format!("(replaced by {run})")));
        row([
            head.run.name(),
            &time_text(first.stored_ms),
            &time_text(last.stored_ms),
            &first.index.to_string(),
            &last.index.to_string(),
            &(bytes(head) / MIB).to_string(),
            &notes.join(" "),
        ])?;
    }
    Ok(())
}
