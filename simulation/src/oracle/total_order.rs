//! The oracle's checks: one pass over sorted lists for each kind of anomaly.

use std::collections::{BTreeMap, BTreeSet};

use super::LoggedMessage;
use crate::history::{Delivery, Outcome, Queue, Send};
use crate::invariants::Findings;

pub const LOST: &str = "no acknowledged message is lost";
pub const DUPLICATED: &str = "no more copies than attempts";
pub const REORDERED: &str = "a queue keeps the order of its sends";
pub const GAP: &str = "a queue has no gaps";
pub const PHANTOM: &str = "nothing is stored that was not sent";
pub const REASSIGNED: &str = "an offset holds one message for ever";
pub const UNDELIVERED: &str = "every acknowledged message is delivered";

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
