//! Tests of `invariants::monotonic_timestamps`.

use simulation::invariants::Findings;
use simulation::invariants::monotonic_timestamps::MonotonicTimestamps;

#[test]
fn checker_flags_a_store_timestamp_that_goes_backwards() {
    let (findings, mut check) = (Findings::default(), MonotonicTimestamps::default());
    check.seen(1, 5, &findings);
    check.seen(2, 5, &findings);
    assert!(findings.is_empty());
    check.seen(3, 4, &findings);
    assert_eq!(findings.all().len(), 1);
}
