//! `raftmq import`: writes a member's store from the store of a stopped RocketMQ broker.
//!
//! One thread reads and checks RocketMQ's files (`source`) and turns them into entries (`convert`). Another one
//! appends the entries to a new log and applies them, as a broker does (`target`).
//!
//! Invariant: the entries depend only on the source, never on a clock. Every member that imports the same source
//! therefore has the same log, and a resumed import regenerates the same entries. The source is only read.

mod convert;
mod entries;
mod error;
mod marker;
mod popped;
mod report;
mod source;
mod target;
mod waiting;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::mpsc::sync_channel;

use clap::Args;
use raftmq_base::{open_files, output};
use raftmq_cli_common::progress;
use raftmq_config::{BrokerConfig, Configuration as _};

use self::convert::{Bookmark, Converter};
use self::entries::Step;
use self::error::ImportError;
use self::marker::Marker;
use self::report::Report;
use self::source::{InRocksDb, Source};
use self::target::Target;

/// How many entries the reading thread may be ahead of the writing one.
const STEPS_AHEAD: usize = 32;

/// The command line of `raftmq import`.
#[derive(Debug, Args)]
pub struct ImportArgs {
    /// The storePathRootDir of a stopped RocketMQ broker; give one for each member of its group, the last leader first.
    #[arg(long, value_name = "DIR", required = true)]
    from: Vec<PathBuf>,
    /// Configuration file of the raftmq broker whose store is written.
    #[arg(short = 'c', long = "configFile", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Validate the source and print the report, without writing anything.
    #[arg(long)]
    check: bool,
    /// Checksum printed by the first member's import. Required for the other members.
    #[arg(long, value_name = "CHECKSUM", value_parser = |text: &str| u32::from_str_radix(text, 16))]
    same_as: Option<u32>,
    /// A directory with CommitLog files of the first --from, if they are not in their usual place.
    #[arg(long, value_name = "DIR")]
    commit_log: Vec<PathBuf>,
    /// Skip this topic.
    #[arg(long, value_name = "TOPIC")]
    without_topic: Vec<String>,
    /// Skip this RocksDB-backed part of the store. Export it first.
    #[arg(long, value_name = "PART")]
    without_rocksdb: Vec<InRocksDb>,
    /// Ignore the CommitLog from this position on. Corruption errors print the position.
    #[arg(long, value_name = "POSITION")]
    end_at: Option<u64>,
}

/// Runs an import to its end, and prints its report.
pub fn run(arguments: ImportArgs) -> ExitCode {
    open_files::raise_limit();
    let Err(error) = with_progress(arguments) else { return ExitCode::SUCCESS };
    output::diagnostic(format_args!("raftmq: {error}"));
    match error {
        ImportError::Configuration(_) => ExitCode::from(crate::EXIT_CONFIGURATION),
        _ => ExitCode::FAILURE,
    }
}

fn with_progress(arguments: ImportArgs) -> Result<(), ImportError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    let runtime = runtime.map_err(ImportError::Thread)?;
    let percent = Arc::new(AtomicU8::new(0));
    let shown = Arc::clone(&percent);
    let work = runtime.spawn_blocking(move || import(&arguments, &percent));
    let line = || format!("{} % of the CommitLog is read", shown.load(Ordering::Relaxed));
    let ended = runtime.block_on(progress::during(work, line));
    match output::line(ended.map_err(|error| ImportError::Thread(error.into()))??) {
        Err(unwritten) if !unwritten.is_unread() => Err(unwritten.into()),
        _ => Ok(()),
    }
}

/// Runs the import and returns the report text.
fn import(arguments: &ImportArgs, percent: &AtomicU8) -> Result<String, ImportError> {
    let config = &match &arguments.config {
        Some(path) => BrokerConfig::load(path, &[])?,
        None => BrokerConfig::without_file(&[])?,
    };
    if !config.encryption_key_file.as_os_str().is_empty() {
        // Members must independently produce identical bytes, and encrypted entries would differ.
        output::diagnostic(format_args!(
            "encryptionKeyFile applies only once the broker starts: imported messages stay plain until retention \
             removes them; raftmq mirror stores them encrypted"
        ));
    }
    let source = Source::open(arguments)?;
    if arguments.check {
        let start = Bookmark::first(&source, config);
        let report = Converter::new(source, config, start, &mut |_| Ok(())).run(percent)?;
        compare(arguments, &report)?;
        return Ok(format!("{report}Nothing was written."));
    }
    refuse_unsafe_target(arguments, config)?;
    let (marker, start) = Marker::open(config, Bookmark::first(&source, config))?;
    if start.position > source.start {
        output::diagnostic(format_args!("the import goes on at position {}", start.position));
    }
    let mut target = Target::open(config, marker, start.written.entries)?;
    let report = copy(source, config, start, &mut target, percent)?;
    compare(arguments, &report)?;
    target.finish()?;
    let (member, root) = (config.member_id(), config.store_path_root_dir.display());
    Ok(format!("{report}The store of {member} in {root} is complete."))
}

fn copy(
    source: Source,
    config: &BrokerConfig,
    start: Bookmark,
    target: &mut Target,
    percent: &AtomicU8,
) -> Result<Report, ImportError> {
    let (sender, steps) = sync_channel::<Step>(STEPS_AHEAD);
    std::thread::scope(|scope| {
        let read = move || {
            let mut send = |step| sender.send(step).map_err(|_| ImportError::Abandoned);
            Converter::new(source, config, start, &mut send).run(percent)
        };
        let reading = std::thread::Builder::new().spawn_scoped(scope, read);
        let reading = reading.map_err(ImportError::Thread)?;
        steps.into_iter().try_for_each(|step| target.take(step))?;
        reading.join().map_err(|_| ImportError::Abandoned)?
    })
}

fn refuse_unsafe_target(arguments: &ImportArgs, config: &BrokerConfig) -> Result<(), ImportError> {
    let own = [&config.store_path_root_dir, &config.store_path_dledger_commit_log];
    for target in own.into_iter().chain(&config.segment_paths.0) {
        let target = std::path::absolute(target).map_err(ImportError::at(target))?;
        let existing = target.ancestors().find_map(|directory| directory.canonicalize().ok());
        for source in arguments.from.iter().chain(&arguments.commit_log) {
            let source = source.canonicalize().map_err(ImportError::at(source))?;
            if existing.as_ref().is_some_and(|existing| existing.starts_with(&source)) {
                return Err(ImportError::TargetInSource(target));
            }
        }
    }
    // Raft assumes that entries with the same index and term are equal, so it would never detect differing imports.
    let is_first = config.voters().into_iter().min() == Some(config.raft_id());
    if !is_first && arguments.same_as.is_none() {
        return Err(ImportError::NeedsChecksum(config.member_id().to_owned()));
    }
    Ok(())
}

fn compare(arguments: &ImportArgs, report: &Report) -> Result<(), ImportError> {
    match arguments.same_as {
        Some(expected) if expected != report.checksum => {
            Err(ImportError::OtherChecksum { expected, found: report.checksum })
        }
        _ => Ok(()),
    }
}
