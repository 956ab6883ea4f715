//! Store timestamps never decrease in the log, whatever the leaders' clocks do.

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
