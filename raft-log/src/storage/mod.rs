//! The log as raft's `Storage`.
//!
//! Raft calls `Storage` on the task that owns its node. In a broker that task must never block on the disk, or
//! heartbeats would stop. So the broker enables asynchronous reads ([`Log::read_beside_raft`]), and Raft is served from
//! memory alone:
//! - Data for a follower that is only on disk is fetched asynchronously (see `wanted`).
//! - Raft cannot wait when it scans for membership changes or returns committed entries. It gets those entries without
//!   type and payload, and the applier reads them with [`LogReader::entries_between`].
//!
//! Invariant: with asynchronous reads enabled, no `Storage` call reads a file.
//!
//! [`LogReader::entries_between`]: crate::LogReader::entries_between

mod in_place;
mod wanted;

use raft::eraftpb::{Entry, HardState, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError};

use crate::disk::Disk;
use crate::error::LogError;
use crate::memory::table::Table;
use crate::write::Log;

/// Maximum number of payload-less entries returned to Raft per call.
const OUTLINES_MAX: u64 = 1024;

fn for_raft(error: LogError) -> raft::Error {
    raft::Error::Store(match error {
        LogError::Compacted { .. } => StorageError::Compacted,
        _ => StorageError::Unavailable,
    })
}

impl<D: Disk> Table<D> {
    /// Returns entries `low..high`, or a prefix of them, without payloads.
    fn outlines(&self, low: u64, high: u64) -> Result<Vec<Entry>, LogError> {
        let outline = |index| Ok(Entry { index, term: self.term(index)?, ..Entry::default() });
        (low..high.min(low + OUTLINES_MAX)).map(outline).collect()
    }
}

impl<D: Disk> Storage for Log<D> {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let hard_state = HardState {
            term: self.hard_state.term,
            vote: self.hard_state.vote,
            commit: self.hard_state.commit,
            ..HardState::default()
        };
        Ok(RaftState { hard_state, conf_state: self.conf_state.clone() })
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        context: GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let max_bytes = max_size.into().unwrap_or(u64::MAX);
        {
            let table = self.shared.table();
            assert!(high <= table.end.index.0 + 1, "entries up to {high} of {}", table.end.index);
            if low <= table.start.index.0 {
                return Err(for_raft(table.compacted()));
            }
            let in_memory_from = table.tail.first_index();
            if low >= in_memory_from {
                return Ok(table.tail.entries(low, high, max_bytes));
            }
            if self.reads_beside_raft && !context.can_async() {
                return table.outlines(low, high.min(in_memory_from)).map_err(for_raft);
            }
        }
        if !self.reads_beside_raft {
            return self.entries_in_place(low, high, max_bytes, &context);
        }
        let mut entries = self
            .offered_entries(low, max_bytes, context)
            .ok_or(raft::Error::Store(StorageError::LogTemporarilyUnavailable))?;
        entries.retain(|entry| entry.index < high);
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        self.shared.table().term(index).map_err(for_raft)
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.shared.table().start.index.0 + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.shared.table().end.index.0)
    }

    /// The snapshot at the log's start: a follower that gets it then receives the whole retained log, so that the
    /// oldest readable offsets are equal on all members.
    fn snapshot(&self, request_index: u64, to: u64) -> raft::Result<Snapshot> {
        let unavailable = raft::Error::Store(StorageError::SnapshotTemporarilyUnavailable);
        let start = self.shared.table().start;
        if start.index.0 == 0 || start.index.0 < request_index {
            return Err(unavailable);
        }
        if !self.reads_beside_raft {
            return self.snapshot_in_place(start.position);
        }
        self.offered_snapshot(start.position, to).ok_or(unavailable)
    }
}
