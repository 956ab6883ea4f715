//! Checks that committed offsets cover only messages that a listener received, across any number of rebalances.
//!
//! Checked at the end, against the state replayed from the log. Messages that retention removed need not have been
//! delivered.

use std::collections::{BTreeMap, BTreeSet};

use super::Findings;
use crate::history::{Delivery, Queue};
use crate::oracle::LoggedMessage;

const INVARIANT: &str = "progress covers only what was delivered";

/// Compares each queue's committed offset with its deliveries.
pub fn judge(
    progress: &BTreeMap<Queue, i64>,
    placed: &[LoggedMessage],
    deliveries: &[Delivery],
    given_up: &[i64],
    findings: &Findings,
) {
    let delivered: BTreeSet<(Queue, i64)> =
        deliveries.iter().map(|delivery| (delivery.queue, delivery.offset)).collect();
    for LoggedMessage { queue, offset, position, .. } in placed {
        let Some(reached) = progress.get(queue) else { continue };
        let kept = *position >= given_up.get(queue.group).copied().unwrap_or(0);
        if kept && offset < reached && !delivered.contains(&(*queue, *offset)) {
            let what = format!("{queue} is consumed up to {reached}; nobody was given {offset}");
            findings.report(INVARIANT, what);
        }
    }
}
