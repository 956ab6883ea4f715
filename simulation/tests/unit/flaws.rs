//! Tests of `flaws`.

use simulation::flaws::{noted_seed, noted_seeds};
use simulation::machine::Flaw;

#[test]
fn every_injected_bug_has_a_recorded_simulation_seed_and_no_unknown_bug_has_one() {
    let noted = noted_seeds().unwrap();
    let unknown = noted.lines().filter(|line| {
        let name = line.split(' ').next().unwrap_or_default();
        Flaw::named(name).is_none()
    });
    assert_eq!(unknown.collect::<Vec<_>>(), Vec::<&str>::new());
    let missing = Flaw::all().filter(|flaw| noted_seed(&noted, flaw.name()).is_none());
    assert_eq!(missing.map(Flaw::name).collect::<Vec<_>>(), Vec::<&str>::new());
}
