//! Tests of `invariants::durable_topics`.

use raftmq_state_machine::state::State;
use simulation::invariants::Findings;
use simulation::invariants::durable_topics::DurableTopics;

#[test]
fn checker_flags_the_loss_of_an_acknowledged_topic_change() {
    let (findings, check) = (Findings::default(), DurableTopics::default());
    check.asked("a", Some(4));
    check.judge(&State::default(), &findings);
    assert!(findings.is_empty(), "it may never have arrived");
    check.acknowledged("a", Some(4));
    check.judge(&State::default(), &findings);
    assert_eq!(findings.all().len(), 1);
    check.asked("a", None);
    check.judge(&State::default(), &findings);
    assert_eq!(findings.all().len(), 1, "it may have been removed since");
}
