//! The command line of `raftmq disk`, which works on the directories of a stopped member's log.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use raft_log::{LogError, RealDisk};
use raftmq_base::output;
use raftmq_config::{BrokerConfig, ConfigError, Configuration as _};
use raftmq_maintenance::MemberOptions as _;
use raftmq_state_machine::host::{Host as _, ThisMachine};

/// The command line of `raftmq disk`.
#[derive(Debug, Args)]
pub struct DiskArgs {
    #[command(subcommand)]
    command: DiskCommand,
}

#[derive(Debug, Subcommand)]
enum DiskCommand {
    /// Move the segments in readOnlyCommitLogStorePaths to the other directories.
    Drain {
        /// Configuration file of the stopped member.
        #[arg(short = 'c', long = "configFile", value_name = "FILE")]
        config: PathBuf,
    },
    /// Mark disks as replaced by empty ones. The next start fetches their segments from other members.
    Replace {
        /// Configuration file of the stopped member.
        #[arg(short = 'c', long = "configFile", value_name = "FILE")]
        config: PathBuf,
        /// The directories on those disks, as configured.
        #[arg(value_name = "DIR", required = true)]
        directories: Vec<PathBuf>,
    },
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Configuration(#[from] ConfigError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error("{0}; nothing was changed")]
    Refused(String),
}

/// Runs `raftmq disk`.
pub fn run(arguments: &DiskArgs) -> ExitCode {
    let (DiskCommand::Drain { config } | DiskCommand::Replace { config, .. }) = &arguments.command;
    let outcome =
        BrokerConfig::load(config, &[]).map_err(Error::from).and_then(|settings| match &arguments
            .command
        {
            DiskCommand::Drain { .. } => drain(&settings),
            DiskCommand::Replace { directories, .. } => replace(&settings, directories),
        });
    let Err(error) = outcome else { return ExitCode::SUCCESS };
    output::diagnostic(format_args!("raftmq: {}", output::escaped(&error.to_string())));
    match error {
        Error::Configuration(_) => ExitCode::from(crate::EXIT_CONFIGURATION),
        _ => ExitCode::FAILURE,
    }
}

fn drain(settings: &BrokerConfig) -> Result<(), Error> {
    let (directories, options) = (settings.directories(), settings.log_options(&ThisMachine));
    if directories.writable.is_empty() || directories.further().is_empty() {
        let reason =
            "the file names no other directory for segments: add one to storePathCommitLog";
        return Err(Error::Refused(reason.to_owned()));
    }
    let mut count = 0;
    directories.drain(&RealDisk::new(), &options, ThisMachine.disk_gauge(), |moved| {
        count += 1;
        output::announce(format_args!("moved to {}", moved.display()));
    })?;
    output::announce(format_args!(
        "{count} segments were moved. The read-only directories may now be removed from the file, except the first \
         one of storePathDLedgerCommitLog."
    ));
    Ok(())
}

fn replace(settings: &BrokerConfig, named: &[PathBuf]) -> Result<(), Error> {
    let directories = settings.directories();
    let (first, further) = (&directories.first, directories.further());
    let mut replaced = Vec::new();
    for dir in named {
        // Also accept the log's subdirectory, because startup errors print that path.
        let own = [dir.clone(), settings.log_directory_in(dir)];
        let Some(own) = own.into_iter().find(|own| own == first || further.contains(own)) else {
            let known = Vec::from_iter(
                [first].into_iter().chain(&further).map(|it| it.display().to_string()),
            );
            let (dir, known) = (dir.display(), known.join(", "));
            return Err(Error::Refused(format!(
                "{dir} is none of this log's directories: {known}"
            )));
        };
        replaced.push(own);
    }
    if settings.dleger_peers.len() < 2 {
        let reason = "the file names no other member that has the segments: use raftmq restore";
        return Err(Error::Refused(reason.to_owned()));
    }
    let member = settings.member_id();
    match directories.replace(&RealDisk::new(), &settings.log_options(&ThisMachine), &replaced)? {
        Some(count) => output::announce(format_args!(
            "Start {member}. It fetches {count} segments from the other members before it serves."
        )),
        None => output::announce(format_args!(
            "Start {member}. It fetches the whole log from the other members."
        )),
    }
    Ok(())
}
