//! Applies entries to a standalone state, for offline tools that read a log without a broker.
//!
//! Invariant: an entry is void here if and only if it is void on the members, because the same code validates it.

use std::sync::Arc;

use raft_log::Position;

use super::runs::RunCollector;
use crate::state::payload::{self, Payload};
use crate::state::{QueueRun, State};
use crate::store::extent::{RecordSink as _, records_of};
use crate::store::log::LogEntry;

/// Parses decrypted entries.
pub struct EntryParser(RunCollector);

/// The decoded content of an entry.
pub struct ParsedEntry {
    /// Its commands and records.
    pub payload: Payload,
    /// The entry's new messages by queue, excluding rewritten messages.
    pub runs: Vec<QueueRun>,
    position: Position,
}

impl Default for EntryParser {
    fn default() -> EntryParser {
        EntryParser(RunCollector::new(Arc::default()))
    }
}

impl EntryParser {
    /// Parses an entry that has a payload.
    ///
    /// # Errors
    /// Why the entry is void.
    pub fn parse(&mut self, entry: &LogEntry) -> Result<ParsedEntry, String> {
        let payload = payload::parse(&entry.payload).map_err(|error| error.to_string())?;
        let records = records_of(entry).map_err(|error| error.to_string())?;
        records.iter().for_each(|record| self.0.record(record));
        Ok(ParsedEntry { payload, runs: self.0.take_runs(), position: entry.position })
    }
}

impl ParsedEntry {
    /// Applies the entry to the state before it.
    ///
    /// # Errors
    /// Why the entry is void. The state is unchanged then.
    pub fn apply_to(&self, state: &mut State) -> Result<(), String> {
        state
            .check_entry(self.position, &self.payload.batch, &self.runs)
            .map_err(|misfit| misfit.to_string())?;
        state.apply_entry(self.position, &self.payload.batch, &self.runs);
        Ok(())
    }
}
