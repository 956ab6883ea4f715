//! Runs test sequences against a running cluster.
//!
//! The exit code is 0 only if the model allowed every response.

use std::io::{self, Write as _};
use std::ops::Range;
use std::process::ExitCode;

use clap::Parser;
use futures_util::{StreamExt as _, stream};
use raftmq_model::sockets::Sockets;
use raftmq_model::sweep::{Finding, Played, Summary, Sweep};
use raftmq_model::{BROKER_SETTINGS, Cluster as _, Setup};
use serde_json::{Value, json};

/// The maximum number of failures shrunk concurrently. Each runs dozens of sequences at a time.
const SHRUNK_AT_ONCE: usize = 24;
const PROGRESS_EVERY: u64 = 5_000;

/// Runs seeded sequences of calls against a cluster, and checks each response against a model. It creates and deletes
/// topics and groups, so use a test cluster.
#[derive(Parser)]
struct Arguments {
    /// Print the required broker settings and exit.
    #[arg(long, exclusive = true)]
    settings: bool,
    /// The name server of a cluster with one broker group.
    #[arg(long, value_name = "HOST:PORT", required_unless_present = "settings")]
    name_server: Option<String>,
    /// The addresses for gRPC clients.
    #[arg(
        long,
        value_name = "HOST:PORT,...",
        value_delimiter = ',',
        required_unless_present = "settings"
    )]
    grpc: Vec<String>,
    /// Run the seeds from A to B - 1.
    #[arg(long, value_name = "A..B", default_value = "0..500", value_parser = range)]
    seeds: Range<u64>,
    /// Run only this seed, and print its calls.
    #[arg(long, conflicts_with = "seeds")]
    seed: Option<u64>,
    /// Run only these calls of the seed.
    #[arg(long, value_name = "INDEX,...", value_delimiter = ',', requires = "seed")]
    calls: Option<Vec<usize>>,
    /// Maximum concurrent sequences.
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u16).range(1..))]
    at_once: u16,
    /// The pause between the beginnings of two sequences.
    #[arg(long, default_value_t = 20)]
    spacing_ms: u16,
    /// The pause after each call.
    #[arg(long, default_value_t = 0)]
    pause_ms: u16,
    /// How long a sequence waits at its end to detect unexpected deliveries.
    #[arg(long)]
    grace_ms: Option<u16>,
    /// Skip exactly-once outputs and per-topic retention, which only raftmq supports.
    #[arg(long)]
    no_pipelines: bool,
    /// Play only closings, and subscriptions and queues that are added. With --at-once 1 the group is closed too.
    #[arg(long)]
    rollouts: bool,
    /// Do not minimize failing sequences.
    #[arg(long)]
    no_shrinking: bool,
    /// Print only each sequence's results, as one line of JSON.
    #[arg(long, conflicts_with = "seed")]
    transcripts: bool,
}

fn range(text: &str) -> Result<Range<u64>, String> {
    let range =
        text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    range.filter(|range| !range.is_empty()).ok_or_else(|| format!("{text:?} is not like 0..500"))
}

fn transcript(Played { seed, calls, report }: &Played) -> Value {
    let violations =
        report.violations.iter().map(|(call, one)| json!([call, one.rule, one.text, one.events]));
    json!({
        "seed": seed, "calls": Vec::from_iter(calls.iter().map(|(_, call)| call.to_string())),
        "played": report.played, "unknown": report.unknown, "answers": report.answers,
        "violations": Vec::from_iter(violations), "views": report.views,
    })
}

async fn run(arguments: Arguments) -> io::Result<bool> {
    let mut out = io::stdout();
    let Some(name_server) = arguments.name_server else {
        return write!(out, "{BROKER_SETTINGS}").map(|()| true);
    };
    let mut setup = Setup::new(name_server, arguments.grpc);
    setup.pause_ms = arguments.pause_ms.into();
    setup.has_pipelines = !arguments.no_pipelines;
    (setup.has_only_rollouts, setup.is_alone) = (arguments.rollouts, arguments.at_once == 1);
    setup.grace_ms = arguments.grace_ms.map_or(setup.grace_ms, i64::from);
    let sockets = Sockets::default();
    let (sweep, began_ms) = (Sweep::new(&sockets, &setup), sockets.now_ms());
    if let Some(seed) = arguments.seed {
        let played = sweep.play(seed, arguments.calls.as_deref()).await;
        return write!(out, "{played}").map(|()| played.report.violations.is_empty());
    }
    let line = |summary: &Summary| {
        let seconds = (sockets.now_ms() - began_ms) as f64 / 1_000.0;
        format!("{summary}; {seconds:.0} s, {:.1} sequences/s", summary.sequences as f64 / seconds)
    };
    let mut written = Ok(());
    let each = |played: &Played, summary: &Summary| match &written {
        Ok(()) if arguments.transcripts => written = writeln!(out, "{}", transcript(played)),
        Ok(()) if summary.sequences.is_multiple_of(PROGRESS_EVERY) => {
            written = writeln!(out, "{}", line(summary))
        }
        _ => {}
    };
    let (at_once, spacing_ms) = (arguments.at_once.into(), arguments.spacing_ms.into());
    let summary = sweep.run(arguments.seeds, at_once, spacing_ms, each).await;
    written?;
    if arguments.transcripts {
        return Ok(summary.failed == 0);
    }
    writeln!(out, "{}", line(&summary))?;
    let shrink = async |mut finding: Finding| {
        if !arguments.no_shrinking {
            sweep.shrink(&mut finding).await;
        }
        finding
    };
    let mut findings =
        stream::iter(summary.findings.into_values()).map(&shrink).buffer_unordered(SHRUNK_AT_ONCE);
    while let Some(finding) = findings.next().await {
        let (seed, calls) = (finding.example.seed, finding.example.indexes());
        writeln!(out, "{finding}    again: tests/model/play --seed {seed} --calls {calls}")?;
    }
    Ok(summary.failed == 0)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> io::Result<ExitCode> {
    Ok(if run(Arguments::parse()).await? { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
