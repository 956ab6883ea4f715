//! Tests of `invariants::topic_incarnations`.

use simulation::invariants::Findings;
use simulation::invariants::topic_incarnations::TopicIncarnations;

#[test]
fn checker_flags_stale_or_missing_messages_in_a_recreated_topic() {
    let (lives, findings) = (TopicIncarnations::default(), Findings::default());
    let (earlier, unanswered) = (lives.sends(), lives.sends());
    lives.is_stored(earlier, 100);
    lives.has_ended(7);
    let new = lives.sends();
    lives.is_stored(new, 300);
    lives.has_sent_all();
    lives.is_given(earlier, 6, &findings);
    lives.is_given(unanswered, 9, &findings);
    assert!(findings.is_empty(), "a member may lag, and a send may arrive late");
    lives.is_given(earlier, 7, &findings);
    assert_eq!(findings.all().len(), 1);
    assert_eq!(lives.owed(200).as_deref(), Some("messages [2] do not come"));
    lives.is_consumed(new);
    assert_eq!(lives.owed(200), None);
}
