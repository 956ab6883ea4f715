//! The command lines of `raftmq backup` and `raftmq restore`, and what they print.
//!
//! Both take a member's configuration file. It names the group, the store, the archive and the keys.

mod make;
mod verify;

use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};

use clap::{Args, Subcommand, ValueEnum};
use raft_log::LogError;
use raftmq_archive::{Archive, ArchiveError, Head, Location};
use raftmq_base::{open_files, output};
use raftmq_engine::host::ThisMachine;
use raftmq_server::config::{BrokerConfig, ConfigError, Configuration as _};
use raftmq_server::store::KeyFileError;
use raftmq_server::store::restore::{self, Plan, RestoreError, Target, time_text};
use serde_json::json;

use crate::progress;

const EXIT_CONFIGURATION: u8 = 78;
const MIB: u64 = 1 << 20;

/// The command line of `raftmq backup`.
#[derive(Debug, Args)]
pub struct BackupArgs {
    #[command(subcommand)]
    command: BackupCommand,
}

#[derive(Debug, Subcommand)]
enum BackupCommand {
    /// Copies the committed log of a member on this machine, running or stopped. Adds to an earlier copy.
    Make {
        /// Configuration file of the member.
        #[arg(short = 'c', long = "configFile", value_name = "FILE")]
        config: PathBuf,
        /// A directory, or s3://BUCKET/FOLDER in the configured store.
        #[arg(long, value_name = "LOCATION")]
        to: String,
    },
    /// Shows the moments that can be restored.
    List {
        #[command(flatten)]
        source: Source,
        /// A table, or JSON.
        #[arg(short = 'o', long, value_name = "FORMAT", default_value = "table")]
        output: Format,
    },
    /// Reads the whole archive and checks it; changes nothing.
    Verify(Source),
    /// Removes what only the moments before a time need.
    Prune {
        #[command(flatten)]
        source: Source,
        /// A time such as 2026-12-01T09:00:00Z, or a duration before now such as 168h.
        #[arg(long, value_name = "TIME", value_parser = time_ms)]
        before: i64,
    },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    Table,
    Json,
}

#[derive(Debug, Args)]
struct Source {
    /// Configuration file of a member of the group.
    #[arg(short = 'c', long = "configFile", value_name = "FILE")]
    config: PathBuf,
    /// A directory or s3://BUCKET/FOLDER, in place of the configured archive.
    #[arg(long, value_name = "LOCATION")]
    from: Option<String>,
}

/// The command line of `raftmq restore`.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    #[command(flatten)]
    source: Source,
    /// `last`, the index of an entry, a time such as 2026-12-01T09:14:07.500Z, or a duration before now such as 90m.
    #[arg(long, value_name = "TIME|INDEX", value_parser = target)]
    to: Target,
    /// The run to restore from, if several have that moment.
    #[arg(long, value_name = "RUN")]
    run: Option<String>,
}

#[derive(Debug, thiserror::Error)]
enum Error {
    #[error(transparent)]
    Configuration(#[from] ConfigError),
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    #[error(transparent)]
    Log(#[from] LogError),
    #[error(transparent)]
    Keys(#[from] KeyFileError),
    #[error("{0}; nothing was restored")]
    Restore(#[from] RestoreError),
    #[error(transparent)]
    Output(#[from] output::Unwritten),
    #[error(transparent)]
    System(#[from] std::io::Error),
    #[error("{0}")]
    Refused(String),
}

/// A time must name its zone: a restore to the wrong hour would look right.
fn time_ms(text: &str) -> Result<i64, String> {
    if let Ok(time) = text.parse::<jiff::Timestamp>() {
        return Ok(time.as_millisecond());
    }
    let ago = text.parse::<jiff::SignedDuration>().ok().filter(jiff::SignedDuration::is_positive);
    let ago_ms = ago.and_then(|ago| i64::try_from(ago.as_millis()).ok());
    ago_ms.map(|ago_ms| raftmq_base::clock::now_ms() - ago_ms).ok_or_else(|| {
        "a time has its zone, as 2026-12-01T09:14:07Z or 2026-12-01T17:14:07+08:00, and a duration its unit, as 90m"
            .to_owned()
    })
}

fn target(text: &str) -> Result<Target, String> {
    match text.parse() {
        _ if text == "last" => Ok(Target::Last),
        Ok(index) => Ok(Target::Index(index)),
        Err(_) => time_ms(text).map(Target::Time),
    }
}

fn location(settings: &BrokerConfig, text: &str) -> Location {
    match text.strip_prefix("s3://") {
        Some(bucket) => settings.bucket(bucket),
        None => Location::Directory(text.into()),
    }
}

impl Source {
    fn open(&self) -> Result<(BrokerConfig, Archive), Error> {
        let settings = BrokerConfig::load(&self.config, &[])?;
        let named = self.from.as_deref().map(|text| location(&settings, text));
        let Some(location) = named.or_else(|| settings.archive_location()) else {
            let file = self.config.display();
            return Err(Error::Refused(format!("{file} names no archive: give one with --from")));
        };
        let archive = settings.archive_at(&location);
        Ok((settings, archive))
    }
}

/// Runs `raftmq backup`.
pub fn run(arguments: &BackupArgs) -> ExitCode {
    finish(async {
        match &arguments.command {
            BackupCommand::Make { config, to } => {
                let settings = BrokerConfig::load(config, &[])?;
                make::make(&settings, &location(&settings, to)).await
            }
            BackupCommand::List { source, output } => list(&source.open()?.1, *output).await,
            BackupCommand::Verify(source) => {
                let (settings, archive) = source.open()?;
                verify::verify(&settings, &archive).await
            }
            BackupCommand::Prune { source, before } => prune(&source.open()?.1, *before).await,
        }
    })
}

/// Runs `raftmq restore`.
pub fn restore(arguments: &RestoreArgs) -> ExitCode {
    finish(async {
        let (settings, archive) = arguments.source.open()?;
        let plan = Plan::new(&archive, arguments.to, arguments.run.as_deref()).await?;
        let (from, position) = (plan.from.position(), AtomicU64::new(0));
        let manifest = &plan.head.manifest;
        let end = manifest.blocks_end.min(plan.last_point.position() + manifest.segment_bytes);
        let line = || {
            let done = position.load(Ordering::Relaxed).saturating_sub(from);
            format!("{} of about {} MiB restored", done / MIB, end.saturating_sub(from) / MIB)
        };
        let restoring = restore::restore(&ThisMachine, &settings, &plan, &position);
        let restored = progress::during(restoring, line).await?;
        let (member, group) = (settings.member_id(), &settings.broker_name);
        output::announce(format_args!(
            "Restored entry {} of {} from run {}. The new history is {}, generation {}.\n\
             1. Start {member}. It takes messages {} s later, when running consumers have gone back.\n\
             2. Start the other members with empty directories.\n\
             3. Run raftmq admin addMember -g {group} -m 'NAME-HOST:PORT;NAME-HOST:PORT'.\n\
             4. Set back the stopped consumers that keep their own offsets, such as broadcast consumers and Flink jobs.",
            restored.moment.index,
            time_text(restored.moment.stored_ms),
            plan.head.run.name(),
            restored.history,
            restored.history.generation,
            settings.restore_quiet_ms / 1_000,
        ));
        Ok(())
    })
}

fn finish(command: impl Future<Output = Result<(), Error>>) -> ExitCode {
    open_files::raise_limit();
    let runtime = tokio::runtime::Runtime::new().map_err(Error::from);
    match runtime.and_then(|runtime| runtime.block_on(command)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(Error::Output(unwritten)) if unwritten.is_unread() => ExitCode::SUCCESS,
        Err(error) => {
            output::remark(format_args!("raftmq: {}", output::escaped(&error.to_string())));
            match error {
                Error::Configuration(_) => ExitCode::from(EXIT_CONFIGURATION),
                _ => ExitCode::FAILURE,
            }
        }
    }
}

/// The heads of an archive that has some. An empty one is more likely a wrong name than a group without a log.
async fn heads(archive: &Archive) -> Result<Vec<Head>, Error> {
    let heads = archive.heads().await?;
    let advice = "the archive has nothing of this group; check the location, brokerClusterName and dLegerGroup";
    if heads.is_empty() { Err(Error::Refused(advice.to_owned())) } else { Ok(heads) }
}

async fn list(archive: &Archive, format: Format) -> Result<(), Error> {
    let heads = heads(archive).await?;
    let bytes = |head: &Head| head.manifest.blocks_end.saturating_sub(head.first_position);
    let state = |head: &Head| match &head.flaw {
        Some(flaw) => flaw.to_string(),
        None if head.is_restorable() => "restorable".to_owned(),
        None => "catching up".to_owned(),
    };
    if format == Format::Json {
        let runs = heads.iter().map(|head| {
            json!({
                "run": head.run.name(), "history": head.history.to_string(), "generation": head.history.generation,
                "first": head.whole_from, "last": head.last(), "bytes": bytes(head), "state": state(head),
            })
        });
        return Ok(output::line(serde_json::Value::from_iter(runs))?);
    }
    let row = |[run, from, to, first, last, mib, state]: [&str; 7]| {
        output::line(format_args!(
            "{run:<30}  {from:<24}  {to:<24} {first:>12} {last:>12} {mib:>9}  {state}"
        ))
    };
    row(["#Run", "#From", "#To", "#FirstIndex", "#LastIndex", "#MiB", "#State"])?;
    for head in &heads {
        let (first, last) = (head.whole_from, head.last());
        row([
            head.run.name(),
            &time_text(first.stored_ms),
            &time_text(last.stored_ms),
            &first.index.to_string(),
            &last.index.to_string(),
            &(bytes(head) / MIB).to_string(),
            &state(head),
        ])?;
    }
    Ok(())
}

async fn prune(archive: &Archive, before_ms: i64) -> Result<(), Error> {
    heads(archive).await?;
    for pruned in progress::during(archive.prune(before_ms), || "pruning".to_owned()).await? {
        let (run, segments, from) =
            (pruned.run, pruned.segments, time_text(pruned.whole_from.stored_ms));
        output::line(format_args!("{run}: {segments} segments removed; restorable from {from}"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_an_index_or_a_time_with_its_zone() {
        assert_eq!((target("last"), target("812")), (Ok(Target::Last), Ok(Target::Index(812))));
        for text in ["1970-01-01T00:00:01.5Z", "1970-01-01 08:00:01.500+08:00"] {
            assert_eq!(target(text), Ok(Target::Time(1_500)));
        }
        let ago_ms = raftmq_base::clock::now_ms() - time_ms("90m").unwrap();
        assert!((5_399_000..5_401_000).contains(&ago_ms));
        for text in ["2026-12-01 09:14:07", "yesterday", "-5m", "", "-3"] {
            assert!(target(text).unwrap_err().contains("zone"), "{text}");
        }
    }
}
