//! The command lines of `raftmq recover` and `raftmq init`, and what they print.
//!
//! Invariant: a recovery changes one store, and only after the operator has seen what each survivor holds and has
//! agreed.

use std::fmt::Write as _;
use std::io::{BufRead as _, Read as _};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use raft_log::RealDisk;
use raftmq_archive::Head;
use raftmq_base::{open_files, output};
use raftmq_config::{BrokerConfig, ConfigError, Configuration as _};
use raftmq_maintenance::restore::time_text;
use raftmq_maintenance::survivor::{RecoverError, Survivor, declare_new};
use raftmq_replication::MemberName;
use raftmq_state_machine::host::ThisMachine;

/// The longest answer that is read from the operator.
const ANSWER_BYTES_MAX: u64 = 1024;
/// Timeout for reading the archive. The object store may have been lost too, and must not block a recovery.
const ARCHIVE_LIMIT: Duration = Duration::from_secs(10);

/// The command line of `raftmq recover`.
#[derive(Debug, Args)]
pub struct RecoverArgs {
    /// Configuration file of a stopped member that has its data; give one for each survivor on this machine.
    #[arg(short = 'c', long = "configFile", value_name = "FILE", required = true)]
    config: Vec<PathBuf>,
    /// Show the survivors' logs without recovering.
    #[arg(long)]
    check: bool,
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

/// A survivor with its configuration.
type Member = (BrokerConfig, Survivor<RealDisk>);

/// Forces the group to recover from the most up-to-date surviving log.
pub fn run(arguments: &RecoverArgs) -> ExitCode {
    open_files::raise_limit();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    finish(runtime.map_err(Error::from).and_then(|runtime| {
        let outcome = runtime.block_on(recover(arguments));
        // Do not wait for blocking tasks: a read from a hung network share never returns.
        runtime.shutdown_background();
        outcome
    }))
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
        output::announce(format_args!("{member} founds group {group} at its next start."));
        Ok(())
    };
    finish(arguments.config.iter().try_for_each(declare))
}

fn finish(outcome: Result<(), Error>) -> ExitCode {
    let Err(error) = outcome else { return ExitCode::SUCCESS };
    output::remark(format_args!("raftmq: {error}"));
    match error {
        Error::Configuration(_) => ExitCode::from(crate::EXIT_CONFIGURATION),
        _ => ExitCode::FAILURE,
    }
}

fn load(path: &Path) -> Result<BrokerConfig, Error> {
    Ok(BrokerConfig::load(path, &[])?)
}

async fn recover(arguments: &RecoverArgs) -> Result<(), Error> {
    let mut members: Vec<Member> = Vec::new();
    for path in &arguments.config {
        let config = load(path)?;
        let survivor = Survivor::open(&ThisMachine, &config)?;
        members.push((config, survivor));
    }
    // Put the most up-to-date log first. An interrupted recovery has already started a newer history generation.
    members.sort_by_key(|(_, survivor)| {
        let generation = survivor.history().map_or(0, |history| history.generation);
        std::cmp::Reverse((generation, survivor.end()))
    });
    output::answer(table(&members))?;
    refuse_mixed(&members)?;
    if let Some(advice) = compare_with_archive(&members[0]).await {
        output::line(format_args!("\n{}", output::escaped(&advice)))?;
    }
    if arguments.check {
        return Ok(());
    }
    refuse_running(&members).await?;
    let (config, survivor) = members.swap_remove(0);
    let (member, group) = (config.member_id(), &config.dleger_group);
    output::line(format_args!(
        "\n{member} becomes the only member of group {group}. Messages that the group acknowledged \
         after the end of its log are lost, and nobody can count them. All other members are fenced."
    ))?;
    if !arguments.yes {
        confirm(group)?;
    }
    let ((term, index), had_standbys) = (survivor.end(), survivor.has_standbys());
    let history = survivor.recover().await?;
    output::announce(format_args!(
        "Recovered: the new history is {history}, generation {}.\n\
         1. Start {member}.\n\
         2. Start the other members with empty directories.\n\
         3. Run raftmq admin addMember -g {} -m 'NAME-HOST:PORT;NAME-HOST:PORT'.\n\
         If a lost member's data comes back, raftmq inspect --lost-after {term}:{index} lists the lost messages.",
        history.generation, config.broker_name
    ));
    if had_standbys {
        let quiet_ms = config.restore_quiet_ms;
        output::announce(format_args!(
            "For {quiet_ms} ms after the start, sends are refused while consumers go back (restoreQuietMs)."
        ));
    }
    Ok(())
}

fn table(members: &[Member]) -> String {
    let mut text = String::new();
    let mut row = |[member, history, term, index, stored, standing]: [&str; 6]| {
        // Writing to a string does not fail.
        let _ = writeln!(
            text,
            "{member:<8} {history:<16} {term:>9} {index:>12}  {stored:<24} {standing}"
        );
    };
    row(["#Member", "#History", "#LastTerm", "#LastIndex", "#LastStored", "#Log"]);
    for (config, survivor) in members {
        let history = survivor.history().map_or_else(|| "-".to_owned(), ToString::to_string);
        let (term, index) = survivor.end();
        let stored = survivor.last_stored_ms().map(jiff::Timestamp::from_millisecond);
        let stored =
            stored.and_then(Result::ok).map_or_else(|| "-".to_owned(), |at| at.to_string());
        let standing = if survivor.is_whole() { "whole" } else { "was catching up" };
        row([
            config.member_id(),
            &history,
            &term.to_string(),
            &index.to_string(),
            &stored,
            standing,
        ]);
    }
    text
}

/// Compares the survivor's log with the archive and returns advice. `None` if no archive is configured.
async fn compare_with_archive((config, survivor): &Member) -> Option<String> {
    let archive = config.archive_at(&config.archive_location()?);
    let unknown = |why: String| {
        Some(format!("The archive may have more than this log, and cannot be read: {why}."))
    };
    let runs = match tokio::time::timeout(ARCHIVE_LIMIT, archive.survey()).await {
        Ok(Ok(runs)) => runs,
        Ok(Err(error)) => return unknown(error.to_string()),
        Err(_) => return unknown("it does not answer".to_owned()),
    };
    let (history, (term, index)) = (survivor.history(), survivor.end());
    let has_more = |head: &&Head| {
        let is_further = (head.manifest.end.term, head.manifest.end.index) > (term.0, index.0);
        head.history.succeeds(history)
            || (history.is_none_or(|it| it.id == head.history.id) && is_further)
    };
    if let Some(head) = runs.heads.iter().rfind(has_more) {
        let (run, last) = (head.run.name(), head.last());
        return Some(format!(
            "The archive has more: run {run} reaches entry {} of {}. To keep those messages, use raftmq restore instead.",
            last.index,
            time_text(last.stored_ms)
        ));
    }
    let flaws = runs.heads.iter().filter_map(|head| head.flaw.as_ref());
    match flaws.chain(runs.unreadable.iter().map(|(_, flaw)| flaw)).next() {
        Some(flaw) => unknown(flaw.to_string()),
        None if runs.heads.is_empty() => unknown("it is empty, or not mounted".to_owned()),
        None => Some("The archive has no more than this log.".to_owned()),
    }
}

/// Logs of two groups, or of two unrelated histories, cannot be compared.
fn refuse_mixed(members: &[Member]) -> Result<(), Error> {
    let [(first_config, first), others @ ..] = members else { return Ok(()) };
    let group_of =
        |config: &BrokerConfig| (config.broker_cluster_name.clone(), config.dleger_group.clone());
    for (config, other) in others {
        let is_related = match (first.history(), other.history()) {
            (Some(one), Some(other)) => one.id == other.id || one.succeeds(Some(other)),
            _ => true,
        };
        if group_of(config) != group_of(first_config) || !is_related {
            return Err(Error::Refused(
                "these members belong to different groups or histories: name those of one"
                    .to_owned(),
            ));
        }
    }
    Ok(())
}

/// Fails if a peer is running, because it may have more entries or even be part of a quorum.
async fn refuse_running(members: &[Member]) -> Result<(), Error> {
    for (_, survivor) in members {
        if let Some((peer, address)) = survivor.running_peers().await?.pop_first() {
            return Err(Error::Refused(format!(
                "member {} runs at {} and has entries. If a majority of the members has its data, \
                 start those: the group needs no recovery. Otherwise stop that member, and compare \
                 it with raftmq recover --check",
                MemberName(peer),
                address.escape_debug()
            )));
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
