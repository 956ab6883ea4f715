//! The snapshot at the start of a log in use: finding that it cannot be read, and replacing it.
//!
//! The running member no longer needs this snapshot, but followers that start from it do, and so does the next startup.

use std::future::Future;
use std::sync::atomic::Ordering;

use bytes::Bytes;

use crate::disk::{Disk, Lane};
use crate::error::LogError;
use crate::files::snapshot::BoundarySnapshot;
use crate::files::snapshot_file::unless_corrupt;
use crate::files::snapshot_store::SnapshotStore;
use crate::memory::Shared;
use crate::read::LogReader;
use crate::types::{Boundary, Position};

impl<D: Disk> Shared<D> {
    /// Runs a step on the thread that also prepares segments.
    async fn step<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, LogError> + Send + 'static,
    ) -> Result<T, LogError> {
        self.disk.offload(Lane::Prepare, work).await.unwrap_or(Err(LogError::Closed))
    }

    /// Returns whether the snapshot exists. Each piece is a step, so that a large one does not delay the next segment.
    async fn verify_snapshot(&self, position: Position) -> Result<bool, LogError> {
        let snapshots = self.snapshots.clone();
        let Some(file) = self.step(move || snapshots.open(position)).await? else {
            return Ok(false);
        };
        let mut unread = Some(file.pieces());
        while let Some(mut pieces) = unread {
            unread = self.step(move || Ok(pieces.next().transpose()?.map(|_| pieces))).await?;
        }
        Ok(true)
    }

    async fn check_snapshot(&self) -> Result<(), LogError> {
        let start = self.table().start;
        // A log that starts at index 1 needs no snapshot.
        if start.index.0 == 0 {
            return Ok(());
        }
        let is_there = unless_corrupt(self.verify_snapshot(start.position).await)? == Some(true);
        // If the log's start has moved meanwhile, the snapshot was removed on purpose.
        if self.table().start != start {
            return Ok(());
        }
        if is_there {
            self.snapshot_lost.store(false, Ordering::Release);
        } else {
            self.note_lost_snapshot(start.position);
        }
        Ok(())
    }

    fn restore_snapshot_now(&self, at: Position, encoded: Bytes) -> Result<Boundary, LogError> {
        let _background = self.background();
        if self.closed.load(Ordering::Acquire) {
            return Err(LogError::Closed);
        }
        self.check_writable()?;
        let snapshot = BoundarySnapshot::decode(encoded)?;
        let mut expected = self.table().boundary_before(at.0)?;
        let is_first = at == self.table().start.position;
        // A log that was opened without this snapshot has guessed the term.
        if let Some(expected) = expected.as_mut().filter(|_| is_first) {
            expected.term = expected.term.min(snapshot.boundary.term);
        }
        if Some(snapshot.boundary) != expected {
            return Err(LogError::BadSnapshot(format!("it does not match this log at {at}")));
        }
        // The next log write will detect a full or failing disk.
        self.snapshots.put(&snapshot)?;
        let mut table = self.table_mut();
        if at == table.start.position {
            table.start = snapshot.boundary;
            self.snapshot_lost.store(false, Ordering::Release);
        }
        Ok(snapshot.boundary)
    }
}

impl<D: Disk> LogReader<D> {
    /// Returns the log's start position if the snapshot there is known to be unreadable.
    pub fn lost_snapshot(&self) -> Option<Position> {
        self.shared.snapshot_lost.load(Ordering::Acquire).then(|| self.first_position())
    }

    /// Verifies the snapshot at the log's start in the background, and marks it as lost if it is unreadable.
    pub fn check_snapshot(&self) -> impl Future<Output = Result<(), LogError>> + Send + 'static {
        let shared = self.shared.clone();
        async move { shared.check_snapshot().await }
    }

    /// Durably replaces the snapshot at the log's start with a peer's copy.
    pub fn renew_snapshot(
        &self,
        encoded: Bytes,
    ) -> impl Future<Output = Result<(), LogError>> + Send + 'static {
        let restored = self.restore_snapshot(self.first_position(), encoded);
        async move { restored.await.map(drop) }
    }

    /// Durably stores a peer's copy of the snapshot at the start of a segment, if it matches this log.
    pub fn restore_snapshot(
        &self,
        at: Position,
        encoded: Bytes,
    ) -> impl Future<Output = Result<Boundary, LogError>> + Send + 'static {
        let shared = self.shared.clone();
        let restore = move || shared.restore_snapshot_now(at, encoded);
        let restored = self.shared.disk.offload(Lane::Prepare, restore);
        async move { restored.await.unwrap_or(Err(LogError::Closed)) }
    }

    /// Returns the log's snapshot store.
    pub fn snapshots(&self) -> SnapshotStore<D> {
        self.shared.snapshots.clone()
    }
}
