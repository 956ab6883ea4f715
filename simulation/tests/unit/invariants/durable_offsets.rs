//! Tests of `invariants::durable_offsets`.

use simulation::invariants::Findings;
use simulation::invariants::durable_offsets::DurableOffsets;

#[test]
fn checker_flags_a_consumer_offset_that_regresses_or_was_never_committed() {
    let (findings, mut check) = (Findings::default(), DurableOffsets::default());
    let (one, two) = (check.report(), check.report());
    check.acknowledged(one);
    check.read(one, &findings);
    check.acknowledged(two);
    check.read(two, &findings);
    assert!(findings.is_empty());
    check.read(one, &findings);
    check.read(3, &findings);
    assert_eq!(findings.all().len(), 2);
}

#[test]
fn checker_allows_an_unacknowledged_offset_commit_to_apply_late() {
    let (findings, mut check) = (Findings::default(), DurableOffsets::default());
    let (one, two) = (check.report(), check.report());
    check.acknowledged(two);
    check.read(one, &findings);
    assert!(findings.is_empty());
}

/// Offsets up to five are committed, then the group is reset to `to`. `is_known` says whether the reset is
/// acknowledged.
fn reset(to: i64, is_known: bool) -> DurableOffsets {
    let mut check = DurableOffsets::default();
    for _ in 0..5 {
        let next = check.report();
        check.acknowledged(next);
    }
    assert_eq!(check.asks_reset(to - 1), Some(to));
    assert_eq!(check.asks_reset(to - 1), None, "never to the same again");
    if is_known {
        check.was_reset(to);
    }
    check
}

#[test]
fn checker_flags_an_offset_reset_overwritten_before_the_next_pull() {
    let (findings, mut check) = (Findings::default(), reset(2, true));
    check.read(2, &findings);
    let six = check.report();
    check.acknowledged(six);
    check.read(2, &findings);
    assert!(findings.is_empty(), "nobody has pulled from there");
    check.read(six, &findings);
    assert_eq!(findings.all().len(), 1);
    check.pulls(2);
    check.read(2, &findings);
    let seven = check.report();
    check.acknowledged(seven);
    check.read(seven, &findings);
    assert_eq!(findings.all().len(), 1, "the pull was heard");
    check.read(2, &findings);
    assert_eq!(findings.all().len(), 2);
}

#[test]
fn checker_allows_an_unacknowledged_offset_reset_to_apply_late_but_not_to_revert() {
    let (findings, mut check) = (Findings::default(), reset(2, false));
    check.read(5, &findings);
    check.read(2, &findings);
    assert!(findings.is_empty());
    check.read(5, &findings);
    assert_eq!(findings.all().len(), 1);
}
