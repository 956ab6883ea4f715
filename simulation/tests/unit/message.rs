//! Tests of `workload::message`.

use simulation::workload::message::{body, number_of};

#[test]
fn a_message_number_round_trips_through_its_body_and_altered_bodies_are_rejected() {
    for number in [0, 1, 77, u64::MAX] {
        let mut bytes = body(number, 300);
        assert_eq!(number_of(&bytes, 300), Some(number));
        bytes.push(0);
        assert_eq!(number_of(&bytes, 300), None);
    }
    assert_eq!(number_of(b"short", 300), None);
}
