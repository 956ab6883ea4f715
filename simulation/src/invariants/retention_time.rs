//! Checks that retention removes no message early, unless a disk is too full. With tiered storage, not even then.

use raftmq_state_machine::state::{Kind, payload};
use raftmq_state_machine::store::log::LogEntry;

use super::Findings;
use crate::cluster::TIERED_HOURS;
use crate::features::{Feature, HOUR_MS};
use crate::parameters::Parameters;

const INVARIANT: &str = "retention removes nothing before its time";
/// The allowed timing error. A leader reads the group's clock once to decide, and again to timestamp the entry.
pub const TOLERANCE_MS: i64 = 500;

/// Checks the committed entries of a group.
pub fn judge(entries: &[LogEntry], parameters: &Parameters, findings: &Findings) {
    if parameters.has_wrong_clocks() {
        return;
    }
    let hour_ms = if parameters.has(Feature::Turnover) { HOUR_MS as i64 } else { 3_600_000 };
    let mut kept_ms = if parameters.fills_disks() { 0 } else { hour_ms };
    let mut stamps: Vec<(u64, i64)> = Vec::new();
    for entry in entries {
        let Ok(parsed) = payload::parse(&entry.payload) else { continue };
        let now_ms = parsed.batch.store_timestamp_ms;
        for kind in parsed.batch.commands.iter().filter_map(|command| command.kind.as_ref()) {
            match kind {
                Kind::Offload(_) => kept_ms = TIERED_HOURS * hour_ms,
                Kind::Retain(retain) => {
                    let removed = &stamps[..stamps.partition_point(|it| it.0 < retain.position)];
                    let age_ms = removed.last().map_or(i64::MAX, |newest| now_ms - newest.1);
                    if age_ms < kept_ms - TOLERANCE_MS {
                        let what = format!("entry {} after {age_ms} of {kept_ms} ms", entry.index);
                        findings.report(INVARIANT, what);
                    }
                }
                _ => {}
            }
        }
        stamps.extend((parsed.record_count > 0).then_some((entry.position.0, now_ms)));
    }
}
