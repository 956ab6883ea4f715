//! Serves entries and snapshots to a peer that is repairing its log.
//!
//! Invariant: every served entry was read from the local log and verified. Entries up to the response's commit index
//! are immutable and identical on all members. So are snapshots, because they hold applied state.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use prost::Message as _;
use raft_log::{DamagedLog, Disk, HeadlessLog, LogIndex, LogReader, Position, SnapshotStore};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::watch;

use super::wire::{FetchRequest, FetchResponse};
use crate::handle::ReplicaStatus;
use crate::peers::frame::{FrameReader, write_all};
use crate::wire::FrameBuffer;

/// Maximum payload bytes per response, unless the first entry is larger.
const ANSWER_BYTES: usize = 1 << 20;
/// How long a peer may take to send its next request, or to read an answer.
const IO_TIMEOUT: Duration = Duration::from_secs(5);

/// A source of entries. Not generic over the disk, so that the connections need not be either.
pub(crate) trait EntrySource: Send + Sync + 'static {
    /// Returns the requested entries or snapshot, as far as they are there.
    fn fetch(&self, request: FetchRequest) -> Pin<Box<dyn Future<Output = FetchResponse> + Send>>;
}

/// The log of a running member.
pub(crate) struct LiveLog<D: Disk> {
    pub reader: LogReader<D>,
    pub status: watch::Receiver<ReplicaStatus>,
}

impl<D: Disk> EntrySource for LiveLog<D> {
    fn fetch(&self, request: FetchRequest) -> Pin<Box<dyn Future<Output = FetchResponse> + Send>> {
        // Read the commit index first: an entry that is committed now is still committed when it is read.
        let commit = self.status.borrow().commit;
        let reader = self.reader.clone();
        Box::pin(async move {
            if request.snapshot > 0 {
                let found = snapshot_of(reader.snapshots(), request).await;
                let found =
                    found.map(|found| found.unwrap_or_else(FetchResponse::without_snapshot));
                return found.unwrap_or_default();
            }
            let (first, last) = (LogIndex(request.first), LogIndex(request.last));
            let found = reader.fetch(first, last, ANSWER_BYTES).await;
            answer(reader.first_index(), commit, found)
        })
    }
}

/// The log of a member that is itself being repaired.
impl<D: Disk> EntrySource for Arc<DamagedLog<D>> {
    fn fetch(&self, request: FetchRequest) -> Pin<Box<dyn Future<Output = FetchResponse> + Send>> {
        let log = Arc::clone(self);
        Box::pin(async move {
            if request.snapshot > 0 {
                return snapshot_of(log.snapshots(), request).await.flatten().unwrap_or_default();
            }
            let (first, last) = (LogIndex(request.first), LogIndex(request.last));
            let found = DamagedLog::fetch(&log, first, last, ANSWER_BYTES).await;
            answer(log.first_index(), log.commit(), found)
        })
    }
}

/// The snapshots of a member that lacks the snapshot at its log's start.
impl<D: Disk> EntrySource for Arc<HeadlessLog<D>> {
    fn fetch(&self, request: FetchRequest) -> Pin<Box<dyn Future<Output = FetchResponse> + Send>> {
        let log = Arc::clone(self);
        Box::pin(async move {
            if request.snapshot > 0 {
                return snapshot_of(log.snapshots(), request).await.flatten().unwrap_or_default();
            }
            FetchResponse::default()
        })
    }
}

/// An answer with the requested snapshot; `None` when it cannot be read, `Some(None)` when it does not exist.
async fn snapshot_of<D: Disk>(
    snapshots: SnapshotStore<D>,
    request: FetchRequest,
) -> Option<Option<FetchResponse>> {
    match snapshots.fetch(Position(request.snapshot)).await {
        Ok(found) => Some(found.map(FetchResponse::with_snapshot)),
        Err(error) => {
            tracing::warn!(%error, "cannot read the snapshot that a peer lost");
            None
        }
    }
}

fn answer(
    first_index: LogIndex,
    commit: LogIndex,
    found: Result<Option<raft_log::Fetched>, raft_log::LogError>,
) -> FetchResponse {
    let found = found.unwrap_or_else(|error| {
        tracing::warn!(%error, "cannot read the entries that a peer lost");
        None
    });
    FetchResponse::of(first_index, commit, found)
}

/// Answers a peer's requests until it closes the connection.
pub(crate) async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    source: &dyn EntrySource,
    reader: &mut FrameReader<S>,
) -> io::Result<()> {
    while let Some(frame) = reader.next_within(IO_TIMEOUT).await? {
        let request = FetchRequest::decode(frame).map_err(io::Error::other)?;
        let answer = source.fetch(request).await;
        let mut frames = FrameBuffer::default();
        frames.put_plain(&answer);
        write_all(reader.get_mut(), &mut frames, IO_TIMEOUT).await?;
    }
    Ok(())
}
