//! Asynchronous disk reads for Raft, which keeps running while another thread reads.
//!
//! 1. Raft's [`Storage`] records the request and returns "temporarily unavailable".
//! 2. The node's owner takes the requests ([`Log::take_wanted`]) and runs each on a thread that may block
//!    ([`LogReader::bring`]).
//! 3. The owner supplies the result ([`Log::offer`]) and makes Raft retry.
//!
//! Results are not cached: data that Raft does not consume immediately is read again on its next request.
//!
//! [`Storage`]: raft::Storage

use raft::GetEntriesContext;
use raft::eraftpb::{Entry, Snapshot};

use crate::disk::Disk;
use crate::error::LogError;
use crate::files::snapshot::announce;
use crate::files::snapshot_file::SnapshotFile;
use crate::memory::tail::within;
use crate::memory::wanted::{Asker, Brought, ReadData, ReadKind, Wanted};
use crate::read::LogReader;
use crate::types::{LogIndex, Position};
use crate::write::Log;

impl<D: Disk> Log<D> {
    /// Enables asynchronous reads: Raft is served from memory alone, and the caller performs its disk reads. See
    /// [`Log::take_wanted`].
    pub fn read_beside_raft(&mut self) {
        self.reads_beside_raft = true;
    }

    /// Makes Raft's snapshot messages carry only metadata. The caller sends the data from
    /// [`crate::SnapshotStore::open`].
    pub fn omit_snapshot_data(&mut self) {
        self.offers_snapshot_data = false;
    }

    /// Returns the entries from `first` on if they have been fetched; otherwise registers a read request.
    pub(crate) fn offered_entries(
        &self,
        first: u64,
        max_bytes: u64,
        context: GetEntriesContext,
    ) -> Option<Vec<Entry>> {
        let what = ReadKind::Entries { first, max_bytes };
        if let Some(ReadData::Entries(entries)) = self.wanted.offered(what) {
            return Some(entries);
        }
        self.wanted.ask(what, self.epoch, Asker::Entries(context));
        None
    }

    /// Returns the snapshot at `position` if it has been fetched; otherwise registers a read request for member `to`.
    pub(crate) fn offered_snapshot(&self, position: Position, to: u64) -> Option<Snapshot> {
        let what = ReadKind::Snapshot { position, with_data: self.offers_snapshot_data };
        if let Some(ReadData::Snapshot(snapshot)) = self.wanted.offered(what) {
            return Some(snapshot);
        }
        self.wanted.ask(what, self.epoch, Asker::Snapshot(to));
        None
    }

    /// Returns Raft's read requests since the last call, to be run with [`LogReader::bring`].
    pub fn take_wanted(&self) -> Vec<Wanted> {
        self.wanted.take()
    }

    /// Makes a read result available to Raft until the next call of this method or of [`Log::withdraw`]. Returns the
    /// waiters for which Raft should retry; none if the result is unusable.
    ///
    /// # Errors
    /// When the disk failed.
    pub fn offer(&self, brought: Brought) -> Result<Vec<Asker>, LogError> {
        self.wanted.offer(brought, self.epoch)
    }

    /// Drops the read result that was made available to Raft.
    pub fn withdraw(&self) {
        self.wanted.withdraw();
    }
}

impl<D: Disk> LogReader<D> {
    /// Performs a read that Raft requested. Blocks on the disk.
    pub fn bring(&self, wanted: Wanted) -> Brought {
        let found = match wanted.what {
            ReadKind::Entries { first, max_bytes } => self.entries_for_raft(first, max_bytes),
            ReadKind::Snapshot { position, with_data } => {
                self.start_snapshot(position, with_data).map(ReadData::Snapshot)
            }
        };
        Brought { wanted, found }
    }

    fn entries_for_raft(&self, first: u64, max_bytes: u64) -> Result<ReadData, LogError> {
        let limit_bytes = usize::try_from(max_bytes).unwrap_or(usize::MAX);
        let stored = self.entries_between(LogIndex(first), LogIndex(u64::MAX), limit_bytes)?;
        Ok(ReadData::Entries(within(stored.into_iter().map(Entry::from), max_bytes)))
    }

    /// The snapshot at `position`, where the log started when raft asked for it.
    pub(crate) fn start_snapshot(
        &self,
        position: Position,
        with_data: bool,
    ) -> Result<Snapshot, LogError> {
        let for_raft = |file: SnapshotFile| match with_data {
            true => Ok(file.read()?.to_raft()),
            false => Ok(announce(file.boundary(), file.verify()?)),
        };
        match self.shared.snapshots.open(position).and_then(|it| it.map(for_raft).transpose()) {
            Ok(Some(snapshot)) => return Ok(snapshot),
            // Report a loss only if the log's start has not moved meanwhile.
            Ok(None) | Err(LogError::Corrupt { .. }) if self.start().position == position => {
                self.shared.note_lost_snapshot(position);
            }
            Ok(None) => {}
            // Safety does not depend on this read: the follower retries, possibly with another leader.
            Err(error) => tracing::error!(%error, "a snapshot cannot be sent"),
        }
        Err(LogError::Unavailable { what: "the snapshot at position", number: position.0 })
    }
}
