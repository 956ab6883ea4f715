//! Tests of `invariants::equal_state`.

use simulation::invariants::Findings;
use simulation::invariants::equal_state::EqualState;

#[test]
fn checker_flags_replicas_with_different_state_at_the_same_index() {
    let (findings, mut check) = (Findings::default(), EqualState::default());
    check.seen("n0", 5, 1, &findings);
    check.seen("n1", 5, 1, &findings);
    check.seen("n1", 6, 2, &findings);
    assert!(findings.is_empty());
    check.seen("n2", 6, 3, &findings);
    assert_eq!(findings.all().len(), 1);
}
