//! Tests of `flaws`.

use simulation::flaws::{noted_seed, noted_seeds};
use simulation::machine::Flaw;

#[test]
fn recorded_seeds_cover_exactly_the_injected_bugs() {
    let noted = noted_seeds().unwrap();
    let unknown = noted.lines().filter(|line| {
        let name = line.split(' ').next().unwrap_or_default();
        Flaw::named(name).is_none()
    });
    assert_eq!(unknown.collect::<Vec<_>>(), Vec::<&str>::new());
    let missing = Flaw::all().filter(|flaw| noted_seed(&noted, flaw.name()).is_none());
    assert_eq!(missing.map(Flaw::name).collect::<Vec<_>>(), Vec::<&str>::new());
}
