//! The command lines of `raftmq recover` and `raftmq init`, and what they print.
//!
//! Invariant: a recovery changes one store, and only after the operator has seen what each survivor holds and has
//! agreed.

use std::fmt::Write as _;
use std::io::{BufRead as _, Read as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use raft_log::RealDisk;
use raftmq_archive::{Head, Runs};
use raftmq_base::{open_files, output};
use raftmq_config::{BrokerConfig, ConfigError, Configuration as _};
use raftmq_maintenance::restore::time_text;
use raftmq_maintenance::successor::Purpose;
use raftmq_maintenance::survivor::{RecoverError, Survivor, declare_new};

use raftmq_state_machine::host::ThisMachine;

use crate::successor::{self, ARCHIVE_LIMIT, SuccessorArgs};

/// The longest answer that is read from the operator.
const ANSWER_BYTES_MAX: u64 = 1024;

/// The command line of `raftmq recover`.
#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// Configuration file of a stopped member that has its data; give one for each survivor on this machine.
    #[arg(short = 'c', long = "configFile", value_name = "FILE", required = true)]
    config: Vec<PathBuf>,
    #[command(flatten)]
    successor: SuccessorArgs,
    /// Recover a fenced member, because the successor that fenced it is abandoned.
    #[arg(long)]
    unfence: bool,
    /// Skip confirmation.
    #[arg(long, conflicts_with = "check")]
    yes: bool,
}

/// The command line of `raftmq init`.
#[derive(Debug, Args)]
pub struct InitArgs {
    /// Configuration file of an initial member. Repeat for each one on this machine.
    #[arg(short = 'c', long = "configFile", value_name = "FILE", required = true)]
    config: Vec<PathBuf>,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Configuration(#[from] ConfigError),
    #[error(transparent)]
    Store(#[from] RecoverError),
    #[error(transparent)]
    Output(#[from] output::Unwritten),
    #[error(transparent)]
    System(#[from] std::io::Error),
    #[error("{0}; nothing was changed")]
    Refused(String),
}

type Member = Survivor<RealDisk>;

/// Forces the group to recover from the most up-to-date surviving log.
pub fn run(arguments: &RecoverArgs) -> ExitCode {
    open_files::raise_limit();
    finish(crate::block_on(recover(arguments)).unwrap_or_else(|error| Err(error.into())))
}

/// Creates the stores of a new group's initial members.
pub fn init(arguments: &InitArgs) -> ExitCode {
    let declare = |path: &PathBuf| {
        let config = load(path)?;
        if config.raft_joins_group {
            let path = path.display();
            return Err(Error::Refused(format!(
                "{path} has raftJoinsGroup=true: remove that line"
            )));
        }
        declare_new(&ThisMachine, &config)?;
        let (member, group) = (config.member_id(), &config.dleger_group);
        output::announce(format_args!("{member} bootstraps group {group} at its next start."));
        Ok(())
    };
    finish(arguments.config.iter().try_for_each(declare))
}

fn finish(outcome: Result<(), Error>) -> ExitCode {
    let Err(error) = outcome else { return ExitCode::SUCCESS };
    output::diagnostic(format_args!("raftmq: {}", output::escaped(&error.to_string())));
    match error {
        Error::Configuration(_) => ExitCode::from(crate::EXIT_CONFIGURATION),
        _ => ExitCode::FAILURE,
    }
}

fn load(path: &Path) -> Result<BrokerConfig, Error> {
    Ok(BrokerConfig::load(path, &[])?)
}

async fn recover(arguments: &RecoverArgs) -> Result<(), Error> {
    let mut members = Vec::new();
    for path in &arguments.config {
        members.push(Survivor::open(&ThisMachine, &load(path)?)?);
    }
    // Put the most up-to-date log first. An interrupted recovery has already started a newer history generation.
    members.sort_by_key(|survivor| {
        let generation = survivor.history().map_or(0, |history| history.generation);
        std::cmp::Reverse((generation, survivor.end()))
    });
    output::answer(table(&members))?;
    refuse_mixed(&members)?;
    let (flags, mut peers) = (&arguments.successor, Vec::new());
    for survivor in members.iter().filter(|_| flags.purpose() == Purpose::Replace) {
        peers.extend(survivor.running_peers().await?);
    }
    peers.sort_by_key(|peer| peer.id);
    peers.dedup_by_key(|peer| peer.id);
    let survivor = members.swap_remove(0);
    let runs = read_archive(&survivor.config).await;
    if let Some(runs) = &runs {
        output::line(format_args!(
            "\n{}",
            output::escaped(&compare_with_archive(&survivor, runs))
        ))?;
    }
    if let Some(by) = survivor.fenced_by().filter(|_| !arguments.unfence) {
        return Err(Error::Refused(format!(
            "{} is fenced: history {by} has replaced its own, so recover a member of that history. If it was \
             abandoned, add --unfence",
            survivor.config.member_id()
        )));
    }
    let mut plan = match survivor.successor(flags.purpose(), &peers) {
        Err(error) if flags.check => return Ok(output::line(format_args!("warning   {error}"))?),
        plan => plan?,
    };
    plan.known.extend(runs.iter().flatten().flat_map(Runs::histories).cloned());
    let survey = successor::survey(&plan.config).await;
    successor::check(&mut plan, &survey, 0);
    // On standard error, because scripts read the table.
    plan.found.to_string().lines().for_each(|line| output::diagnostic(format_args!("{line}")));
    if flags.check {
        return Ok(());
    }
    plan.found.verdict(flags.force).map_err(Error::Refused)?;
    let (member, group) = (plan.config.member_id(), &plan.config.dleger_group);
    match plan.purpose {
        Purpose::Replace => output::line(format_args!(
            "\n{member} becomes the only member of group {group}. Messages that the group acknowledged after the end \
             of its log are lost, and nobody can count them. All other voters are fenced."
        ))?,
        Purpose::Rehearse => output::line(format_args!(
            "\nThis directory of {member} becomes a rehearsal, and never serves the real group {group} again."
        ))?,
    }
    if !arguments.yes {
        confirm(group)?;
    }
    let history = survivor.recover(&plan).await?;
    let steps = successor::announce(&plan, &history).await;
    output::announce(format_args!(
        "Recovered: the new history is {history}, generation {}.\n{steps}",
        history.generation
    ));
    Ok(())
}

fn table(members: &[Member]) -> String {
    let mut text = String::new();
    let mut row = |[member, history, term, index, stored, log]: [&str; 6]| {
        // Writing to a string does not fail.
        let _ =
            writeln!(text, "{member:<8} {history:<16} {term:>9} {index:>12}  {stored:<24} {log}");
    };
    row(["#Member", "#History", "#LastTerm", "#LastIndex", "#LastStored", "#Log"]);
    for survivor in members {
        let history = survivor.history().map_or_else(|| "-".to_owned(), |it| it.to_string());
        let (term, index) = survivor.end();
        let stored = survivor.last_stored_ms().map(jiff::Timestamp::from_millisecond);
        let stored =
            stored.and_then(Result::ok).map_or_else(|| "-".to_owned(), |at| at.to_string());
        let log = if survivor.is_whole() { "whole" } else { "was catching up" };
        row([
            survivor.config.member_id(),
            &history,
            &term.to_string(),
            &index.to_string(),
            &stored,
            log,
        ]);
    }
    text
}

/// Reads the runs, or returns why that fails. `None` if no archive is configured.
async fn read_archive(config: &BrokerConfig) -> Option<Result<Runs, String>> {
    let archive = config.archive_at(&config.archive_location()?);
    Some(match tokio::time::timeout(ARCHIVE_LIMIT, archive.survey()).await {
        Ok(runs) => runs.map_err(|error| error.to_string()),
        Err(_) => Err("it does not answer".to_owned()),
    })
}

/// Compares the survivor's log with the archive and returns advice.
fn compare_with_archive(survivor: &Member, runs: &Result<Runs, String>) -> String {
    let unknown =
        |why: &str| format!("The archive may have more than this log, and cannot be read: {why}.");
    let runs = match runs {
        Ok(runs) => runs,
        Err(why) => return unknown(why),
    };
    let (history, (term, index)) = (survivor.history(), survivor.end());
    let history = history.as_ref();
    let has_more = |head: &&Head| {
        let is_further = (head.manifest.end.term, head.manifest.end.index) > (term.0, index.0);
        head.history.succeeds(history)
            || (history.is_none_or(|it| it.id == head.history.id) && is_further)
    };
    if let Some(head) = runs.heads.iter().rfind(has_more) {
        let (run, last) = (head.run.name(), head.last());
        return format!(
            "The archive has more: run {run} reaches entry {} of {}. To keep those messages, use raftmq restore instead.",
            last.index,
            time_text(last.stored_ms)
        );
    }
    let flaws = runs.heads.iter().filter_map(|head| head.flaw.as_ref());
    match flaws.chain(runs.unreadable.iter().map(|(_, flaw)| flaw)).next() {
        Some(flaw) => unknown(&flaw.to_string()),
        None if runs.heads.is_empty() => {
            unknown("it is empty, or not mounted. If it is lost, run raftmq backup init")
        }
        None => "The archive has no more than this log.".to_owned(),
    }
}

/// Logs of two groups, or of two unrelated histories, cannot be compared.
fn refuse_mixed(members: &[Member]) -> Result<(), Error> {
    let [first, others @ ..] = members else { return Ok(()) };
    let group_of =
        |config: &BrokerConfig| (config.broker_cluster_name.clone(), config.dleger_group.clone());
    for other in others {
        let is_related = match (first.history(), other.history()) {
            (Some(one), Some(other)) => one.id == other.id || one.succeeds(Some(&other)),
            _ => true,
        };
        if group_of(&other.config) != group_of(&first.config) || !is_related {
            return Err(Error::Refused(
                "these members belong to different groups or histories: name those of one"
                    .to_owned(),
            ));
        }
    }
    Ok(())
}

fn confirm(group: &str) -> Result<(), Error> {
    output::line("Type the name of the group to go on:")?;
    let mut answer = String::new();
    std::io::stdin().lock().take(ANSWER_BYTES_MAX).read_line(&mut answer)?;
    match answer.trim() == group {
        true => Ok(()),
        false => Err(Error::Refused(format!("the answer is not {group}; scripts pass --yes"))),
    }
}
