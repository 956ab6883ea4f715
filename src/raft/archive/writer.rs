//! Appends committed entries to an archive run.
//!
//! Entries after the last full block are uploaded at short intervals, as tail chunks. A new chunk absorbs preceding
//! chunks that are not much larger. So there are few chunks, and each entry is rewritten only a few times.
//!
//! Invariant: an object is written after all objects that it references, and a chunk is deleted only after its
//! replacement is written. After an error, the caller drops the writer and resumes from the archive's contents.

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use raft_log::{Boundary, History, SnapshotFile, StoredEntry};

use crate::facts::{Span, TailMetadata};
use crate::run::{POINTS, TAIL, block_name, numbered};
use crate::{
    Archive, ArchiveError, Manifest, Mark, Point, PointInTime, Run, StateFacts, block_end, checked,
};

/// Maximum number of concurrent block uploads.
const UPLOADS_MAX: usize = 4;
/// A new tail chunk absorbs an earlier one that is at most this many times its own size.
const MERGED_RATIO_MAX: usize = 2;

/// The group metadata that a manifest records in addition to the entry range.
#[derive(Debug, Clone, Default)]
pub struct GroupMetadata {
    /// The last store timestamp up to the last entry that was pushed.
    pub last_stored_ms: i64,
    /// See [`Manifest::last_message_ms`].
    pub last_message_ms: Option<i64>,
    /// The version of the group's membership.
    pub members_version: u64,
    /// The former master keys, wrapped.
    pub former_keys: Vec<u8>,
    /// The runs that hold the group's offloaded segments (tiered storage).
    pub tiers: Vec<String>,
}

/// Buffers committed entries and uploads them to an archive run.
pub struct Writer {
    run: Run,
    /// The leader's term, which distinguishes this writer's tail chunks from other leaders'.
    term: u64,
    /// The manifest of the uploaded data.
    written: Manifest,
    /// The manifest including buffered entries.
    pushed: Manifest,
    /// The encoded entries after the last full block.
    open: Vec<u8>,
    full: Vec<(u64, Span, Bytes)>,
    points: Vec<(Point, Option<SnapshotFile>)>,
    /// The uploaded tail chunks, which hold a prefix of `open`.
    pieces: Vec<TailChunk>,
    /// The tail chunks to delete once the next one is uploaded.
    replaced: Vec<String>,
}

struct TailChunk {
    name: String,
    /// The chunk's byte range in the open block.
    bytes: std::ops::Range<usize>,
    span: Span,
}

impl Archive {
    /// Returns a writer that resumes the newest of `runs` that is of `history` and whose last entry is in the caller's
    /// log, if there is one. `crc_at` returns that log's header checksums.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn resume(
        runs: &[Run],
        history: &History,
        term: u64,
        mut crc_at: impl FnMut(u64) -> Option<u32>,
    ) -> Result<Option<Writer>, ArchiveError> {
        for run in runs.iter().rev().filter(|run| run.is_of(history)) {
            let replaced = run.list(TAIL).await?;
            // Without an intact tail, resume from the run's last restore point.
            let written = match checked(run.newest_chunk().await)? {
                Ok(Some((facts, _))) => facts.manifest,
                _ => match checked(run.head().await)? {
                    Ok(Some(head)) => head.manifest,
                    _ => continue,
                },
            };
            let mut is_in_log = |mark: Mark| crc_at(mark.index) == Some(mark.crc);
            if is_in_log(written.in_blocks) && is_in_log(written.end) {
                return Ok(Some(Writer { replaced, ..Writer::new(run.clone(), term, written) }));
            }
        }
        Ok(None)
    }

    /// Returns a writer for a new run after `runs`, from a segment's start. The caller must first push the restore
    /// point there.
    pub fn begin(
        &self,
        runs: &[Run],
        (history, term): (&History, u64),
        (segment_bytes, start): (u64, Boundary),
        (whole_from, began_index): (PointInTime, u64),
        now_ms: i64,
    ) -> Writer {
        let manifest = Manifest {
            history: history.encode(),
            segment_bytes,
            first_position: start.position.0,
            whole_from,
            began_index,
            blocks_end: start.position.0,
            in_blocks: start.into(),
            end: start.into(),
            ..Manifest::default()
        };
        Writer::new(self.run(&Run::next_name(runs, history, now_ms)), term, manifest)
    }
}

impl Writer {
    fn new(run: Run, term: u64, written: Manifest) -> Writer {
        Writer {
            run,
            term,
            pushed: Manifest { end: written.in_blocks, ..written.clone() },
            written,
            open: Vec::new(),
            full: Vec::new(),
            points: Vec::new(),
            pieces: Vec::new(),
            replaced: Vec::new(),
        }
    }

    /// Returns the archive run being written.
    pub fn run(&self) -> &Run {
        &self.run
    }

    /// Returns the manifest of the uploaded data.
    pub fn written(&self) -> &Manifest {
        &self.written
    }

    /// The index of the entry that is pushed next.
    pub fn next_index(&self) -> u64 {
        self.pushed.end.index + 1
    }

    /// Returns whether full blocks or restore points are waiting for upload.
    pub fn has_blocks(&self) -> bool {
        !self.full.is_empty() || !self.points.is_empty()
    }

    /// Whether enough blocks wait that they should be written before more entries are pushed.
    pub fn is_full(&self) -> bool {
        self.full.len() >= UPLOADS_MAX
    }

    /// Queues the restore point at a segment's start. Call before pushing the segment's first entry. The log's first
    /// position has no snapshot.
    pub fn push_point(&mut self, state: StateFacts, snapshot: Option<SnapshotFile>) {
        self.close_blocks(snapshot.as_ref().map_or(0, |snapshot| snapshot.boundary().position.0));
        let manifest = Manifest { last_stored_ms: state.stored_ms, ..self.pushed.clone() };
        self.points.push((Point { manifest, state }, snapshot));
    }

    /// Buffers the next committed entry.
    ///
    /// # Panics
    /// When the entry's index is not `next_index`.
    pub fn push(&mut self, entry: &StoredEntry) {
        assert_eq!(entry.index.0, self.next_index(), "a run has no gap");
        self.close_blocks(entry.position.0);
        self.pushed.end = append(&mut self.open, self.pushed.end, entry);
    }

    fn close_blocks(&mut self, position: u64) {
        let pushed = &mut self.pushed;
        while block_end(pushed.segment_bytes, pushed.blocks_end) <= position {
            let span = Span { before: pushed.in_blocks, last: pushed.end };
            self.full.push((pushed.blocks_end, span, std::mem::take(&mut self.open).into()));
            pushed.blocks_end = block_end(pushed.segment_bytes, pushed.blocks_end);
            pushed.in_blocks = pushed.end;
            self.replaced.extend(self.pieces.drain(..).map(|piece| piece.name));
        }
    }

    /// Uploads the full blocks and the restore points.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn write_blocks(&mut self, present: &GroupMetadata) -> Result<(), ArchiveError> {
        let (run, segment_bytes) = (&self.run, self.pushed.segment_bytes);
        let put = |(start, span, body): (u64, Span, Bytes)| async move {
            let written = run.put(&block_name(segment_bytes, start), &span, body).await;
            inject_bug!(TrustsFailedUploads => let written = written.or(Ok(())));
            written
        };
        let uploads = stream::iter(std::mem::take(&mut self.full)).map(put);
        uploads.buffer_unordered(UPLOADS_MAX).try_collect::<()>().await?;
        for (mut point, snapshot) in std::mem::take(&mut self.points) {
            point.manifest.members_version = present.members_version;
            point.manifest.former_keys.clone_from(&present.former_keys);
            run.put_point(&point, snapshot).await?;
        }
        Ok(())
    }

    /// Uploads everything that was pushed, which makes it visible to readers.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn write(&mut self, present: &GroupMetadata) -> Result<(), ArchiveError> {
        self.write_blocks(present).await?;
        debug_assert!(
            !self.has_blocks(),
            "the tail is written after the objects that it references"
        );
        // A new writer replaces the tail that it found, which may be damaged.
        let least = self.written.end.index + u64::from(!self.pieces.is_empty());
        if self.pushed.end.index < least || self.open.is_empty() {
            return Ok(());
        }
        let last = self.pushed.end;
        let (mut start, mut before) = match self.pieces.last() {
            Some(piece) => (piece.bytes.end, piece.span.last),
            None => (0, self.pushed.in_blocks),
        };
        let end = self.open.len();
        while let Some(piece) =
            self.pieces.pop_if(|piece| piece.bytes.len() <= MERGED_RATIO_MAX * (end - start))
        {
            (start, before) = (piece.bytes.start, piece.span.before);
            self.replaced.push(piece.name);
        }
        let GroupMetadata { last_stored_ms, last_message_ms, members_version, former_keys, tiers } =
            present.clone();
        let manifest = Manifest {
            last_stored_ms,
            last_message_ms,
            members_version,
            former_keys,
            tiers,
            ..self.pushed.clone()
        };
        let earlier = self.pieces.iter().map(|piece| piece.name.clone()).collect();
        let facts = TailMetadata { manifest, span: Span { before, last }, earlier };
        let name = format!("{:020}-{:020}", last.index, self.term);
        let body = Bytes::copy_from_slice(&self.open[start..]);
        self.run.put(&format!("{TAIL}/{name}"), &facts, body).await?;
        self.written = facts.manifest;
        for replaced in Vec::from_iter(self.replaced.extract_if(.., |it| *it <= name)) {
            // A store may forbid deletions. A leftover chunk is harmless, and the next writer finds it.
            if replaced != name
                && let Err(error) = self.run.delete(&format!("{TAIL}/{replaced}")).await
            {
                tracing::debug!(%error, "cannot delete a replaced chunk of the archive's tail");
                break;
            }
        }
        self.pieces.push(TailChunk { name, bytes: start..end, span: facts.span });
        Ok(())
    }

    /// Reads the tail back. The next write replaces a damaged one.
    ///
    /// # Errors
    /// When the store fails, or a tail chunk is missing. The store may then have been rolled back, so the caller must
    /// resume with a new writer.
    pub async fn check_tail(&mut self) -> Result<(), ArchiveError> {
        for piece in &self.pieces {
            match self.run.piece(&piece.name).await {
                Err(error @ ArchiveError::Damaged { .. }) => {
                    tracing::warn!(%error, "rewriting the archive's damaged tail");
                    self.replaced.extend(self.pieces.drain(..).map(|piece| piece.name));
                    break;
                }
                read => drop(read?),
            }
        }
        Ok(())
    }
}

/// Adds an entry to the body of a block that ends at `before`. Returns the new end.
fn append(body: &mut Vec<u8>, before: Mark, entry: &StoredEntry) -> Mark {
    let (header, crc) = entry.header(before.crc).encode();
    body.extend_from_slice(&header);
    body.extend_from_slice(&entry.payload);
    Mark { index: entry.index.0, term: entry.term.0, crc }
}

impl Run {
    /// Re-uploads a block, given its entries and the mark of the entry before them.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn put_block(
        &self,
        (segment_bytes, start): (u64, u64),
        before: Mark,
        entries: &[StoredEntry],
    ) -> Result<(), ArchiveError> {
        let mut body = Vec::new();
        let last = entries.iter().fold(before, |end, entry| append(&mut body, end, entry));
        self.put(&block_name(segment_bytes, start), &Span { before, last }, body.into()).await
    }

    /// Uploads the snapshot, then its restore point.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn put_point(
        &self,
        point: &Point,
        snapshot: Option<SnapshotFile>,
    ) -> Result<(), ArchiveError> {
        if let Some(snapshot) = snapshot {
            self.put_snapshot(&snapshot).await?;
        }
        self.put(&numbered(POINTS, point.position()), point, Bytes::new()).await
    }
}
