//! Tests of `invariants::one_leader`.

use raft_log::Term;
use raftmq_replication::{ReplicaStatus, Role};
use simulation::invariants::Findings;
use simulation::invariants::one_leader::OneLeader;

fn leads(member: u64, term: u64) -> ReplicaStatus {
    ReplicaStatus { member, term: Term(term), role: Role::Leader, ..Default::default() }
}

#[test]
fn checker_flags_two_leaders_in_one_term() {
    let (findings, mut check) = (Findings::default(), OneLeader::default());
    check.seen(&leads(1, 1), &findings);
    check.seen(&leads(1, 1), &findings);
    check.seen(&leads(2, 2), &findings);
    assert!(findings.is_empty());
    check.seen(&leads(3, 2), &findings);
    assert_eq!(findings.all().len(), 1);
}
