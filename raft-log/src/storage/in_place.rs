//! Synchronous `Storage` reads, which may block Raft on file I/O.
//!
//! This is the default mode until the owner enables asynchronous reads ([`Log::read_beside_raft`]). It suffices for a
//! node without heartbeat deadlines.
//!
//! Invariant: entries returned to Raft are verified against their checksums. If one is corrupt, Raft waits for its
//! repair. Where Raft cannot wait, the log's owner is notified before Raft gets the error.

use raft::eraftpb::{Entry, Snapshot};
use raft::{GetEntriesContext, StorageError};

use crate::disk::Disk;
use crate::error::LogError;
use crate::memory::tail::within;
use crate::types::{LogIndex, Position};
use crate::write::Log;

impl<D: Disk> Log<D> {
    /// Sets a handler for failed reads by Raft. Raft panics on error kinds that it does not know, as soon as the
    /// handler returns, so this is the only way to exit cleanly. Never called once asynchronous reads are enabled.
    pub fn on_read_failure(&mut self, handler: impl Fn(&LogError) + Send + Sync + 'static) {
        self.on_read_failure = Some(Box::new(handler));
    }

    /// Converts a read error for Raft. No lock may be held, because the handler may exit the process.
    fn failed_for_raft(&self, error: LogError) -> raft::Error {
        match error {
            LogError::Compacted { .. } => raft::Error::Store(StorageError::Compacted),
            LogError::Unavailable { .. } => raft::Error::Store(StorageError::Unavailable),
            other => {
                tracing::error!(error = %other, "the log cannot be read");
                if let Some(handler) = &self.on_read_failure {
                    handler(&other);
                }
                raft::Error::Store(StorageError::Other(Box::new(other)))
            }
        }
    }

    /// Entries `low..high`: at least one, then as many as `max_bytes` allows.
    pub(crate) fn entries_in_place(
        &self,
        low: u64,
        high: u64,
        max_bytes: u64,
        context: &GetEntriesContext,
    ) -> raft::Result<Vec<Entry>> {
        let limit_bytes = usize::try_from(max_bytes).unwrap_or(usize::MAX);
        let stored = self.reader().entries_between(LogIndex(low), LogIndex(high - 1), limit_bytes);
        let read = stored.map(|stored| within(stored.into_iter().map(Entry::from), max_bytes));
        read.map_err(|error| {
            // These entries are for a follower, so Raft retries on the next heartbeat.
            if matches!(error, LogError::Corrupt { .. }) && context.can_async() {
                return raft::Error::Store(StorageError::LogTemporarilyUnavailable);
            }
            self.failed_for_raft(error)
        })
    }

    /// The snapshot at `position`, where the log starts.
    pub(crate) fn snapshot_in_place(&self, position: Position) -> raft::Result<Snapshot> {
        let read = self.reader().start_snapshot(position, self.offers_snapshot_data);
        read.map_err(|_| raft::Error::Store(StorageError::SnapshotTemporarilyUnavailable))
    }
}
