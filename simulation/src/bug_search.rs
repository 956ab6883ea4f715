//! Mutation testing for the checks: for each injected bug, finds a seed and a check that catch it.
//!
//! The search fails if no seed catches a bug, because then the simulation has a blind spot.

use std::io;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use crate::machine::InjectedBug;
use crate::print;
use crate::sweep::{FOUND, run_in_child};

/// The file of known seeds. Each line has an injected bug, a seed that catches it, and extra arguments. Trying that
/// seed first saves most of the search. The file is read at run time, so adding a seed needs no rebuild.
const KNOWN_SEEDS_FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/bug_seeds.txt");

/// For each of `bugs`, runs the known seed and then up to `seeds` seeds until one catches it. Each run has its own
/// process, so the seed alone reproduces it.
///
/// # Errors
/// When the simulation's executable cannot be spawned, or the file of known seeds cannot be read.
pub fn search(bugs: &[InjectedBug], seeds: u64, jobs: usize) -> io::Result<ExitCode> {
    let program = std::env::current_exe()?;
    let known = known_seeds()?;
    let (next, missed) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    let began = Instant::now();
    std::thread::scope(|scope| {
        let work = || {
            while let Some(&bug) = bugs.get(next.fetch_add(1, Ordering::Relaxed)) {
                if !is_found(&program, bug, known_seed(&known, bug.name()), seeds)? {
                    missed.lock().unwrap_or_else(PoisonError::into_inner).push(bug.name());
                }
            }
            Ok(())
        };
        let workers: Vec<_> = (0..jobs).map(|_| scope.spawn(work)).collect();
        let ended =
            workers.into_iter().map(|worker| worker.join().expect("a worker does not panic"));
        ended.collect::<io::Result<Vec<()>>>()
    })?;
    let missed = missed.into_inner().unwrap_or_else(PoisonError::into_inner);
    let found = bugs.len() - missed.len();
    print::line(format_args!(
        "{found} of {} injected bugs found in {} s",
        bugs.len(),
        began.elapsed().as_secs()
    ));
    Ok(if missed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

pub fn known_seeds() -> io::Result<String> {
    let named =
        |error: io::Error| io::Error::new(error.kind(), format!("{KNOWN_SEEDS_FILE}: {error}"));
    std::fs::read_to_string(KNOWN_SEEDS_FILE).map_err(named)
}

/// Returns the seed that `bug_seeds.txt` lists for this injected bug.
pub fn known_seed<'a>(known: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = known.lines().filter_map(|line| line.split_once(' '));
    pairs.find_map(|(bug, seed)| (bug == name).then_some(seed))
}

fn is_found(program: &Path, bug: InjectedBug, known: Option<&str>, seeds: u64) -> io::Result<bool> {
    let name = bug.name();
    for seed in known.map(str::to_owned).into_iter().chain((0..seeds).map(|seed| seed.to_string()))
    {
        if let Some(invariant) = finding(program, bug, &seed)? {
            let hint = if Some(&*seed) == known { "" } else { " (add this seed to bug_seeds.txt)" };
            print::line(format_args!("{name:<28} seed {seed:>3}  {invariant}{hint}"));
            return Ok(true);
        }
    }
    print::line(format_args!("{name:<28} NOT FOUND by {seeds} seeds"));
    Ok(false)
}

/// Runs a seed with an injected bug, and returns the first check that caught it.
fn finding(program: &Path, bug: InjectedBug, seed: &str) -> io::Result<Option<String>> {
    let output = run_in_child(program, &format!("{seed} --flaw {}", bug.name()))?;
    if output.status.success() {
        return Ok(None);
    }
    let printed = String::from_utf8_lossy(&output.stdout);
    let found = printed.lines().find_map(|line| line.strip_prefix(FOUND));
    let invariant = found.and_then(|found| Some(found.split_once(": ")?.0.to_owned()));
    Ok(Some(invariant.unwrap_or_else(|| format!("the process ended with {}", output.status))))
}
