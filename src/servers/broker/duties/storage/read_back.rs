//! Verifies archived segments by reading them back, and re-uploads lost objects that the leader's log still has.
//!
//! Invariant: a local segment is deleted only after one pass has found all its archived blocks intact and matching the
//! log's checksums.

use std::ops::Range;

use raft_log::{Disk, LogIndex, LogReader, Position, StoredEntry};
use raftmq_archive::{Archive, ArchiveError, Mark, Run, block_end, checked};
use tokio::time::{Duration, Instant, sleep, timeout};

use super::points::LocalPoint;
use super::{Failure, Storage, UploadProgress, identity, note};

/// Time budget for verifying segments before a deletion, so that the results are still fresh.
const BATCH_LIMIT: Duration = Duration::from_secs(10);
/// Timeout for verifying one segment, because reads from a hung network share never return.
const SEGMENT_LIMIT: Duration = Duration::from_secs(1_800);

/// Verifies the objects of one archive run.
pub(super) struct Checker<'a, D: Disk> {
    pub storage: &'a Storage,
    pub log: &'a LogReader<D>,
    pub archive: &'a Archive,
    /// The archive run that this leader is writing. Only this run is repaired.
    pub written: &'a UploadProgress,
    pub run: Run,
    /// Read rate limit; `None` for unlimited.
    pub bytes_per_second: Option<u64>,
}

/// The result of verifying one archived segment.
#[derive(Default)]
pub(super) struct Pass {
    /// Whether any block was missing or corrupt, even if it is repaired now.
    had_damaged_block: bool,
    /// The corruption that cannot be repaired from the local log.
    pub errors: Vec<ArchiveError>,
}

/// Verifies the archived copies of segments about to be deleted locally. Returns the position, at most `wanted`, up to
/// which deletion is safe.
pub async fn read_back<D: Disk>(
    storage: &Storage,
    log: &LogReader<D>,
    written: &UploadProgress,
    wanted: Position,
) -> Position {
    inject_bug!(RemovesUnread => return wanted);
    let (mut reached, began) =
        (storage.member.view.local_position().max(written.segments.start), Instant::now());
    let Some((archive, _)) = &storage.archive else { return reached.min(wanted) };
    let checker = Checker {
        storage,
        log,
        archive,
        written,
        run: archive.run(&written.run),
        bytes_per_second: None,
    };
    let (until, mut failure) = (wanted.min(written.segments.end), None);
    while reached < until && failure.is_none() && began.elapsed() < BATCH_LIMIT {
        let end = reached.0 + written.manifest.segment_bytes;
        match timeout(SEGMENT_LIMIT, checker.confirm(reached.0..end)).await {
            Ok(Ok(())) => reached = Position(end),
            Ok(Err(error)) => failure = Some(error.to_string()),
            Err(_) => failure = Some("the store does not answer".to_owned()),
        }
    }
    note(
        &mut storage.status.lock().read_back_failure,
        failure,
        "segments cannot be read back from the archive",
    );
    if reached < until { reached } else { wanted }
}

impl<D: Disk> Checker<'_, D> {
    async fn confirm(&self, segment: Range<u64>) -> Result<(), Failure> {
        // The second pass reads what the first has uploaded.
        for _ in 0..2 {
            identity::check(self.archive).await?;
            if !self.check(segment.clone()).await?.had_damaged_block {
                return identity::check(self.archive).await;
            }
        }
        Err(format!("the store does not keep the blocks of the segment at {}", segment.start)
            .into())
    }

    /// Verifies the restore point at a segment's start, and the segment's blocks in `positions`.
    pub async fn check(&self, positions: Range<u64>) -> Result<Pass, Failure> {
        let (segment_bytes, mut pass) = (self.written.manifest.segment_bytes, Pass::default());
        inject_bug!(TrustsFailedUploads => return Ok(pass));
        pass.errors.extend(self.check_point(positions.start).await?);
        let mut walk = self.run.walk(segment_bytes, positions);
        while let Some((start, block)) = walk.next().await? {
            let end = block_end(segment_bytes, start);
            let last = block.map(|block| block.last);
            let differs = |last: &Mark| {
                self.log.chain_crc_at(LogIndex(last.index)).is_some_and(|crc| crc != last.crc)
            };
            if last.as_ref().map_or(true, differs) {
                pass.had_damaged_block = true;
                match self.can_repair(start) {
                    true => self.upload_block(start..end).await?,
                    false => pass.errors.extend(last.err()),
                }
            }
            self.pace(end - start).await;
        }
        Ok(pass)
    }

    async fn pace(&self, read_bytes: u64) {
        if let Some(rate) = self.bytes_per_second {
            sleep(Duration::from_millis(read_bytes * 1_000 / rate)).await;
        }
    }

    fn can_repair(&self, position: u64) -> bool {
        self.run.name() == self.written.run && position >= self.log.first_position().0
    }

    // In a simulation `spawn_blocking` runs inline and is marked as deprecated.
    #[cfg_attr(madsim, allow(deprecated))]
    async fn upload_block(&self, block: Range<u64>) -> Result<(), Failure> {
        let (log, start, last) = (self.log.clone(), block.start, self.written.manifest.end.index);
        let read = tokio::task::spawn_blocking(move || entries_in(&log, block, last)).await?;
        let (before, entries) =
            read.ok_or("the archive lacks a block that the leader's log cannot give now")?;
        identity::check(self.archive).await?;
        self.run.put_block((self.written.manifest.segment_bytes, start), before, &entries).await?;
        self.note_repair("block", start);
        Ok(())
    }

    /// Verifies a restore point, and re-uploads it if possible. Returns the error that could not be repaired.
    async fn check_point(&self, position: u64) -> Result<Option<ArchiveError>, Failure> {
        let error = match checked(self.run.scan_point(position).await)? {
            Ok(bytes) if bytes.is_some() || position == 0 => {
                self.pace(bytes.unwrap_or(0)).await;
                return Ok(None);
            }
            found if !self.can_repair(position) => return Ok(found.err()),
            found => found.err(),
        };
        let local = LocalPoint::at(self.storage, self.log.snapshots(), Position(position));
        let Some(point) = local.await? else { return Ok(error) };
        identity::check(self.archive).await?;
        point.upload(&self.run, self.written.manifest.clone()).await?;
        self.note_repair("point", position);
        Ok(None)
    }

    fn note_repair(&self, object: &str, position: u64) {
        tracing::warn!(
            run = self.run.name(),
            object,
            position,
            "a missing or damaged object of the archive was uploaded again"
        );
        self.storage.status.lock().repairs += 1;
    }
}

/// Returns the index, term and checksum of the entry before a block, and the entries that start in the block. Entry
/// `last` is committed and lies after the block.
fn entries_in<D: Disk>(
    log: &LogReader<D>,
    block: Range<u64>,
    last: u64,
) -> Option<(Mark, Vec<StoredEntry>)> {
    let start = Some(log.start()).filter(|start| start.position.0 <= block.start)?;
    let first_at_or_behind = |position: u64| {
        let (mut low, mut high) = (start.index.0 + 1, last + 1);
        while low < high {
            let middle = low.midpoint(high);
            match log.position_of(LogIndex(middle))?.0 < position {
                true => low = middle + 1,
                false => high = middle,
            }
        }
        Some(low)
    };
    let (first, end) = (first_at_or_behind(block.start)?, first_at_or_behind(block.end)?);
    let before = match LogIndex(first - 1) {
        index if index == start.index => start.into(),
        index => {
            let term = log.entries_between(index, index, 0).ok()?.pop()?.term.0;
            Mark { index: index.0, term, crc: log.chain_crc_at(index)? }
        }
    };
    let mut entries = Vec::new();
    while let Some(next) = Some(first + entries.len() as u64).filter(|next| *next < end) {
        entries.extend(log.entries_between(LogIndex(next), LogIndex(end - 1), usize::MAX).ok()?);
    }
    Some((before, entries))
}
