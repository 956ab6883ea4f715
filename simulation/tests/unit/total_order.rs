//! Tests of `oracle::total_order`.

use std::time::Duration;

use simulation::history::{Delivery, Outcome, Queue, Send};
use simulation::invariants::Findings;
use simulation::oracle::LoggedMessage;
use simulation::oracle::total_order::{
    DUPLICATED, GAP, LOST, PHANTOM, REASSIGNED, REORDERED, UNDELIVERED, judge,
};

fn send(message: u64, called: u64, returned: u64, outcome: Outcome) -> Send {
    let time = Duration::from_millis;
    Send { message, called: time(called), returned: time(returned), outcome }
}

fn queue(id: i32) -> Queue {
    Queue { group: 0, id }
}

fn stored(queue_id: i32, offset: i64) -> Outcome {
    let queue = queue(queue_id);
    Outcome::Stored { queue, offset, position: offset, attempts: 1 }
}

fn placed(message: u64, queue_id: i32, offset: i64) -> LoggedMessage {
    LoggedMessage { message: Some(message), queue: queue(queue_id), offset, position: offset }
}

fn delivery(message: u64, queue_id: i32, offset: i64) -> Delivery {
    Delivery { message, queue: queue(queue_id), offset, position: 0 }
}

/// Returns the distinct names of the violated invariants.
fn found(sends: &[Send], deliveries: &[Delivery], log: &[LoggedMessage]) -> Vec<&'static str> {
    let findings = Findings::default();
    judge(sends, deliveries, log, &[0], &findings);
    let mut found: Vec<_> = findings.all().iter().map(|finding| finding.invariant).collect();
    found.dedup();
    found
}

fn two_sends() -> Vec<Send> {
    vec![send(0, 0, 1, stored(0, 0)), send(1, 2, 3, stored(0, 1))]
}

fn two_deliveries() -> Vec<Delivery> {
    vec![delivery(1, 0, 1), delivery(0, 0, 0), delivery(0, 0, 0)]
}

#[test]
fn checker_accepts_a_correct_run() {
    let log = [placed(0, 0, 0), placed(1, 0, 1)];
    assert!(found(&two_sends(), &two_deliveries(), &log).is_empty());
    let unknown = [send(0, 0, 9, Outcome::Unknown)];
    assert!(found(&unknown, &[], &[]).is_empty());
    assert!(found(&unknown, &[], &[placed(0, 0, 0), placed(0, 0, 1)]).is_empty());
}

#[test]
fn checker_flags_a_lost_message() {
    let sends = two_sends();
    assert_eq!(found(&sends, &two_deliveries()[1..], &[placed(0, 0, 0)]), [LOST, UNDELIVERED]);
}

#[test]
fn checker_flags_a_duplicated_message() {
    let log = [placed(0, 0, 0), placed(1, 0, 1), placed(1, 0, 2)];
    assert_eq!(found(&two_sends(), &two_deliveries(), &log), [DUPLICATED]);
}

#[test]
fn checker_flags_reordering_of_sends_that_did_not_overlap() {
    let sends = [send(0, 0, 1, stored(0, 1)), send(1, 2, 3, stored(0, 0))];
    let deliveries = [delivery(1, 0, 0), delivery(0, 0, 1)];
    let log = [placed(1, 0, 0), placed(0, 0, 1)];
    assert_eq!(found(&sends, &deliveries, &log), [REORDERED]);
    // Sends that overlap may be stored in either order.
    let at_once = [send(0, 0, 3, stored(0, 1)), send(1, 2, 3, stored(0, 0))];
    assert!(found(&at_once, &deliveries, &log).is_empty());
}

#[test]
fn checker_flags_a_skipped_or_repeated_queue_offset() {
    let sends = [send(0, 0, 1, Outcome::Unknown), send(1, 0, 1, Outcome::Unknown)];
    assert_eq!(found(&sends, &[], &[placed(0, 0, 0), placed(1, 0, 2)]), [GAP]);
    assert_eq!(found(&sends, &[], &[placed(0, 0, 0), placed(1, 0, 0)]), [GAP]);
}

#[test]
fn checker_flags_phantom_messages_that_were_never_sent_or_stored() {
    let refused = [send(0, 0, 1, Outcome::Failed)];
    assert_eq!(found(&refused, &[], &[placed(0, 0, 0)]), [PHANTOM]);
    assert_eq!(found(&[], &[], &[placed(5, 0, 0)]), [PHANTOM]);
    assert_eq!(found(&[], &[], &[LoggedMessage { message: None, ..placed(0, 0, 0) }]), [PHANTOM]);
    let unknown = [send(0, 0, 1, Outcome::Unknown)];
    assert_eq!(found(&unknown, &[delivery(0, 0, 0)], &[]), [PHANTOM]);
}

#[test]
fn checker_flags_two_messages_delivered_at_the_same_offset() {
    let sends = [send(0, 0, 9, stored(0, 0)), send(1, 0, 9, stored(0, 0))];
    let both = [delivery(0, 0, 0), delivery(1, 0, 0)];
    assert_eq!(found(&sends, &both, &[placed(0, 0, 0)]), [REASSIGNED]);
}

#[test]
fn checker_flags_an_undelivered_message() {
    let log = [placed(0, 0, 0), placed(1, 0, 1)];
    assert_eq!(found(&two_sends(), &two_deliveries()[..1], &log), [UNDELIVERED]);
}

#[test]
fn checker_allows_undelivered_messages_that_retention_deleted() {
    let (findings, log) = (Findings::default(), [placed(0, 0, 0), placed(1, 0, 1)]);
    judge(&two_sends(), &two_deliveries()[..1], &log, &[1], &findings);
    assert!(findings.is_empty(), "{:?}", findings.all());
}

/// Returns this thread's user CPU time. Wall time is useless, because CI runs these tests at the lowest priority.
fn cpu_time() -> Duration {
    let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
    let ticks: u64 = stat.rsplit_once(") ").unwrap().1.split(' ').nth(11).unwrap().parse().unwrap();
    Duration::from_millis(10 * ticks)
}

#[test]
fn checking_a_million_messages_takes_under_ten_cpu_seconds() {
    const MESSAGES: u64 = 1_000_000;
    let place = |message: u64| ((message % 8) as i32, (message / 8) as i64);
    let sends: Vec<Send> = (0..MESSAGES)
        .map(|message| {
            let (queue, offset) = place(message);
            send(message, 2 * message, 2 * message + 1, stored(queue, offset))
        })
        .collect();
    let log: Vec<LoggedMessage> =
        (0..MESSAGES).map(|message| placed(message, place(message).0, place(message).1)).collect();
    let deliveries: Vec<Delivery> = (0..MESSAGES)
        .map(|message| delivery(message, place(message).0, place(message).1))
        .collect();
    let before = cpu_time();
    assert!(found(&sends, &deliveries, &log).is_empty());
    let taken = cpu_time() - before;
    assert!(taken < Duration::from_secs(10), "{taken:?}");
}
