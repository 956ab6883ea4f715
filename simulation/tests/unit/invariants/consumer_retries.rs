//! Tests of `invariants::consumer_retries`.

use std::collections::BTreeMap;

use raftmq_protocol::names::SCHEDULE_TOPIC;
use simulation::history::ConsumeCounts;
use simulation::invariants::Findings;
use simulation::invariants::consumer_retries::{BEYOND, COVERED, DEAD, RetryCheck, TOO_OFTEN};
use simulation::invariants::equal_logs::Stored;

fn record(topic: &str, position: i64, reconsume_times: i32) -> Stored {
    Stored {
        topic: topic.to_owned(),
        queue_id: 0,
        offset: 0,
        position,
        store_timestamp_ms: 0,
        reconsume_times,
        delay_level: (topic == SCHEDULE_TOPIC).then_some(1),
        waits_for: (topic == SCHEDULE_TOPIC).then(|| ("r".to_owned(), 0)),
        origin: (topic != "t").then_some(1),
        light_places: Vec::new(),
        body: Vec::new(),
    }
}

fn found(stored: &[Stored], answers: ConsumeCounts, given_up: i64) -> Vec<&'static str> {
    let (findings, answers) = (Findings::default(), BTreeMap::from([((0, 1), answers)]));
    let progress = [BTreeMap::from([(0, 1)]), BTreeMap::new()];
    let (topics, attempts_max) = (["t", "r", "d"], 1);
    let check = RetryCheck {
        group: 0,
        stored,
        topics,
        progress,
        answers: &answers,
        attempts_max,
        given_up,
    };
    check.judge(&findings);
    findings.all().iter().map(|finding| finding.invariant).collect()
}

#[test]
fn checker_flags_missing_or_excess_consumer_retries() {
    let (first, again) = (record("t", 1, 0), record(SCHEDULE_TOPIC, 2, 1));
    let answers = |consumed, later, given_up| ConsumeCounts { consumed, later, given_up };
    assert!(found(std::slice::from_ref(&first), answers(1, 0, 0), 0).is_empty());
    assert_eq!(found(std::slice::from_ref(&first), answers(0, 1, 0), 0), [COVERED]);
    assert!(found(std::slice::from_ref(&first), answers(0, 0, 0), 2).is_empty());
    assert!(found(&[first.clone(), again.clone()], answers(0, 1, 0), 0).is_empty());
    let twice = [first.clone(), again.clone(), record(SCHEDULE_TOPIC, 3, 1)];
    assert_eq!(found(&twice, answers(0, 1, 0), 0), [TOO_OFTEN]);
    assert!(found(&twice, answers(0, 2, 0), 0).is_empty());
}

#[test]
fn checker_flags_premature_dead_letters_and_retries_over_the_limit() {
    let first = record("t", 1, 0);
    let answers = |later, given_up| ConsumeCounts { consumed: 0, later, given_up };
    let dead = [first.clone(), record("d", 2, 1)];
    assert!(found(&dead, answers(0, 1), 0).is_empty());
    assert_eq!(found(&dead, answers(1, 0), 0), [DEAD]);
    let beyond = [first, record(SCHEDULE_TOPIC, 2, 1), record(SCHEDULE_TOPIC, 3, 2)];
    assert_eq!(found(&beyond, answers(1, 0), 0), [TOO_OFTEN, BEYOND]);
}
