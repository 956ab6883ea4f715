//! The oracle's checks: one pass over sorted lists for each kind of anomaly.
//!
//! Invariant: every message is checked. None is assumed correct because its neighbours are.

use std::collections::{BTreeMap, BTreeSet};

use super::LoggedMessage;
use crate::history::{Delivery, Outcome, Queue, Send};
use crate::invariants::Findings;

const LOST: &str = "no acknowledged message is lost";
const DUPLICATED: &str = "no more copies than attempts";
const REORDERED: &str = "a queue keeps the order of its sends";
const GAP: &str = "a queue has no gaps";
const PHANTOM: &str = "nothing is stored that was not sent";
const REASSIGNED: &str = "an offset holds one message for ever";
const UNDELIVERED: &str = "every acknowledged message is delivered";

/// Checks the client history. `placed` is the whole log of each group, ordered by position. Retention has removed the
/// log below the group's `given_up`.
pub fn judge(
    sends: &[Send],
    deliveries: &[Delivery],
    placed: &[LoggedMessage],
    given_up: &[i64],
    findings: &Findings,
) {
    let by_place = places(placed, findings);
    copies(sends, placed, findings);
    acknowledged(sends, &by_place, findings);
    order(sends, findings);
    delivered(deliveries, &by_place, findings);
    undelivered(sends, deliveries, given_up, findings);
}

type Places = BTreeMap<(Queue, i64), u64>;

/// Maps each queue offset to its message, and reports gaps and offsets used twice.
fn places(placed: &[LoggedMessage], findings: &Findings) -> Places {
    let mut next: BTreeMap<Queue, i64> = BTreeMap::new();
    let mut places = Places::new();
    for LoggedMessage { message, queue, offset, .. } in placed {
        let next = next.entry(*queue).or_insert(0);
        if offset != next {
            findings.report(GAP, format!("{queue}:{offset} follows {queue}:{}", *next - 1));
        }
        *next = offset + 1;
        match message {
            Some(message) => drop(places.insert((*queue, *offset), *message)),
            None => findings.report(PHANTOM, format!("{queue}:{offset} is no message's body")),
        }
    }
    places
}

/// Counts each message's copies.
fn copies(sends: &[Send], placed: &[LoggedMessage], findings: &Findings) {
    let mut copies = vec![0u32; sends.len()];
    for LoggedMessage { message, queue, offset, .. } in placed {
        let Some(message) = message else { continue };
        match copies.get_mut(*message as usize) {
            Some(count) => *count += 1,
            None => {
                let what = format!("{queue}:{offset} is message {message}, which nobody sent");
                findings.report(PHANTOM, what);
            }
        }
    }
    for (send, copies) in sends.iter().zip(copies) {
        match &send.outcome {
            Outcome::Failed if copies > 0 => {
                findings.report(PHANTOM, format!("message {} was refused", send.message));
            }
            Outcome::Stored { attempts, .. } if copies > *attempts => {
                let what = format!("message {}: {copies} of {attempts} attempts", send.message);
                findings.report(DUPLICATED, what);
            }
            _ => {}
        }
    }
}

/// Checks that each acknowledged message is at its acknowledged offset.
fn acknowledged(sends: &[Send], places: &Places, findings: &Findings) {
    let mut told = BTreeMap::new();
    for send in sends {
        let Outcome::Stored { queue, offset, .. } = send.outcome else { continue };
        let message = send.message;
        if let Some(other) = told.insert((queue, offset), message) {
            let what = format!("{queue}:{offset} was told for {other} and for {message}");
            findings.report(REASSIGNED, what);
        }
        match places.get(&(queue, offset)) {
            Some(found) if *found == message => {}
            Some(found) => {
                let what = format!("{queue}:{offset} was {message} and is {found}");
                findings.report(REASSIGNED, what);
            }
            None => findings.report(LOST, format!("message {message} at {queue}:{offset}")),
        }
    }
}

/// Checks that a send is stored after every send of its queue that had returned before it was called.
fn order(sends: &[Send], findings: &Findings) {
    let mut queues: BTreeMap<Queue, Vec<(&Send, i64)>> = BTreeMap::new();
    for send in sends {
        if let Outcome::Stored { queue, offset, .. } = send.outcome {
            queues.entry(queue).or_default().push((send, offset));
        }
    }
    for (queue, stored) in queues {
        let (mut calls, mut returns) = (stored.clone(), stored);
        calls.sort_by_key(|(send, _)| send.called);
        returns.sort_by_key(|(send, _)| send.returned);
        let mut returned = returns.into_iter().peekable();
        let mut last: Option<(&Send, i64)> = None;
        for (send, offset) in calls {
            while let Some(earlier) = returned.next_if(|(other, _)| other.returned < send.called) {
                if last.is_none_or(|(_, highest)| earlier.1 > highest) {
                    last = Some(earlier);
                }
            }
            if let Some((earlier, before)) = last
                && before >= offset
            {
                let what = format!(
                    "message {} at {queue}:{offset} was called after {} at {queue}:{before} \
                     had returned",
                    send.message, earlier.message
                );
                findings.report(REORDERED, what);
            }
        }
    }
}

/// Compares deliveries with the log.
fn delivered(deliveries: &[Delivery], places: &Places, findings: &Findings) {
    for Delivery { message, queue, offset, .. } in deliveries {
        match places.get(&(*queue, *offset)) {
            Some(found) if found == message => {}
            Some(found) => {
                let what = format!("{queue}:{offset} delivered {message} and is {found}");
                findings.report(REASSIGNED, what);
            }
            None => {
                let what = format!("{queue}:{offset} delivered {message}, the log has nothing");
                findings.report(PHANTOM, what);
            }
        }
    }
}

/// Finds acknowledged messages without a delivery.
fn undelivered(sends: &[Send], deliveries: &[Delivery], given_up: &[i64], findings: &Findings) {
    let delivered: BTreeSet<u64> = deliveries.iter().map(|delivery| delivery.message).collect();
    for send in sends {
        if let Some((group, position)) = send.acknowledged()
            && position >= given_up.get(group).copied().unwrap_or(0)
            && !delivered.contains(&send.message)
        {
            findings.report(UNDELIVERED, format!("message {}", send.message));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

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
        assert_eq!(
            found(&[], &[], &[LoggedMessage { message: None, ..placed(0, 0, 0) }]),
            [PHANTOM]
        );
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
        let ticks: u64 =
            stat.rsplit_once(") ").unwrap().1.split(' ').nth(11).unwrap().parse().unwrap();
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
        let log: Vec<LoggedMessage> = (0..MESSAGES)
            .map(|message| placed(message, place(message).0, place(message).1))
            .collect();
        let deliveries: Vec<Delivery> = (0..MESSAGES)
            .map(|message| delivery(message, place(message).0, place(message).1))
            .collect();
        let before = cpu_time();
        assert!(found(&sends, &deliveries, &log).is_empty());
        let taken = cpu_time() - before;
        assert!(taken < Duration::from_secs(10), "{taken:?}");
    }
}
