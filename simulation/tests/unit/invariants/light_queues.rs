//! Tests of `invariants::light_queues`.

use simulation::invariants::Findings;
use simulation::invariants::equal_logs::Stored;
use simulation::invariants::light_queues::{
    ENTERED, GAP, LightMessage, LightQueues, MemberQueue, Sent, WHOLE,
};
use simulation::workload::LIGHT_QUEUES;

const QUEUE: &str = LIGHT_QUEUES[0];

/// A record with a number as its body, at an offset of the queue.
fn record(number: u64, offset: i64) -> Stored {
    Stored {
        topic: "readings".to_owned(),
        queue_id: 0,
        offset,
        position: 100 * (offset + 1),
        store_timestamp_ms: 0,
        reconsume_times: 0,
        delay_level: None,
        waits_for: None,
        origin: None,
        light_places: vec![(QUEUE.to_owned(), offset)],
        body: number.to_be_bytes().to_vec(),
    }
}

fn message(number: u64, offset: i64) -> LightMessage {
    LightMessage { offset, number: Some(number) }
}

fn found(queues: &LightQueues, stored: &[Stored]) -> Vec<&'static str> {
    let findings = Findings::default();
    let number_of = |body: &[u8]| body.try_into().ok().map(u64::from_be_bytes);
    queues.judge(0, stored, number_of, 0, &findings);
    findings.all().iter().map(|finding| finding.invariant).collect()
}

fn two_sent() -> LightQueues {
    let queues = LightQueues::default();
    for is_stored in [true, false] {
        queues.sends(Sent { group: 0, queues: vec![QUEUE], is_stored });
    }
    queues
}

#[test]
fn checker_flags_missing_or_duplicate_messages_in_a_secondary_index_queue() {
    let queues = two_sent();
    assert!(found(&queues, &[record(0, 0)]).is_empty(), "nobody knows of the other one");
    assert!(found(&queues, &[record(1, 0), record(0, 1)]).is_empty());
    assert_eq!(found(&queues, &[record(1, 0)]), [ENTERED]);
    assert_eq!(found(&queues, &[record(0, 0), record(1, 1), record(1, 2)]), [ENTERED]);
}

#[test]
fn checker_flags_a_replica_whose_secondary_index_queue_differs_from_the_log() {
    let shows = |messages: &[LightMessage], positions| {
        let queues = two_sent();
        let (member, messages) = ("n0".to_owned(), messages.to_vec());
        let shown = MemberQueue { member, group: 0, queue: QUEUE, positions, messages };
        queues.record_member_queue(shown);
        found(&queues, &[record(0, 0), record(1, 1)])
    };
    assert!(shows(&[message(0, 0), message(1, 1)], 0..999).is_empty());
    assert!(shows(&[message(1, 1)], 150..999).is_empty(), "retention removed the first");
    assert!(shows(&[message(0, 0)], 0..150).is_empty(), "it has not applied the second");
    assert_eq!(shows(&[message(0, 0)], 0..999), [WHOLE]);
    assert_eq!(shows(&[message(1, 1), message(0, 0)], 0..999), [WHOLE], "out of order");
}

#[test]
fn checker_flags_skipped_or_wrong_messages_read_from_a_secondary_index_queue() {
    let (queues, findings) = (two_sent(), Findings::default());
    queues.gives(0, 0, 0, &[message(0, 0), message(1, 1)], &findings);
    assert!(findings.is_empty() && found(&queues, &[record(0, 0), record(1, 1)]).is_empty());
    assert_eq!(found(&queues, &[record(1, 0), record(0, 1)]), [WHOLE, WHOLE]);
    queues.gives(0, 0, 0, &[message(1, 1)], &findings);
    assert_eq!(findings.all()[0].invariant, GAP);
}
