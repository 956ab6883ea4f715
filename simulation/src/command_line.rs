//! The options of the command line, and the report of a run.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use raftmq_scenario::page::Page;
use raftmq_scenario::{Scenario, quoted};
use simulation::bug_search;
use simulation::features::Features;
use simulation::found;
use simulation::machine::InjectedBug;
use simulation::parameters::Parameters;
use simulation::print;
use simulation::record;
use simulation::run::{Plan, Report, play};
use simulation::scenarios;
use simulation::sweep::{FOUND, STATISTICS, Sweep};
use simulation::trace::Verbosity;

/// Simulates and checks clusters with seeded faults.
#[derive(Debug, Parser)]
#[command(name = "cargo sim --")]
struct Arguments {
    /// Run this seed.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Run the seeds from A to B - 1, each in its own process.
    #[arg(long, value_name = "A..B", value_parser = range)]
    seeds: Option<Range<u64>>,
    /// Run the model's sequences from A to B - 1, with faults.
    #[arg(long, value_name = "A..B", value_parser = range, conflicts_with = "seeds")]
    sequences: Option<Range<u64>>,
    /// Number of processes that run at the same time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Fail if any fault kind, log command, write origin or feature occurs fewer times than this across --seeds.
    #[arg(long, value_name = "TIMES", default_value_t = 0)]
    at_least: u64,
    /// Fail if two compatible features are exercised together in fewer of the --seeds than this.
    #[arg(long, value_name = "SEEDS", default_value_t = 0)]
    pairs: u64,
    /// Use these features instead of the seed's random choice: comma-separated names, or `none`.
    #[arg(long, value_name = "NAMES", conflicts_with_all = ["scenario", "sequences", "flaws"])]
    features: Option<Features>,
    /// Use the parameters that tests/found.txt stores for --seed, instead of drawing them.
    #[arg(long, conflicts_with_all = ["scenario", "file", "seeds", "sequences", "flaws", "features"])]
    found: bool,
    /// Print the parameters of --seed as an entry for tests/found.txt, with this description of the bug, and exit.
    #[arg(long, value_name = "BUG", conflicts_with_all = ["scenario", "file", "seeds", "sequences", "flaws", "flaw"])]
    entry: Option<String>,
    /// Start no further seed after this many minutes.
    #[arg(long)]
    minutes: Option<f64>,
    /// Run this scenario and print its timeline; without a name, list scenarios.
    #[arg(long, value_name = "NAME", num_args = 0..=1, default_missing_value = "")]
    scenario: Option<String>,
    /// Run this scenario file and print a timeline.
    #[arg(long, conflicts_with_all = ["scenario", "seeds", "sequences", "flaws", "features"])]
    file: Option<PathBuf>,
    /// Write an HTML report to this file: a lane for each machine, with leaders, faults and sends.
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seeds", "sequences", "flaws"])]
    report: Option<PathBuf>,
    /// Inject this bug; without a name, list the injectable bugs.
    #[arg(long, value_name = "NAME", num_args = 0..=1, default_missing_value = "")]
    flaw: Option<String>,
    /// For each injectable bug, run up to this many seeds until one catches it. With --flaw, only for the bugs that it
    /// names, separated by commas.
    #[arg(long, value_name = "SEEDS")]
    flaws: Option<u64>,
    /// Print a timeline of the main events as they occur.
    #[arg(long)]
    story: bool,
    /// Print the brokers' own log to standard error, filtered as by RUST_LOG.
    #[arg(long, value_name = "FILTER")]
    log: Option<String>,
    /// If a check fails, print the timeline and the last events.
    #[arg(long)]
    record: bool,
    /// Write a report for each failed seed of --seeds to this folder.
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
        return simulation::model::play(sequences, telling(&arguments, Verbosity::Silent));
    }
    if let Some(seeds) = arguments.flaws {
        return search_for_bugs(&arguments, seeds);
    }
    let bug = match injected_bug(&arguments) {
        Ok(bug) => bug,
        Err(code) => return code,
    };
    let SelectedRun { title, named, parameters, plan } = match choose(&arguments) {
        Ok(chosen) => chosen,
        Err(code) => return code,
    };
    if let Some(description) = &arguments.entry {
        print::line(format_args!("\n# {description}\n{}", found::entry(&parameters)));
        return ExitCode::SUCCESS;
    }
    let again = format!("{named}--seed {}{}", arguments.seed, options(&arguments));
    let is_scenario = !matches!(plan, Plan::Swarm);
    if is_scenario {
        print::line(&title);
    }
    if !parameters.is_from_file() {
        print::line(&parameters);
    }
    let telling =
        telling(&arguments, if is_scenario { Verbosity::Story } else { Verbosity::Silent });
    let report = play(Parameters { bug, ..parameters }, plan, telling);
    let code = finish(&report, &again, arguments.record);
    match arguments.report.as_ref().map(|path| (path, write_page(path, &title, report, &again))) {
        Some((path, Err(error))) => {
            print::failure(format_args!("--report {}: {error}", path.display()))
        }
        _ => code,
    }
}

fn search_for_bugs(arguments: &Arguments, seeds: u64) -> ExitCode {
    let bugs: Result<Vec<InjectedBug>, &str> = match &arguments.flaw {
        Some(names) => names.split(',').map(|name| InjectedBug::named(name).ok_or(name)).collect(),
        None => Ok(InjectedBug::all().collect()),
    };
    match bugs.map(|bugs| bug_search::search(&bugs, seeds, arguments.jobs.max(1))) {
        Ok(Ok(code)) => code,
        Ok(Err(error)) => print::failure(format_args!("the search cannot run: {error}")),
        Err(name) => print::failure(format_args!("no bug is named {name:?}; --flaw lists them")),
    }
}

/// A single run.
struct SelectedRun {
    title: String,
    /// The command-line arguments that select the scenario, with a trailing space.
    named: String,
    parameters: Parameters,
    plan: Plan,
}

/// Returns the run that the arguments select. The error is the exit code, which is 0 if the list of scenarios was
/// requested.
fn choose(arguments: &Arguments) -> Result<SelectedRun, ExitCode> {
    let seed = arguments.seed;
    if let Some(path) = &arguments.file {
        let named = format!("--file {} ", quoted(&path.to_string_lossy()));
        return Scenario::read(path)
            .and_then(|it| from_file(it, named, seed))
            .map_err(print::failure);
    }
    if arguments.found {
        let parameters = found::of(seed).map_err(print::failure)?;
        let (title, named) = (format!("Regression seed {seed}"), "--found ".to_owned());
        return Ok(SelectedRun { title, named, parameters, plan: Plan::Swarm });
    }
    let Some(name) = &arguments.scenario else {
        let features = arguments.features.clone().unwrap_or_else(|| Features::of(seed));
        let parameters = Parameters::without_features(seed).with(&features);
        let missing = features.missing_in(&parameters);
        if arguments.features.is_some() && arguments.entry.is_none() && !missing.is_empty() {
            print::line(format_args!("left out, because this run lacks what they need: {missing}"));
        }
        return Ok(SelectedRun {
            title: format!("Seed {seed}"),
            named: String::new(),
            parameters,
            plan: Plan::Swarm,
        });
    };
    let named = format!("--scenario {name} ");
    let parsed =
        |name: &str, text| Scenario::parse(text, Path::new(name)).expect("a test plays it");
    if let Some((_, text)) = scenarios::FILES.iter().find(|(own, _)| own == name) {
        return from_file(parsed(name, text), named, seed).map_err(print::failure);
    }
    if let Some(scenario) = scenarios::named(name) {
        let (title, parameters) = (scenario.question.to_owned(), (scenario.parameters)(seed));
        return Ok(SelectedRun { title, named, parameters, plan: Plan::Scenario(scenario) });
    }
    let files = scenarios::FILES.iter().map(|(name, text)| (*name, parsed(name, text).title));
    for (name, title) in
        files.chain(scenarios::ALL.iter().map(|it| (it.name, it.question.to_owned())))
    {
        print::line(format_args!("{name:<20} {title}"));
    }
    Err(if name.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

fn from_file(scenario: Scenario, named: String, seed: u64) -> Result<SelectedRun, String> {
    let parameters = scenarios::file::parameters(&scenario, seed)?;
    scenario.warnings().into_iter().for_each(print::line);
    if !scenario.more_groups.is_empty() {
        print::line("warning: the simulation plays only the first broker group of the files");
    }
    let ignored = Vec::from_iter(scenarios::file::ignored_keys(&scenario)).join(", ");
    if !ignored.is_empty() {
        print::line(format_args!("the simulation has its own values for {ignored}"));
    }
    Ok(SelectedRun { title: scenario.title.clone(), named, parameters, plan: Plan::File(scenario) })
}

fn write_page(path: &Path, title: &str, report: Report, again: &str) -> std::io::Result<()> {
    let Report { mut run_record, record, findings, .. } = report;
    run_record.story = record.story();
    let (findings, mut statistics) =
        (&Vec::from_iter(findings.iter().map(ToString::to_string)), run_record.statistics());
    // A failed check may have aborted the run before lost messages were counted.
    statistics.extend(findings.is_empty().then(|| ("lost", "0".to_owned())));
    let again = &record::again(again);
    let verdict = if findings.is_empty() { "passed" } else { "failed" };
    let page = Page {
        title,
        verdict,
        remarks: &[],
        run_record: &run_record,
        statistics: &statistics,
        findings,
        application: &[],
        faults: "",
        groups: "",
        again,
    };
    #[allow(clippy::disallowed_methods, reason = "it belongs to no run")]
    std::fs::write(path, page.html())
}

/// Returns the injected bug that --flaw names. If the name is unknown or empty, lists the bugs. The error is the exit
/// code, which is 0 if the list was requested.
fn injected_bug(arguments: &Arguments) -> Result<Option<InjectedBug>, ExitCode> {
    let Some(name) = &arguments.flaw else { return Ok(None) };
    let bug = InjectedBug::named(name);
    if bug.is_none() {
        InjectedBug::all().for_each(|bug| print::line(bug.name()));
        return Err(if name.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE });
    }
    Ok(bug)
}

/// Returns the arguments that change a seed's run, each preceded by a space.
fn options(arguments: &Arguments) -> String {
    let features = arguments.features.iter().map(|features| format!(" --features {features}"));
    features.chain(arguments.flaw.iter().map(|bug| format!(" --flaw {bug}"))).collect()
}

fn telling(arguments: &Arguments, otherwise: Verbosity) -> Verbosity {
    match (arguments.trace, arguments.story) {
        (true, _) => Verbosity::Everything,
        (_, true) => Verbosity::Story,
        _ => otherwise,
    }
}

fn finish(report: &Report, again: &str, with_record: bool) -> ExitCode {
    if with_record && !report.findings.is_empty() {
        print::text(&report.record);
        print::line(record::END);
    }
    let [acknowledged, failed, unknown] = report.sends;
    let pause = report.run_record.longest_pause();
    print::line(format_args!(
        "{acknowledged} sends acknowledged, {failed} refused, {unknown} unknown; {} deliveries; {} \
         terms with a leader; states compared at {} indexes; longest pause {} ms",
        report.deliveries,
        report.terms,
        report.indexes,
        (pause.end - pause.start).as_millis()
    ));
    print::line(format_args!(
        "{STATISTICS}simulated_ms={} events={} acknowledged={acknowledged} unknown={unknown} terms={} \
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
