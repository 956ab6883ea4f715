//! Tests of `bug_search`.

use std::process::Command;

use simulation::bug_search::{known_seed, known_seeds};
use simulation::machine::InjectedBug;

#[test]
fn every_injected_bug_has_a_recorded_simulation_seed_and_no_unknown_bug_has_one() {
    let known = known_seeds().unwrap();
    let unknown = known.lines().filter(|line| {
        let name = line.split(' ').next().unwrap_or_default();
        InjectedBug::named(name).is_none()
    });
    assert_eq!(unknown.collect::<Vec<_>>(), Vec::<&str>::new());
    let missing = InjectedBug::all().filter(|bug| known_seed(&known, bug.name()).is_none());
    assert_eq!(missing.map(InjectedBug::name).collect::<Vec<_>>(), Vec::<&str>::new());
}

#[test]
fn a_list_with_an_unknown_bug_fails_the_search_before_any_run() {
    let mut search = Command::new(env!("CARGO_BIN_EXE_simulation"));
    search.args(["--flaws", "1", "--flaw", "entries-not-synced,no-such-bug"]);
    let output = search.output().unwrap();
    let errors = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success() && errors.contains("no-such-bug"), "{errors}");
    assert!(output.stdout.is_empty());
}
