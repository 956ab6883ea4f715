//! Tests of `invariants::no_split_brain`.

use simulation::invariants::Findings;
use simulation::invariants::no_split_brain::{AckedSend, PinnedProducerAcks};

#[test]
fn checker_flags_a_lost_acknowledged_send_unless_deliberately_discarded() {
    let (pinned_acks, findings) = (PinnedProducerAcks::default(), Findings::default());
    pinned_acks.is_told(AckedSend { number: 1, machine: 0, position: 100 });
    pinned_acks.give_up_from(101);
    pinned_acks.judge(&[], 64, &findings);
    assert_eq!(findings.all().len(), 1);
    pinned_acks.give_up_from(100);
    pinned_acks.judge(&[], 64, &findings);
    assert_eq!(findings.all().len(), 1);
}
