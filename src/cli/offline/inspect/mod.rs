//! `raftmq inspect`: shows what the store of a stopped broker holds, and checks it.
//!
//! Invariants: the store is only read. Entries and messages are printed while they are read, so memory holds one
//! entry and the group's state, however long the log is.

mod entries;
mod lost;
mod messages;
mod overview;
mod replay;
mod terminal;

use std::io;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::{ArgGroup, Args, ValueEnum};
use raft_log::{Depth, LogError, LogIndex, RealDisk, SpreadDisk, StoppedLog, Term, is_log_in_use};
use raftmq_base::output::{self, Unwritten};
use raftmq_config::{BrokerConfig, ConfigError, Configuration as _};
use raftmq_encryption::KeyError;
use raftmq_maintenance::{KeyFile, KeyFileError};

use self::replay::Replay;
use self::terminal::Terminal;

type Log = StoppedLog<SpreadDisk<RealDisk>>;

/// The command line of `raftmq inspect`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("store").required(true).args(["directory", "config"])))]
#[command(group(ArgGroup::new("list").args(["entries", "topic"])))]
pub struct InspectArgs {
    /// The broker's storePathRootDir, or the directory of its log.
    #[arg(value_name = "DIR")]
    directory: Option<PathBuf>,
    /// Configuration file of the broker, in place of a directory. An encrypted store needs it for the keys.
    #[arg(short = 'c', long = "configFile", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Read the whole log and verify all checksums.
    #[arg(long, conflicts_with = "list")]
    check: bool,
    /// List the entries with their commands.
    #[arg(long)]
    entries: bool,
    /// List the messages of this topic.
    #[arg(short = 't', long, value_name = "TOPIC")]
    topic: Option<String>,
    /// List the messages lost in a forced recovery. Use the value printed by raftmq recover.
    #[arg(long, value_name = "TERM:INDEX", conflicts_with_all = ["list", "check"])]
    lost_after: Option<lost::LogEnd>,
    /// Only the messages of this queue.
    #[arg(long, value_name = "ID", requires = "topic")]
    queue: Option<i32>,
    /// Only the messages from this queue offset on.
    #[arg(long, value_name = "OFFSET", requires = "topic")]
    from_offset: Option<i64>,
    /// Start at the entry with this index.
    #[arg(long, value_name = "INDEX", requires = "list")]
    from_index: Option<u64>,
    /// Maximum number of entries or messages to list.
    #[arg(long, value_name = "COUNT", requires = "list")]
    limit: Option<u64>,
    /// Text, or JSON with one object in each line.
    #[arg(short = 'o', long, value_name = "FORMAT", default_value = "text")]
    output: Format,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    // `raftmq admin` calls this format `table`.
    #[value(alias = "table")]
    Text,
    Json,
}

#[derive(Debug, thiserror::Error)]
enum InspectError {
    #[error(transparent)]
    Configuration(#[from] ConfigError),
    #[error("{0}: {1}; name a broker's storePathRootDir, or its configuration file with -c")]
    Directory(PathBuf, io::Error),
    #[error("{0} holds several logs; name one of them: {1}")]
    SeveralLogs(PathBuf, String),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error("entry {0} needs feature level {1}; use the newer version of raftmq that wrote it")]
    Newer(LogIndex, u32),
    #[error(transparent)]
    KeyFile(#[from] KeyFileError),
    #[error("entry {0}: {1}, and name the broker's configuration file with -c")]
    Key(LogIndex, KeyError),
    #[error("the log has no topic {0}, and no message of it; --entries shows what it holds")]
    NoTopic(String),
    #[error(
        "the list is incomplete: this log begins after entry {0}; try another member, or the archive"
    )]
    BeginsLate(LogIndex),
    #[error(
        "this log ends before {0}:{1}; compare the numbers with those of raftmq recover, or try another member"
    )]
    EndsEarly(Term, LogIndex),
    #[error(transparent)]
    Output(#[from] Unwritten),
}

/// Prints what was asked for. Fails if damage was found.
pub fn run(arguments: &InspectArgs) -> ExitCode {
    let mut flaws = 0;
    // Suppress logging, because the state machine logs replayed entries as if they were new.
    let silence = tracing::subscriber::NoSubscriber::default();
    match tracing::subscriber::with_default(silence, || inspect(arguments, &mut flaws)) {
        Ok(()) => {}
        Err(InspectError::Output(unwritten)) if unwritten.is_unread() => {}
        Err(error) => {
            output::diagnostic(format_args!("raftmq: {}", output::escaped(&error.to_string())));
            return match error {
                InspectError::Configuration(_) => ExitCode::from(crate::EXIT_CONFIGURATION),
                _ => ExitCode::FAILURE,
            };
        }
    }
    if flaws == 0 {
        return ExitCode::SUCCESS;
    }
    output::diagnostic(format_args!(
        "raftmq: the store is damaged (flaws: {flaws}); a member repairs its entries from the others \
         when it is started in its group"
    ));
    ExitCode::FAILURE
}

fn inspect(arguments: &InspectArgs, flaws: &mut u64) -> Result<(), InspectError> {
    let (directory, keys) = match (&arguments.directory, &arguments.config) {
        (Some(directory), _) => (log_directory(directory)?, Arc::default()),
        (None, Some(file)) => {
            let config = BrokerConfig::load(file, &[])?;
            let keys = Arc::clone(KeyFile::open(RealDisk::new(), &config)?.keys());
            (config.store_path_dledger_commit_log, keys)
        }
        (None, None) => unreachable!("the command line requires one of them"),
    };
    let is_in_use = is_log_in_use(&directory);
    if is_in_use {
        output::diagnostic(format_args!(
            "raftmq: a running broker has {} open, so its files change while they are read",
            output::escaped(&directory.to_string_lossy())
        ));
    }
    let log = StoppedLog::open(SpreadDisk::to_read(RealDisk::new(), &directory)?, &directory)?;
    let mut terminal = Terminal::new(arguments.output);
    let printed = if let Some(end) = arguments.lost_after {
        lost::list(&log, &keys, end, flaws, &mut terminal)
    } else if arguments.entries || arguments.topic.is_some() {
        let from = LogIndex(arguments.from_index.unwrap_or(0));
        let replay = Replay::new(&log, &keys, from, flaws)?;
        let limit = arguments.limit.unwrap_or(u64::MAX);
        match &arguments.topic {
            Some(topic) => messages::list(replay, topic, arguments, limit, &mut terminal),
            None => entries::list(replay, limit, &mut terminal),
        }
    } else {
        let depth = if arguments.check { Depth::All } else { Depth::End };
        let (found, checked) = overview::read(&log, &keys, depth)?;
        *flaws = found.flaw_count;
        let tiers = overview::tiers(&log, &keys, &found).unwrap_or_default();
        let shown = overview::OverviewReport {
            directory: &directory,
            is_in_use,
            found: &found,
            checked,
            tiers,
        };
        Ok(terminal.print(|| shown.text(), || shown.json())?)
    };
    // What was read before an error is printed too.
    let flushed = terminal.flush();
    printed.and(flushed.map_err(InspectError::from))
}

/// The directory of the log: the given one, or the one in it that holds a log.
fn log_directory(given: &Path) -> Result<PathBuf, InspectError> {
    let holds_log = |directory: &Path| {
        ["identity", "hard-state"].iter().any(|name| directory.join(name).is_file())
    };
    let inside = std::fs::read_dir(given);
    let inside = inside.map_err(|error| InspectError::Directory(given.to_owned(), error))?;
    let mut logs: Vec<PathBuf> =
        inside.flatten().map(|entry| entry.path()).filter(|path| holds_log(path)).collect();
    logs.sort();
    match &logs[..] {
        _ if holds_log(given) => Ok(given.to_owned()),
        [] => Ok(given.to_owned()),
        [only] => Ok(only.clone()),
        _ => {
            let names: Vec<_> = logs.iter().map(|log| log.to_string_lossy()).collect();
            Err(InspectError::SeveralLogs(given.to_owned(), names.join(", ")))
        }
    }
}
