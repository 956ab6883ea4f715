//! Uploads and reads the snapshots of a run in pieces. Each is one object, whatever its size.
//!
//! Invariant: a snapshot whose checksum does not match is neither stored nor returned.

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use raft_log::{BoundarySnapshot, LogError, SnapshotCheck, SnapshotFile};
use raftmq_base::blocking;

use crate::run::{SNAPSHOTS, numbered};
use crate::{ArchiveError, Mark, Run, object};

/// The header and the metadata of a snapshot's object are within its first bytes. They hold little but its name.
const FRONT_BYTES_MAX: usize = 16 << 10;

impl Run {
    pub(crate) async fn put_snapshot(&self, snapshot: &SnapshotFile) -> Result<(), ArchiveError> {
        let path = self.path(&numbered(SNAPSHOTS, snapshot.boundary().position.0));
        let front = object::encode_front(&path, &(), snapshot.bytes());
        let bytes = front.len() as u64 + snapshot.bytes();
        let body = stream::unfold(snapshot.pieces(), blocking::next)
            .map_err(|error| ArchiveError::Store(format!("the upload was cancelled: {error}")));
        self.archive.store.put_pieces(&path, stream::iter([Ok(front)]).chain(body).boxed()).await?;
        self.archive.traffic().uploads.observe(bytes);
        Ok(())
    }

    /// Reads the snapshot at a position into memory, and verifies that it ends at `before`, if given.
    ///
    /// # Errors
    /// As [`Run::block`].
    pub async fn snapshot(
        &self,
        position: u64,
        before: Option<Mark>,
    ) -> Result<BoundarySnapshot, ArchiveError> {
        let mut encoded = Vec::new();
        self.scan_snapshot(position, before, |piece| encoded.extend_from_slice(piece)).await?;
        Ok(BoundarySnapshot::decode(encoded.into()).expect("the same bytes were just verified"))
    }

    /// Passes a snapshot's pieces to `each`, and verifies them. Returns their length.
    pub(crate) async fn scan_snapshot(
        &self,
        position: u64,
        before: Option<Mark>,
        mut each: impl FnMut(&[u8]),
    ) -> Result<u64, ArchiveError> {
        let path = self.path(&numbered(SNAPSHOTS, position));
        let damaged = |error: LogError| ArchiveError::damaged(&path, error);
        let pieces = self.archive.store.get_pieces(&path).await?;
        let mut pieces = pieces.ok_or_else(|| ArchiveError::Missing(path.clone()))?.fuse();
        let mut front = Vec::new();
        while front.len() < FRONT_BYTES_MAX
            && let Some(piece) = pieces.try_next().await?
        {
            front.extend_from_slice(&piece);
        }
        let front = Bytes::from(front);
        let ((), stated_bytes, start) = object::decode_front(&path, &front)?;
        let front_bytes = (front.len() - start.len()) as u64;
        let (mut check, mut bytes, mut next) = (SnapshotCheck::default(), 0, Some(start));
        while let Some(piece) = next {
            check.add(&piece).map_err(damaged)?;
            each(&piece);
            bytes += piece.len() as u64;
            next = pieces.try_next().await?;
        }
        self.archive.traffic().downloads.observe(front_bytes + bytes);
        object::check_length(&path, stated_bytes, bytes)?;
        let (boundary, _) = check.finish().map_err(damaged)?;
        match boundary.position.0 == position && before.is_none_or(|it| it == boundary.into()) {
            true => Ok(bytes),
            false => Err(ArchiveError::damaged(&path, "it belongs to a different log")),
        }
    }
}
