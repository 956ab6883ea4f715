//! Tests of `invariants::delayed_once`.

use raftmq_protocol::names::SCHEDULE_TOPIC;
use raftmq_state_machine::state::Schedule;
use simulation::history::{Outcome, Send};
use simulation::invariants::Findings;
use simulation::invariants::delayed_once::{Delayed, EARLY, LOST, MISSING, ONCE};
use simulation::invariants::equal_logs::Stored;

fn record(position: i64, time_s: i64, waits: bool) -> Stored {
    Stored {
        topic: if waits { SCHEDULE_TOPIC } else { "t" }.to_owned(),
        queue_id: 1,
        offset: 0,
        position,
        store_timestamp_ms: time_s * 1_000,
        reconsume_times: 0,
        delay_level: Some(2),
        waits_for: waits.then(|| ("t".to_owned(), 1)),
        origin: None,
        light_places: Vec::new(),
        body: vec![7],
    }
}

fn found(stored: &[Stored], next: i64) -> Vec<&'static str> {
    let (findings, number_of) = (Findings::default(), |body: &[u8]| Some(u64::from(body[0])));
    let levels_ms = [1_000, 2_000, 3_000];
    let schedule = Schedule::from(vec![0, next]);
    let delayed =
        Delayed { stored, deleted: &[], levels_ms, schedule: &schedule, number_of: &number_of };
    let send = |message, position| Send {
        message,
        called: Default::default(),
        returned: Default::default(),
        outcome: Outcome::Waits { group: 0, position },
    };
    delayed.judge(0, &[send(7, 1)], &findings);
    findings.all().iter().map(|finding| finding.invariant).collect()
}

#[test]
fn checker_flags_duplicate_early_or_missing_delayed_messages() {
    let waits = record(1, 10, true);
    assert!(found(&[waits.clone(), record(2, 12, false)], 1).is_empty());
    assert_eq!(found(&[waits.clone(), record(2, 11, false)], 1), [EARLY]);
    let twice = [waits.clone(), record(2, 12, false), record(3, 12, false)];
    assert_eq!(found(&twice, 1), [ONCE]);
    assert_eq!(found(std::slice::from_ref(&waits), 1), [MISSING]);
    assert!(found(&[waits], 0).is_empty(), "it still waits");
    assert_eq!(found(&[record(2, 12, false)], 1), [LOST, ONCE]);
}
