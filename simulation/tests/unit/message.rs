//! Tests of `workload::message`.

use simulation::workload::message::{body, number_of};

#[test]
fn a_simulated_message_body_decodes_to_its_sequence_number_unless_altered() {
    for number in [0, 1, 77, u64::MAX] {
        let mut bytes = body(number, 300);
        assert_eq!(number_of(&bytes, 300), Some(number));
        bytes.push(0);
        assert_eq!(number_of(&bytes, 300), None);
    }
    assert_eq!(number_of(b"short", 300), None);
}
