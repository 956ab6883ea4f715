//! The options of the command line, and the report of a run.
//!
//! Invariant: see `main`.

use std::ops::Range;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use simulation::features::Features;
use simulation::flaws::find_flaws;
use simulation::machine::Flaw;
use simulation::parameters::Parameters;
use simulation::print;
use simulation::record;
use simulation::run::{Plan, Report, play};
use simulation::scenarios;
use simulation::sweep::{FIGURES, FOUND, Sweep};
use simulation::trace::Telling;

/// Plays clusters from seeds, with faults, and checks them.
#[derive(Debug, Parser)]
#[command(name = "cargo sim --")]
struct Arguments {
    /// Play this seed.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Play the seeds from A to B - 1, each in its own process.
    #[arg(long, value_name = "A..B", value_parser = range)]
    seeds: Option<Range<u64>>,
    /// Play the model's sequences from A to B - 1, with faults.
    #[arg(long, value_name = "A..B", value_parser = range, conflicts_with = "seeds")]
    sequences: Option<Range<u64>>,
    /// Number of processes that run at the same time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Fail if a kind of fault, a command, an origin or a feature occurs fewer times than this in all --seeds.
    #[arg(long, value_name = "TIMES", default_value_t = 0)]
    at_least: u64,
    /// Fail if two features that can meet do work together in fewer of the --seeds than this.
    #[arg(long, value_name = "SEEDS", default_value_t = 0)]
    pairs: u64,
    /// Use these features in place of those that the seed draws: names with commas between, or `none`.
    #[arg(long, value_name = "NAMES", conflicts_with_all = ["scenario", "sequences", "flaws"])]
    features: Option<Features>,
    /// Start no further seed after this many minutes.
    #[arg(long)]
    minutes: Option<f64>,
    /// Play this scenario and print its story; without a name, list the scenarios.
    #[arg(long, value_name = "NAME", num_args = 0..=1, default_missing_value = "")]
    scenario: Option<String>,
    /// Make this deliberate mistake; without a name, list the mistakes.
    #[arg(long, value_name = "NAME", num_args = 0..=1, default_missing_value = "")]
    flaw: Option<String>,
    /// For each deliberate mistake, or for the one of --flaw, play up to this many seeds until one finds it.
    #[arg(long, value_name = "SEEDS")]
    flaws: Option<u64>,
    /// Print the story of the run while it is played.
    #[arg(long)]
    story: bool,
    /// Print the brokers' own log to standard error, filtered as by RUST_LOG.
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
    /// When a check fails, print the whole story and the last events.
    #[arg(long)]
    record: bool,
    /// Write the record of each failed seed of --seeds to this folder.
    #[arg(long, value_name = "FOLDER", default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/target/failed"))]
    keep: PathBuf,
    /// Print every event.
    #[arg(long)]
    trace: bool,
}

fn range(text: &str) -> Result<Range<u64>, String> {
    let parsed =
        text.split_once("..").and_then(|(begin, end)| Some(begin.parse().ok()?..end.parse().ok()?));
    parsed.ok_or_else(|| format!("{text:?} is not like 0..500"))
}

/// Runs the command line.
pub fn main() -> ExitCode {
    let arguments = Arguments::parse();
    if let Some(filter) = &arguments.log {
        tracing_subscriber::fmt().with_env_filter(filter).with_writer(std::io::stderr).init();
    }
    if let Some(seeds) = arguments.seeds.clone() {
        let limit = arguments.minutes.map(|minutes| Duration::from_secs_f64(minutes * 60.0));
        let (jobs, at_least) = (arguments.jobs.max(1), arguments.at_least);
        let (options, pairs, keep) = (options(&arguments), arguments.pairs, arguments.keep);
        let sweep = Sweep { seeds, jobs, limit, at_least, pairs, keep, options };
        let why =
            |error: std::io::Error| print::failure(format_args!("the sweep cannot run: {error}"));
        return sweep.run().unwrap_or_else(why);
    }
    if let Some(sequences) = arguments.sequences.clone() {
        return simulation::model::play(sequences, telling(&arguments, Telling::Silent));
    }
    if let Some(name) = &arguments.scenario {
        return tell(name, &arguments);
    }
    if let Some(seeds) = arguments.flaws {
        let found = find_flaws(seeds, arguments.jobs.max(1), arguments.flaw.as_deref());
        let why = |error: std::io::Error| {
            print::failure(format_args!("mistakes cannot be looked for: {error}"))
        };
        return found.unwrap_or_else(why);
    }
    let flaw = match flaw(&arguments) {
        Ok(flaw) => flaw,
        Err(code) => return code,
    };
    let features = arguments.features.clone().unwrap_or_else(|| Features::of(arguments.seed));
    let parameters =
        Parameters { flaw, ..Parameters::without_features(arguments.seed).with(&features) };
    let again = format!("--seed {}{}", arguments.seed, options(&arguments));
    print::line(&parameters);
    let report = play(parameters, Plan::Swarm, telling(&arguments, Telling::Silent));
    finish(&report, &again, arguments.record)
}

/// The mistake that --flaw names. With an unknown name or none, the mistakes are listed. The error is the exit
/// code, which is 0 if the list was asked for.
fn flaw(arguments: &Arguments) -> Result<Option<Flaw>, ExitCode> {
    let Some(name) = &arguments.flaw else { return Ok(None) };
    let flaw = Flaw::named(name);
    if flaw.is_none() {
        Flaw::all().for_each(|flaw| print::line(flaw.name()));
        return Err(if name.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE });
    }
    Ok(flaw)
}

/// The arguments that change what a seed plays, each after a space.
fn options(arguments: &Arguments) -> String {
    let features = arguments.features.iter().map(|features| format!(" --features {features}"));
    features.chain(arguments.flaw.iter().map(|flaw| format!(" --flaw {flaw}"))).collect()
}

fn telling(arguments: &Arguments, otherwise: Telling) -> Telling {
    match (arguments.trace, arguments.story) {
        (true, _) => Telling::Everything,
        (_, true) => Telling::Story,
        _ => otherwise,
    }
}

fn tell(name: &str, arguments: &Arguments) -> ExitCode {
    let Some(scenario) = scenarios::named(name) else {
        for scenario in scenarios::ALL {
            print::line(format_args!("{:<20} {}", scenario.name, scenario.question));
        }
        return if name.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    };
    let flaw = match flaw(arguments) {
        Ok(flaw) => flaw,
        Err(code) => return code,
    };
    let parameters = Parameters { flaw, ..(scenario.parameters)(arguments.seed) };
    let again = format!("--scenario {name} --seed {}{}", arguments.seed, options(arguments));
    print::line(scenario.question);
    print::line(&parameters);
    let report = play(parameters, Plan::Scenario(scenario), telling(arguments, Telling::Story));
    finish(&report, &again, arguments.record)
}

fn finish(report: &Report, again: &str, with_record: bool) -> ExitCode {
    if with_record && !report.findings.is_empty() {
        print::text(&report.record);
        print::line(record::END);
    }
    let [acknowledged, failed, unknown] = report.sends;
    print::line(format_args!(
        "{acknowledged} sends acknowledged, {failed} refused, {unknown} unknown; {} deliveries; {} \
         terms with a leader; states compared at {} indexes",
        report.deliveries, report.terms, report.indexes
    ));
    print::line(format_args!(
        "{FIGURES}simulated_ms={} events={} acknowledged={acknowledged} unknown={unknown} terms={} \
         slowest_leader_ms={} slowest_acknowledgement_ms={} slowest_convergence_ms={} {} {}",
        report.simulated.as_millis(),
        report.events,
        report.terms,
        report.took.leader.as_millis(),
        report.took.acknowledgement.as_millis(),
        report.took.convergence.as_millis(),
        report.faults,
        report.choices
    ));
    if report.findings.is_empty() {
        print::line(format_args!("trace {:016x}", report.hash));
        return ExitCode::SUCCESS;
    }
    for finding in &report.findings {
        print::line(format_args!("{FOUND}{finding}"));
    }
    print::line(record::again(again));
    ExitCode::FAILURE
}
