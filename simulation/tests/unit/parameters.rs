//! Tests of `parameters`.

use simulation::faults::Kind;
use simulation::parameters::Parameters;

#[test]
fn parameters_are_deterministic_per_seed_and_differ_between_seeds() {
    assert_eq!(Parameters::of(7), Parameters::of(7));
    let texts: std::collections::BTreeSet<String> =
        (0..100).map(|seed| Parameters::of(seed).to_string()).collect();
    assert_eq!(texts.len(), 100);
}

#[test]
fn every_fault_kind_is_enabled_by_some_seed() {
    for kind in Kind::ALL {
        let has_it = |seed| Parameters::of(seed).kinds().any(|drawn| drawn == *kind);
        // These two are drawn only together with the features that they need.
        let seeds = if matches!(kind, Kind::Restore | Kind::Cleanup) { 150 } else { 50 };
        assert!((0..seeds).any(has_it), "{kind:?}");
    }
}
