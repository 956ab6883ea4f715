//! A seed sweep: runs many seeds, each in its own process.
//!
//! Every failed seed is reported, and its record is kept in its own file, which ends with the command that repeats the
//! run. The exit code says whether a seed failed.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Output};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use raftmq_base::output;

use crate::coverage::{self, Pairs};
use crate::faults::Kind;
use crate::print;
use crate::record;

/// The prefix of a run's statistics line, followed by space-separated `key=number` pairs. A sweep keeps the maximum for
/// keys that start with `slowest_`, and the sum for all others.
pub const STATISTICS: &str = "figures: ";
/// The prefix of the counters for rare code paths that brokers took.
pub const CHOICE: &str = "choice:";
/// The prefix of a line that reports a violation, followed by the check's name, `: `, and the details.
pub const FOUND: &str = "FOUND ";
/// How often the sweep prints its progress.
const PROGRESS: Duration = Duration::from_secs(10);
const RAREST_SHOWN: usize = 5;
/// The statistics keys that are not fault counters.
const OWN: &[&str] = &[
    "simulated_ms",
    "events",
    "acknowledged",
    "unknown",
    "terms",
    "slowest_leader_ms",
    "slowest_acknowledgement_ms",
    "slowest_convergence_ms",
];

/// The options of a sweep.
pub struct Sweep {
    /// The seeds.
    pub seeds: Range<u64>,
    /// The number of processes that run at the same time.
    pub jobs: usize,
    /// After this time no further seed starts.
    pub limit: Option<Duration>,
    /// How often each kind of fault, command, origin and feature has to occur in all seeds together.
    pub at_least: u64,
    /// The folder for the records of failed seeds.
    pub keep: PathBuf,
    /// The minimum number of seeds that must exercise each pair of features together.
    pub pairs: u64,
    /// Extra arguments for every run, each preceded by a space.
    pub options: String,
}

/// Runs a seed in a child process, and returns its output. `run` is the seed followed by extra arguments.
pub(crate) fn run_in_child(program: &Path, run: &str) -> std::io::Result<Output> {
    Command::new(program).args(["--record", "--seed"]).args(run.split(' ')).output()
}

#[derive(Default)]
struct Totals {
    runs: u64,
    failed: Vec<u64>,
    pairs: Pairs,
    statistics: BTreeMap<String, u64>,
}

impl Sweep {
    /// Runs all seeds.
    ///
    /// # Errors
    /// When the simulation's executable cannot be spawned.
    pub fn run(self) -> std::io::Result<ExitCode> {
        let program = std::env::current_exe()?;
        let (next, stop) = (AtomicU64::new(self.seeds.start), AtomicBool::new(false));
        let began = Instant::now();
        let mut totals = Totals::default();
        let options = &self.options;
        let mut progress_at = PROGRESS;
        let (tell, told) = mpsc::sync_channel::<(u64, std::io::Result<Output>)>(self.jobs);
        std::thread::scope(|scope| {
            for _ in 0..self.jobs {
                let (tell, next, stop, program) = (tell.clone(), &next, &stop, &program);
                let (end, limit) = (self.seeds.end, self.limit);
                scope.spawn(move || {
                    loop {
                        let seed = next.fetch_add(1, Ordering::Relaxed);
                        let late = limit.is_some_and(|limit| began.elapsed() >= limit);
                        if seed >= end || late || stop.load(Ordering::Relaxed) {
                            return;
                        }
                        let output = run_in_child(program, &format!("{seed}{options}"));
                        if tell.send((seed, output)).is_err() {
                            return;
                        }
                    }
                });
            }
            drop(tell);
            for (seed, output) in told {
                match output {
                    Ok(output) => totals.take(seed, &output, options, &self.keep),
                    Err(error) => {
                        stop.store(true, Ordering::Relaxed);
                        output::diagnostic(format_args!("seed {seed} cannot be run: {error}"));
                        totals.failed.push(seed);
                    }
                }
                if began.elapsed() >= progress_at {
                    progress_at = began.elapsed() + PROGRESS;
                    print::line(totals.line(began.elapsed()));
                }
            }
        });
        let all_pairs = totals.all_pairs_met(self.pairs);
        totals.finish(began.elapsed(), options);
        let all_kinds = totals.all_kinds_struck(self.at_least);
        let good = totals.failed.is_empty() && all_kinds && all_pairs;
        Ok(if good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}

/// The record of a run: what it wrote to standard error, its output, and the command that repeats it. A process
/// that was killed could not print that command itself.
pub fn kept(output: &str, errors: &str, again: &str) -> String {
    let output = output.trim_end();
    let last = output.lines().last().unwrap_or_default();
    let missing = if last.starts_with("cargo sim") { "" } else { again };
    let parts = [errors.trim_end(), output, missing];
    let mut text: String =
        parts.iter().filter(|part| !part.is_empty()).map(|part| format!("{part}\n")).collect();
    text.truncate(text.trim_end().len());
    text + "\n"
}

/// Returns a run's diagnostic record without the lengthy timeline and events.
pub fn short(kept: &str) -> String {
    let end = kept.find(record::END);
    let story = kept.find(record::STORY).filter(|story| end.is_some_and(|end| *story < end));
    match (story, end) {
        (Some(story), Some(end)) => format!("{}{}", &kept[..story], &kept[end..]),
        _ => kept.to_owned(),
    }
    .trim_end()
    .to_owned()
}

impl Totals {
    fn take(&mut self, seed: u64, output: &Output, options: &str, folder: &Path) {
        self.runs += 1;
        let text = String::from_utf8_lossy(&output.stdout);
        let statistics = text.lines().find_map(|line| line.strip_prefix(STATISTICS));
        self.pairs.take(statistics.unwrap_or_default());
        for pair in statistics.unwrap_or_default().split(' ') {
            if let Some((key, number)) = pair.split_once('=')
                && let Ok(number) = number.parse::<u64>()
            {
                let total = self.statistics.entry(key.to_owned()).or_default();
                *total =
                    if key.starts_with("slowest_") { number.max(*total) } else { *total + number };
            }
        }
        if !output.status.success() {
            self.failed.push(seed);
            print::line(format_args!("--- seed {seed} failed"));
            let again = record::again(&format!("--seed {seed}{options}"));
            let errors = String::from_utf8_lossy(&output.stderr);
            let kept = kept(&text, &errors, &again);
            print::line(short(&kept));
            match record::keep(folder, seed, &kept) {
                Ok(path) => print::line(format_args!("its record is kept in {}", path.display())),
                Err(error) => {
                    print::line(format_args!("its record is lost: {}: {error}", folder.display()))
                }
            }
        }
    }

    /// Prints the feature pair coverage. Returns whether each pair was exercised often enough.
    fn all_pairs_met(&self, seeds: u64) -> bool {
        print::line(self.pairs.table(|key| self.total(key)));
        let pairs = self.pairs.by_rarity();
        let too_rare = pairs.partition_point(|(count, _)| *count < seeds);
        let rarest = pairs.iter().take(too_rare.max(RAREST_SHOWN));
        let rarest = rarest
            .map(|(count, (one, other))| format!("{} and {} {count}", one.name(), other.name()));
        let rarest = Vec::from_iter(rarest).join(", ");
        print::line(format_args!("{} pairs can meet; the rarest: {rarest}", pairs.len()));
        too_rare == 0
    }

    /// Returns whether every fault kind and coverage counter occurred often enough. Prints those that did not.
    fn all_kinds_struck(&self, at_least: u64) -> bool {
        let all = Kind::ALL.iter().map(|kind| kind.name().to_owned()).chain(coverage::expected());
        let names = Vec::from_iter(all.filter(|name| self.total(name) < at_least));
        if !names.is_empty() {
            print::line(format_args!("fewer than {at_least} times each: {}", names.join(", ")));
        }
        names.is_empty()
    }

    fn total(&self, key: &str) -> u64 {
        self.statistics.get(key).copied().unwrap_or(0)
    }

    fn faults(&self) -> impl Iterator<Item = (&String, u64)> {
        let fault = |(key, _): &(&String, &u64)| !OWN.contains(&key.as_str()) && !key.contains(':');
        self.statistics.iter().filter(fault).map(|(key, count)| (key, *count))
    }

    fn line(&self, wall: Duration) -> String {
        let simulated = self.total("simulated_ms") as f64 / 1000.0;
        format!(
            "{} seeds, {} failed, {:.2} seeds/s, {:.1} simulated hours ({:.0}x real time), {} faults, \
             {} sends acknowledged",
            self.runs,
            self.failed.len(),
            self.runs as f64 / wall.as_secs_f64(),
            simulated / 3600.0,
            simulated / wall.as_secs_f64(),
            self.faults().map(|(_, count)| count).sum::<u64>(),
            self.total("acknowledged"),
        )
    }

    fn finish(&self, wall: Duration, options: &str) {
        for (kind, count) in self.faults() {
            print::line(format_args!("{count:>8}  {kind}"));
        }
        let choices = self.statistics.iter();
        let choices = choices.filter_map(|(key, count)| Some((key.strip_prefix(CHOICE)?, count)));
        let choices: Vec<String> = choices.map(|(key, count)| format!("{key} {count}")).collect();
        print::line(format_args!("chosen in the broker: {}", choices.join(", ")));
        print::line(format_args!(
            "once all was well again: a leader after at most {} ms, an acknowledgement {} ms later, all \
             members equal {} ms after all was delivered",
            self.total("slowest_leader_ms"),
            self.total("slowest_acknowledgement_ms"),
            self.total("slowest_convergence_ms"),
        ));
        print::line(self.line(wall));
        for seed in &self.failed {
            print::line(format_args!("cargo sim -- --seed {seed}{options}"));
        }
    }
}
