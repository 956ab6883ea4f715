//! Finds the last entry from which a successor begins, in an archive run or a local log, and the state at that entry.

use std::ops::Range;

use raft_log::{BoundarySnapshot, Disk, Log, LogIndex, StoredEntry};
use raftmq_archive::{Head, Mark, PointInTime, Target};
use raftmq_encryption::{Envelope, Keys, Seal};
use raftmq_state_machine::EntryParser;
use raftmq_state_machine::state::{LEVEL, State, TimeRewinds, payload};
use raftmq_state_machine::store::decrypting::decrypt_payload;
use raftmq_state_machine::store::log::LogEntry;

use super::{RestoreError, ends_at, start_of};
use crate::state_in;

/// How much of a local log is read at once.
const READ_BYTES: usize = 1 << 20;

/// Where a successor's log ends.
pub struct Cut {
    /// The last entry that a group wrote, rather than a command that began a successor.
    pub of_group: Mark,
    pub(super) last: Mark,
    /// The position just after the last entry.
    pub end: u64,
    /// The key and cipher in use at the last entry.
    pub seal: Option<Seal>,
    stored_ms: i64,
    pub(crate) state: Box<State>,
    /// The rewinds up to the end of the run. Without them, an entry from wrong clocks would end the search early.
    rewinds: TimeRewinds,
}

impl Cut {
    /// Finds the last entry to restore by replaying from the last snapshot before the target.
    pub(super) async fn find(
        head: &Head,
        target: Target,
        keys: &Keys,
        rewinds: &TimeRewinds,
    ) -> Result<Cut, RestoreError> {
        let point = head.run.last_point(&head.points().await?, |at| target.includes(at)).await?;
        let position = point.map_or(head.first_position, |point| point.position());
        let snapshot = head.run.snapshot_at_or_before(position).await?;
        let mut cut = Cut { rewinds: rewinds.clone(), ..Cut::after(snapshot.as_ref(), keys)? };
        let (mut walk, mut parser) = (head.walk(cut.end, Some(cut.last)), EntryParser::default());
        while target != Target::Index(cut.last.index)
            && let Some((_, block)) = walk.next().await?
        {
            for entry in block.map_err(|flaw| ends_at(head, cut.last.index, flaw))?.entries {
                if target == Target::Index(cut.last.index)
                    || !cut.takes(&entry, target, keys, &mut parser)?
                {
                    return Ok(cut);
                }
                cut.pass(&entry);
            }
        }
        Ok(cut)
    }

    /// Like [`Cut::find`] for an index or the run's end, but `None` after a failure that no retry would cure.
    pub(super) async fn if_readable(
        head: &Head,
        target: Target,
        keys: &Keys,
    ) -> Result<Option<Cut>, RestoreError> {
        match Cut::find(head, target, keys, &TimeRewinds::default()).await {
            Err(error) if error.is_resumable() => Err(error),
            found => Ok(found.ok()),
        }
    }

    /// Replays a local log from its last snapshot to its end.
    pub(crate) fn of_log<D: Disk>(log: &Log<D>, keys: &Keys) -> Result<Cut, RestoreError> {
        let mut cut = Cut::after(log.snapshots().latest()?.as_ref(), keys)?;
        let (reader, mut parser) = (log.reader(), EntryParser::default());
        while cut.last.index < log.last_index().0 {
            for entry in reader.entries_between(
                LogIndex(cut.last.index + 1),
                log.last_index(),
                READ_BYTES,
            )? {
                cut.takes(&entry, Target::Last, keys, &mut parser)?;
                cut.pass(&entry);
            }
        }
        Ok(cut)
    }

    fn after(snapshot: Option<&BoundarySnapshot>, keys: &Keys) -> Result<Cut, RestoreError> {
        let (state, (end, last)) = (Box::new(state_in(keys, snapshot)?), start_of(snapshot));
        let (seal, stored_ms) = (state.seal(), state.last_store_timestamp_ms());
        Ok(Cut {
            of_group: last,
            last,
            end,
            seal,
            stored_ms,
            state,
            rewinds: TimeRewinds::default(),
        })
    }

    /// Moves the cut behind an entry that it has taken.
    fn pass(&mut self, entry: &StoredEntry) {
        // A leader that marks a restore does so in the middle of its term.
        let begins_successor = entry.term.0 > self.last.term
            && self.state.last_restore().is_some_and(|it| it.position == entry.position.0);
        (self.last, self.end) = (self.last.followed_by(entry), entry.end().0);
        if !begins_successor {
            self.of_group = self.last;
        }
    }

    /// Applies an entry. Returns false if it is later than the target.
    fn takes(
        &mut self,
        entry: &StoredEntry,
        target: Target,
        keys: &Keys,
        parser: &mut EntryParser,
    ) -> Result<bool, RestoreError> {
        let mut plain = LogEntry::from(entry.clone());
        if plain.payload.is_empty() {
            return Ok(true);
        }
        decrypt_payload(keys, plain.index, &mut plain.payload_position, &mut plain.payload)?;
        if payload::level(&plain.payload) > LEVEL {
            let reason = "a newer version of raftmq wrote this log: restore it with that one";
            return Err(RestoreError::Refused(reason.to_owned()));
        }
        let parsed = parser.parse(&plain);
        let stored_ms = parsed.as_ref().map_or(self.stored_ms, |it| {
            self.rewinds.corrected_ms(entry.position, it.payload.batch.store_timestamp_ms)
        });
        if !target.includes(PointInTime { index: entry.index.0, stored_ms }) {
            return Ok(false);
        }
        self.stored_ms = stored_ms;
        self.seal = Envelope::of(&entry.payload).ok().map(|it| it.seal).or(self.seal);
        // The replay would log past events as if they happened now.
        let _silent = tracing::dispatcher::set_default(&tracing::Dispatch::none());
        if parsed.and_then(|parsed| parsed.apply_to(&mut self.state)).is_err() {
            self.state.leave_out(entry.index, entry.position);
        }
        Ok(true)
    }

    /// The last entry and its time.
    pub fn point_in_time(&self) -> PointInTime {
        PointInTime { index: self.last.index, stored_ms: self.stored_ms }
    }

    /// Returns the position at which the members' local logs started, as of the restore target.
    pub(crate) fn local_from(&self) -> u64 {
        self.state.local_position().0
    }

    /// Returns the archive runs that hold the offloaded messages, each with its position range.
    pub fn tiers(&self) -> Vec<(String, Range<u64>)> {
        crate::tier_ranges(self.state.min_position().0, self.state.tiers())
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use raft_log::{EntryKind, LogIndex, Position, Term};
    use raftmq_state_machine::state::{Command, CommandBatch};

    use super::*;

    #[test]
    fn restore_ignores_a_retention_command_in_a_malformed_log_entry() {
        // An entry is void if it has trailing bytes after its last record.
        for (surplus, local_from) in [(&b""[..], 4_096), (b"void", 0)] {
            let batch = CommandBatch {
                commands: vec![Command::retain(Position(4_096))],
                store_timestamp_ms: 1,
            };
            let mut bytes = BytesMut::new();
            payload::begin(&batch, 0, &mut bytes);
            bytes.extend_from_slice(surplus);
            let entry = StoredEntry {
                index: LogIndex(9),
                term: Term(1),
                kind: EntryKind::Normal,
                position: Position(8_192),
                payload_position: Position(8_240),
                payload: bytes.freeze(),
            };
            let mut cut = Cut::after(None, &Keys::default()).unwrap();
            assert!(
                cut.takes(&entry, Target::Last, &Keys::default(), &mut EntryParser::default())
                    .unwrap()
            );
            assert_eq!(cut.local_from(), local_from);
        }
    }
}
