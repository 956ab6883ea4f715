//! Tests of `invariants::pop_leases`.

use simulation::invariants::Findings;
use simulation::invariants::pop_leases::{COMES, DONE, ONE, PopTracker};

#[test]
fn checker_flags_pop_messages_leased_twice_redelivered_after_ack_or_lost() {
    let pop_messages = PopTracker::default();
    let (first, second) = (pop_messages.posts(), pop_messages.posts());
    let found = |act: &dyn Fn(&Findings)| {
        let findings = Findings::default();
        act(&findings);
        findings.all().iter().map(|finding| finding.invariant).collect::<Vec<_>>()
    };
    assert!(found(&|findings| pop_messages.is_given(first, (10, 20), findings)).is_empty());
    assert!(found(&|findings| pop_messages.is_given(first, (20, 30), findings)).is_empty());
    assert!(found(&|findings| pop_messages.judge_overlaps(&[], findings)).is_empty());
    found(&|findings| pop_messages.is_given(first, (29, 39), findings));
    pop_messages.is_held(first, 29, 50);
    found(&|findings| pop_messages.is_given(first, (49, 60), findings));
    assert_eq!(found(&|findings| pop_messages.judge_overlaps(&[], findings)), [ONE, ONE]);
    assert_eq!(found(&|findings| pop_messages.judge_overlaps(&[1..19, 40..900], findings)), [ONE]);
    pop_messages.is_acknowledged(first, 29);
    assert_eq!(found(&|findings| pop_messages.is_given(first, (70, 80), findings)), [DONE]);
    assert!(
        found(&|findings| pop_messages.judge(&[first].into(), findings)).is_empty(),
        "it was not stored"
    );
    pop_messages.is_stored(second);
    assert_eq!(found(&|findings| pop_messages.judge(&[first].into(), findings)), [COMES]);
    assert!(found(&|findings| pop_messages.judge(&[second].into(), findings)).is_empty());
}
