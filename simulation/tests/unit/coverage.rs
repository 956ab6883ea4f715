//! Tests of `coverage`.

use simulation::coverage::Pairs;
use simulation::features::Feature;

#[test]
fn simulation_coverage_counts_feature_pairs_and_omits_mutually_exclusive_ones() {
    let mut pairs = Pairs::default();
    pairs.take("terms=2 work:mqtt=5 work:tiers=1");
    pairs.take("terms=2 work:mqtt=5");
    let counted = pairs.by_rarity();
    assert_eq!(counted.last(), Some(&(1, (Feature::Mqtt, Feature::Tiers))));
    assert!(counted.contains(&(0, (Feature::Amqp, Feature::Mqtt))));
    assert!(!counted.contains(&(0, (Feature::Cleanup, Feature::Restore))));
}
