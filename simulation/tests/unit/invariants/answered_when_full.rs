//! Tests of `invariants::answered_when_full`.

use raftmq_protocol::code::response;
use simulation::invariants::Findings;
use simulation::invariants::answered_when_full::{judge, judge_room};

#[test]
fn checker_flags_no_response_or_a_system_error_on_a_full_disk() {
    let found = |code| {
        let findings = Findings::default();
        judge(code, &findings);
        !findings.is_empty()
    };
    assert!(!found(Some(response::SUCCESS)) && !found(Some(response::SERVICE_NOT_AVAILABLE)));
    assert!(found(None) && found(Some(response::SYSTEM_ERROR)));
    let findings = Findings::default();
    judge_room(true, &findings);
    assert!(findings.is_empty());
    judge_room(false, &findings);
    assert!(!findings.is_empty());
}
