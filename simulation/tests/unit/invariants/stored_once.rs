//! Tests of `invariants::stored_once`.

use simulation::invariants::Findings;
use simulation::invariants::equal_logs::Stored;
use simulation::invariants::stored_once::{AckedLocations, Location, ONCE, TOLD};

fn record(position: i64, number: u64) -> Stored {
    Stored {
        topic: "receipts".to_owned(),
        queue_id: 0,
        offset: position / 100,
        position,
        store_timestamp_ms: 0,
        reconsume_times: 0,
        delay_level: None,
        waits_for: None,
        origin: None,
        light_places: Vec::new(),
        body: number.to_be_bytes().to_vec(),
    }
}

fn place(position: i64) -> Location {
    Location { position, in_queue: Some((0, position / 100)) }
}

#[test]
fn checker_flags_duplicate_records_and_acks_with_the_wrong_position() {
    let told = AckedLocations::default();
    told.acknowledged(0, 1, place(100));
    let found = |records: &[Stored], given_up| {
        let findings = Findings::default();
        let number_of = |body: &[u8]| body.try_into().ok().map(u64::from_be_bytes);
        told.judge(0, records.iter(), number_of, given_up, &findings);
        findings.all().iter().map(|finding| finding.invariant).collect::<Vec<_>>()
    };
    assert!(found(&[record(100, 1), record(200, 2)], 0).is_empty());
    assert_eq!(found(&[record(100, 1), record(200, 1)], 0), [ONCE]);
    assert!(found(&[record(100, 1), record(200, 1)], 150).is_empty(), "one was given up");
    assert_eq!(found(&[record(200, 1)], 0), [TOLD]);
    assert_eq!(found(&[], 0), [TOLD]);
    told.acknowledged(0, 2, Location { position: 300, in_queue: None });
    assert!(found(&[record(100, 1), record(300, 2)], 0).is_empty());
    assert_eq!(found(&[record(100, 1), record(400, 2)], 0), [TOLD]);
    told.acknowledged(0, 2, Location { position: 300, in_queue: Some((1, 3)) });
    assert_eq!(found(&[record(100, 1), record(300, 2)], 0), [TOLD], "it is in queue 0");
}
