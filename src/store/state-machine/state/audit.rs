//! The audit log of admin changes: user, address, time, and old and new values.
//!
//! A change and its audit record share one log entry, so they commit atomically.
//!
//! Invariant: the newest records are kept, bounded by count and size. Sequence numbers are never reused.

use std::collections::VecDeque;

use prost::{DecodeError, Message as _};

use super::State;
use super::snapshot::Key;

/// Maximum number of records that are kept.
pub const RECORDS_MAX: usize = 10_000;
/// Maximum number of bytes of all records together.
pub const RECORDS_BYTES_MAX: usize = 8 << 20;

/// One change. See [`super::Kind::NoteChange`].
#[derive(Clone, PartialEq, Eq, Hash, prost::Message)]
pub struct AuditRecord {
    /// The user; empty if authentication is disabled.
    #[prost(string, tag = "1")]
    pub user: String,
    /// The address from which the request came.
    #[prost(string, tag = "2")]
    pub address: String,
    #[prost(string, tag = "3")]
    pub request: String,
    /// What was changed, such as `Topic:Orders`.
    #[prost(string, tag = "4")]
    pub resource: String,
    /// The old value; empty if the resource did not exist.
    #[prost(string, tag = "5")]
    pub before: String,
    /// The new value; empty if the resource was deleted.
    #[prost(string, tag = "6")]
    pub after: String,
    /// The store timestamp of its entry. Set when the entry is applied.
    #[prost(int64, tag = "7")]
    pub timestamp_ms: i64,
}

/// The retained audit records.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Audit {
    /// The number of the first record.
    first: u64,
    records: VecDeque<AuditRecord>,
    bytes: usize,
}

impl Audit {
    /// Returns the kept records from a number on, with their numbers.
    pub fn from(&self, number: u64) -> impl Iterator<Item = (u64, &AuditRecord)> {
        let skipped = usize::try_from(number.saturating_sub(self.first)).unwrap_or(usize::MAX);
        let begin = skipped.min(self.records.len());
        (self.first + begin as u64..).zip(self.records.range(begin..))
    }

    /// Returns the number that the next record gets.
    pub fn next(&self) -> u64 {
        self.first + self.records.len() as u64
    }

    pub(super) fn numbers(&self) -> std::ops::Range<u64> {
        self.first..self.next()
    }

    pub(super) fn encode(&self, number: u64) -> Option<Vec<u8>> {
        let at = usize::try_from(number.checked_sub(self.first)?).ok()?;
        self.records.get(at).map(AuditRecord::encode_to_vec)
    }

    /// Loads a record from a snapshot. Records must arrive in sequence order.
    pub(super) fn read(&mut self, number: u64, value: &[u8]) -> Result<(), DecodeError> {
        let record = AuditRecord::decode(value)?;
        if self.records.is_empty() {
            self.first = number;
        }
        self.bytes += record.encoded_len();
        self.records.push_back(record);
        Ok(())
    }

    fn push(&mut self, record: AuditRecord) -> std::ops::Range<u64> {
        let number = self.next();
        self.bytes += record.encoded_len();
        self.records.push_back(record);
        let first = self.first;
        while self.records.len() > RECORDS_MAX || self.bytes > RECORDS_BYTES_MAX {
            let Some(oldest) = self.records.pop_front() else { break };
            self.bytes -= oldest.encoded_len();
            self.first += 1;
        }
        debug_assert_eq!(self.next(), number + 1, "no sequence number is used twice");
        debug_assert!(self.bytes <= RECORDS_BYTES_MAX, "the records are bounded");
        first..self.first
    }
}

impl State {
    /// Returns the audit log.
    pub fn audit(&self) -> &Audit {
        &self.audit
    }

    pub(super) fn note_change(&mut self, record: &AuditRecord) {
        let timestamp_ms = self.last_store_timestamp_ms;
        let forgotten = self.audit.push(AuditRecord { timestamp_ms, ..record.clone() });
        self.changed.extend(forgotten.map(Key::Audit));
        self.changed.insert(Key::Audit(self.audit.next() - 1));
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use raft_log::Position;

    use super::*;
    use crate::state::{CommandBatch, Kind};

    fn note(state: &mut State, after: &str) {
        let record = AuditRecord { after: after.to_owned(), ..AuditRecord::default() };
        let commands = vec![Kind::NoteChange(record).into()];
        state.apply_entry(Position(8), &CommandBatch { commands, store_timestamp_ms: 7 }, &[]);
    }

    #[test]
    fn the_audit_log_keeps_the_newest_records_and_their_sequence_numbers() {
        let mut state = State::default();
        for number in 0..RECORDS_MAX + 5 {
            note(&mut state, &number.to_string());
        }
        let restored = State::restore(&state.snapshot()).unwrap();
        assert_eq!(restored.audit(), state.audit());
        assert_eq!(state.audit().next(), 10_005);
        let kept: Vec<_> = state.audit().from(0).collect();
        assert_eq!((kept.len(), kept[0].0, kept[0].1.after.as_str()), (RECORDS_MAX, 5, "5"));
        assert_eq!(kept[0].1.timestamp_ms, 7);
        let last = state.audit().from(10_004).map(|(number, _)| number);
        assert_eq!(last.collect::<Vec<_>>(), [10_004]);
        assert_eq!(state.audit().from(20_000).count(), 0);
    }

    #[test]
    fn the_audit_log_is_limited_by_total_bytes() {
        let mut state = State::default();
        for _ in 0..20 {
            note(&mut state, &"x".repeat(1 << 20));
        }
        assert_eq!(state.audit().from(0).count(), 7);
        assert_eq!(state.audit().next(), 20);
    }
}
