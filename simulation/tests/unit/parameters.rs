//! Tests of `parameters`.

use simulation::faults::Kind;
use simulation::found;
use simulation::parameters::Parameters;

#[test]
fn simulation_parameters_are_deterministic_per_seed_and_differ_between_seeds() {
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

#[test]
fn random_simulation_parameters_round_trip_through_the_regression_file_format() {
    for parameters in (0..500).map(Parameters::of) {
        assert_eq!(found::parse(&found::entry(&parameters)), Ok(vec![parameters]));
    }
}

#[test]
fn parameters_omitted_from_a_saved_simulation_case_do_not_depend_on_its_seed() {
    let runs = found::parse("seed=1\n\n# A comment.\nseed=2 timers").unwrap();
    assert_eq!(runs[1], Parameters { seed: 2, timers: true, ..runs[0].clone() });
    assert!(runs[0].features.is_empty() && runs[0].faults.is_empty());
}

#[test]
fn the_simulation_regression_file_parser_rejects_invalid_or_duplicate_entries() {
    for text in ["timers", "seed=1 timer", "seed=1 groups", "seed=1 faults=fire", "seed=1 seed=1"] {
        assert!(found::parse(text).is_err(), "{text}");
    }
}
