//! Making a log usable whose first snapshot cannot be read.
//!
//! All members' snapshots at a boundary are byte-identical, so a peer's copy can replace it. If no peer still has the
//! snapshot, the member discards its entries too (see [`anew`]).
//!
//! Invariants: a snapshot is accepted only if the log's first entry, if readable, chains to it. Every step is
//! idempotent: after a crash the log either still lacks its snapshot or is gone.

use bytes::Bytes;

use crate::disk::Disk;
use crate::error::LogError;
use crate::files::snapshot::BoundarySnapshot;
use crate::open::headless::HeadlessLog;
use crate::open::{self, Opened};
use crate::repair::anew;
use crate::types::LogIndex;

impl<D: Disk> HeadlessLog<D> {
    /// Stores a snapshot fetched from a peer, and reopens the log.
    ///
    /// # Errors
    /// `BadSnapshot` when the snapshot does not match the log; nothing is changed then. All other errors are fatal.
    pub fn put(&self, encoded: Bytes) -> Result<Opened<D>, LogError> {
        let snapshot = BoundarySnapshot::decode(encoded)?;
        let boundary = snapshot.boundary;
        let before = (LogIndex(boundary.index.0 + 1), boundary.chain_crc);
        if boundary.position != self.position || self.first.is_some_and(|first| first != before) {
            let reason =
                format!("the one received for position {} does not match this log", self.position);
            return Err(LogError::BadSnapshot(reason));
        }
        self.snapshots().put(&snapshot)?;
        self.open_again()
    }

    /// Discards the log, marks the member as lost, and opens an empty log.
    ///
    /// # Errors
    /// All errors are fatal.
    pub fn begin_anew(&self) -> Result<Opened<D>, LogError> {
        tracing::error!(
            position = %self.position,
            "no member has the snapshot at which the log begins: this member's log is discarded \
             and fetched again"
        );
        anew::discard_log(&self.disk, &self.dir)?;
        self.open_again()
    }

    fn open_again(&self) -> Result<Opened<D>, LogError> {
        open::open_locked(&self.disk, &self.dir, &self.options, self.lock.clone())
    }
}
