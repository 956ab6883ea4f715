//! Uploads a large object in parts. Each part is a request with its own time limit and retries.
//!
//! Invariant: the object appears only after its last part, and the parts of a failed upload are discarded.

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use futures_util::stream::{Fuse, StreamExt as _};
use object_store::{MultipartUpload, PutPayload};

use crate::{ArchiveError, Pieces};

/// S3 takes at most 10,000 parts, each but the last of at least 5 MiB.
pub(crate) const PART_BYTES: usize = 8 << 20;
const _: () = assert!(raft_log::SNAPSHOT_BYTES_MAX < 9_999 * PART_BYTES as u64);

/// Cuts an object's contents into parts of equal length, which some stores demand.
pub(crate) struct Parts {
    pieces: Fuse<Pieces>,
    rest: Bytes,
}

impl Parts {
    pub(crate) fn new(pieces: Pieces) -> Parts {
        Parts { pieces: pieces.fuse(), rest: Bytes::new() }
    }

    /// Returns the next part. One shorter than [`PART_BYTES`] is the last, and may be empty.
    pub(crate) async fn next(&mut self) -> Result<PutPayload, ArchiveError> {
        let (mut part, mut left_bytes) = (Vec::new(), PART_BYTES);
        while left_bytes > 0 {
            if self.rest.is_empty() {
                let Some(piece) = self.pieces.try_next().await? else { break };
                self.rest = piece;
            }
            let taken = self.rest.split_to(left_bytes.min(self.rest.len()));
            left_bytes -= taken.len();
            part.push(taken);
        }
        Ok(PutPayload::from_iter(part))
    }
}

/// An upload that is aborted when it is dropped before its end, because a store charges for the parts.
pub(crate) struct Upload(Option<Box<dyn MultipartUpload>>);

impl Upload {
    pub(crate) fn new(upload: Box<dyn MultipartUpload>) -> Upload {
        Upload(Some(upload))
    }

    /// Sends `part` and those that follow it. The inner result is the store's.
    pub(crate) async fn finish(
        mut self,
        mut part: PutPayload,
        mut parts: Parts,
    ) -> Result<object_store::Result<()>, ArchiveError> {
        let upload = self.0.as_mut().expect("only the end takes it");
        while part.content_length() > 0 {
            if let Err(error) = upload.put_part(part).await {
                return Ok(Err(error));
            }
            part = parts.next().await?;
        }
        Ok(upload.complete().await.map(|_| self.0 = None))
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let (Some(mut upload), Ok(runtime)) =
            (self.0.take(), tokio::runtime::Handle::try_current())
        {
            runtime.spawn(async move {
                if let Err(error) = upload.abort().await {
                    tracing::debug!(%error, "the parts of a failed upload stay in the store");
                }
            });
        }
    }
}
