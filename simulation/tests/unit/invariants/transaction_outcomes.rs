//! Tests of `invariants::transaction_outcomes`.

use raftmq_client::TransactionState;
use simulation::invariants::Findings;
use simulation::invariants::transaction_outcomes::{LOST, ONCE, TransactionOutcomes};

#[test]
fn checker_flags_duplicate_lost_or_rolled_back_transactional_messages() {
    let outcomes = TransactionOutcomes::default();
    outcomes.ends("a".to_owned(), 1, TransactionState::Commit);
    outcomes.ends("b".to_owned(), 2, TransactionState::Rollback);
    assert_eq!(outcomes.ended("b"), TransactionState::Rollback);
    assert_eq!(outcomes.ended("c"), TransactionState::Rollback, "it never began");
    let found = |numbers: &[Option<u64>]| {
        let findings = Findings::default();
        outcomes.judge(numbers, &findings);
        findings.all().iter().map(|finding| finding.invariant).collect::<Vec<_>>()
    };
    assert!(found(&[Some(1)]).is_empty());
    assert_eq!(found(&[]), [LOST]);
    assert_eq!(found(&[Some(1), Some(1)]), [ONCE]);
    assert_eq!(found(&[Some(1), Some(2)]), [ONCE]);
    assert_eq!(found(&[Some(1), None]), [ONCE]);
}
