//! Store timestamps decrease only with an entry that sets the time back, whatever the leaders' clocks do.

use std::ops::Range;

use raftmq_state_machine::state::payload;
use raftmq_state_machine::store::log::LogEntry;

use super::Findings;

const INVARIANT: &str = "store timestamps never go back";

/// The newest timestamp so far.
#[derive(Debug, Default)]
pub struct MonotonicTimestamps {
    newest_ms: i64,
}

impl MonotonicTimestamps {
    /// Checks the timestamp of the next entry.
    pub fn seen(&mut self, index: u64, store_timestamp_ms: i64, findings: &Findings) {
        if store_timestamp_ms < self.newest_ms {
            let newest = self.newest_ms;
            let what = format!("entry {index} has {store_timestamp_ms} after {newest}");
            findings.report(INVARIANT, what);
        }
        self.newest_ms = store_timestamp_ms;
    }
}

/// Returns the spans by which the time of a log was set back.
pub fn rewinds_ms(entries: &[LogEntry]) -> Vec<Range<i64>> {
    let parsed = entries.iter().filter_map(|entry| payload::parse(&entry.payload).ok());
    let stamps = Vec::from_iter(parsed.map(|it| it.batch.store_timestamp_ms));
    stamps.windows(2).map(|pair| pair[1]..pair[0]).filter(|span| !span.is_empty()).collect()
}
