//! Mutation testing for the checks: for each injected bug, finds a seed and a check that catch it.
//!
//! Invariant: the search fails if no seed catches a bug, because then the simulation has a blind spot.

use std::io;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::PoisonError;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

use crate::machine::Flaw;
use crate::print;
use crate::sweep::{FOUND, run_in_child};

/// The file of known seeds. Each line has an injected bug, a seed that catches it, and extra arguments. Trying that
/// seed first saves most of the search. The file is read at run time, so adding a seed needs no rebuild.
const NOTED_SEEDS_FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src/flaw_seeds.txt");

/// For each injected bug, or only the named one, runs the known seed and then up to `seeds` seeds until one catches it.
/// Each run has its own process, so the seed alone reproduces it.
///
/// # Errors
/// When the simulation's executable cannot be spawned, or the file of known seeds cannot be read.
pub fn find_flaws(seeds: u64, jobs: usize, only: Option<&str>) -> io::Result<ExitCode> {
    let program = std::env::current_exe()?;
    let noted = noted_seeds()?;
    let wanted = |flaw: &Flaw| only.is_none_or(|name| flaw.name() == name);
    let flaws: Vec<Flaw> = Flaw::all().filter(wanted).collect();
    let (next, missed) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    let began = Instant::now();
    std::thread::scope(|scope| {
        let work = || {
            while let Some(&flaw) = flaws.get(next.fetch_add(1, Ordering::Relaxed)) {
                if !is_found(&program, flaw, noted_seed(&noted, flaw.name()), seeds)? {
                    missed.lock().unwrap_or_else(PoisonError::into_inner).push(flaw.name());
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
    let found = flaws.len() - missed.len();
    print::line(format_args!(
        "{found} of {} mistakes found in {} s",
        flaws.len(),
        began.elapsed().as_secs()
    ));
    let good = missed.is_empty() && found > 0;
    Ok(if good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

pub fn noted_seeds() -> io::Result<String> {
    let named =
        |error: io::Error| io::Error::new(error.kind(), format!("{NOTED_SEEDS_FILE}: {error}"));
    std::fs::read_to_string(NOTED_SEEDS_FILE).map_err(named)
}

/// Returns the seed that `flaw_seeds.txt` lists for this injected bug.
pub fn noted_seed<'a>(noted: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = noted.lines().filter_map(|line| line.split_once(' '));
    pairs.find_map(|(noted, seed)| (noted == name).then_some(seed))
}

fn is_found(program: &Path, flaw: Flaw, noted: Option<&str>, seeds: u64) -> io::Result<bool> {
    let name = flaw.name();
    for seed in noted.map(str::to_owned).into_iter().chain((0..seeds).map(|seed| seed.to_string()))
    {
        if let Some(invariant) = finding(program, flaw, &seed)? {
            let hint =
                if Some(&*seed) == noted { "" } else { " (note this seed in flaw_seeds.txt)" };
            print::line(format_args!("{name:<28} seed {seed:>3}  {invariant}{hint}"));
            return Ok(true);
        }
    }
    print::line(format_args!("{name:<28} NOT FOUND by {seeds} seeds"));
    Ok(false)
}

/// Runs a seed with an injected bug, and returns the first check that caught it.
fn finding(program: &Path, flaw: Flaw, seed: &str) -> io::Result<Option<String>> {
    let output = run_in_child(program, &format!("{seed} --flaw {}", flaw.name()))?;
    if output.status.success() {
        return Ok(None);
    }
    let printed = String::from_utf8_lossy(&output.stdout);
    let found = printed.lines().find_map(|line| line.strip_prefix(FOUND));
    let invariant = found.and_then(|found| Some(found.split_once(": ")?.0.to_owned()));
    Ok(Some(invariant.unwrap_or_else(|| format!("the process ended with {}", output.status))))
}
