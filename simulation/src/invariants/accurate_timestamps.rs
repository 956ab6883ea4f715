//! Checks that while a majority of clocks is correct, a message's store timestamp lies between its send and the
//! response. So scheduled work does not fire early, late or all at once when the other clocks jump.

use std::collections::BTreeMap;

use super::Findings;
use super::equal_logs::Stored;
use crate::history::Send;

const INVARIANT: &str = "store timestamps are right while most clocks are";
/// The allowed error, well below the injected skew of an hour. A leader may know the correct time only from the last
/// log entry, which can be stale.
const TOLERANCE_MS: i64 = 60_000;

/// Compares the timestamps in a group's log with the times of the sends. The run began at `began_ms`.
pub fn judge(group: usize, stored: &[Stored], sends: &[Send], began_ms: i64, findings: &Findings) {
    let stamps = stored.iter().map(|record| (record.position, record.store_timestamp_ms));
    let stamps: BTreeMap<i64, i64> = stamps.collect();
    for send in sends {
        let Some((of, position)) = send.acknowledged() else { continue };
        let Some(stamp_ms) = stamps.get(&position).filter(|_| of == group) else { continue };
        let [called_ms, returned_ms] =
            [send.called, send.returned].map(|at| began_ms + at.as_millis() as i64);
        if !(called_ms - TOLERANCE_MS..=returned_ms + TOLERANCE_MS).contains(stamp_ms) {
            let (message, off_ms) = (send.message, stamp_ms - returned_ms);
            findings.report(INVARIANT, format!("message {message} has a time {off_ms} ms off"));
        }
    }
}
