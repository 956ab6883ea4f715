//! Tests of `bug_search`.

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
