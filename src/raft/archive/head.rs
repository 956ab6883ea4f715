//! Determines an archive run's range: its end from the tail chunks, and its start from the pruning floor.

use std::collections::BTreeSet;

use raft_log::{History, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};

use crate::facts::{Floor, TailMetadata};
use crate::run::{FLOOR, TAIL};
use crate::{ArchiveError, Block, Manifest, PointInTime, Run, checked};

const FENCED: &str = "fenced";
/// Maximum attempts to read the tail, whose chunks the leader may replace concurrently.
const TAIL_ATTEMPTS: usize = 5;

/// The current state and range of an archive run.
#[derive(Clone)]
pub struct Head {
    /// The archive run that this describes.
    pub run: Run,
    /// The run's latest manifest.
    pub manifest: Manifest,
    /// The history of the archived log.
    pub history: History,
    /// The position of the first segment that pruning has left.
    pub first_position: u64,
    /// The earliest point in time that can be restored.
    pub whole_from: PointInTime,
    /// The error if the tail is unreadable. The manifest then comes from the last restore point.
    pub flaw: Option<ArchiveError>,
    /// The entries after the last completed block.
    pub(crate) tail: Block,
}

impl Head {
    /// The last point in time that can be restored.
    pub fn last(&self) -> PointInTime {
        PointInTime { index: self.manifest.end.index, stored_ms: self.manifest.last_stored_ms }
    }

    /// Returns a time after which the run has no message.
    pub(crate) fn last_message_ms(&self) -> i64 {
        let known_ms = self.manifest.last_message_ms.filter(|_| self.flaw.is_none());
        known_ms.unwrap_or(i64::MAX).min(self.manifest.last_stored_ms)
    }

    /// Records that a member with the run's last entry is fenced. Later entries outdate the record.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn note_fenced(&self) -> Result<(), ArchiveError> {
        self.run
            .put(&crate::run::numbered(FENCED, self.manifest.end.index), &(), bytes::Bytes::new())
            .await
    }

    pub(crate) async fn was_seen_fenced(&self) -> Result<bool, ArchiveError> {
        Ok(self.run.numbers(FENCED).await?.contains(&self.manifest.end.index))
    }

    /// Returns false while a new run has not yet reached its earliest restorable point.
    pub fn is_restorable(&self) -> bool {
        self.manifest.end.index >= self.whole_from.index.max(1)
    }

    /// Returns whether this is a later run of the other run's history, or a run of a successor.
    pub(crate) fn comes_after(&self, other: &Run) -> bool {
        let is_other = |id: &u64| other.name().ends_with(&format!("-{id:016x}"));
        (other.is_of(&self.history) && self.run.name() > other.name())
            || self.history.replaced().iter().any(is_other)
    }

    /// The last entry that the group is known to have had when the run began.
    pub(crate) fn began_index(&self) -> u64 {
        self.manifest.began_index.max(self.manifest.whole_from.index)
    }

    /// Returns the positions of the unpruned restore points, ascending.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn points(&self) -> Result<Vec<u64>, ArchiveError> {
        let mut points = self.run.points().await?;
        points.retain(|at| (self.first_position..=self.manifest.blocks_end).contains(at));
        Ok(points)
    }

    /// Returns the other runs that hold offloaded segments needed to restore this run's earliest or latest state.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn needs(&self) -> Result<BTreeSet<String>, ArchiveError> {
        let (points, mut needs) =
            (self.points().await?, BTreeSet::from_iter(self.manifest.tiers.clone()));
        for point_in_time in [self.whole_from, self.last()] {
            let point = self.run.last_point(&points, |at| at.index <= point_in_time.index).await?;
            needs.extend(point.into_iter().flat_map(|point| point.state.tiers));
        }
        needs.remove(self.run.name());
        for name in needs.clone() {
            if self.run.sibling(&name).is_lost().await? {
                needs.remove(&name);
            }
        }
        Ok(needs)
    }
}

impl Run {
    /// Objects below this position are pruned.
    ///
    /// # Errors
    /// As [`Run::block`].
    pub async fn pruned_below(&self) -> Result<u64, ArchiveError> {
        Ok(self.floor().await?.position)
    }

    async fn floor(&self) -> Result<Floor, ArchiveError> {
        match self.get(FLOOR).await {
            Err(ArchiveError::Missing(_)) => Ok(Floor::default()),
            // An estimate is safe, because a restore checks for itself that its segments still exist.
            Err(ArchiveError::Damaged { .. }) => {
                let first = self.point(self.points().await?.first().copied().unwrap_or(0)).await?;
                Ok(Floor { position: first.position(), whole_from: first.point_in_time() })
            }
            found => Ok(found?.0),
        }
    }

    /// Returns the run's current state, or `None` if its first leader wrote nothing.
    ///
    /// # Errors
    /// When neither the tail nor any restore point can be read.
    pub async fn head(&self) -> Result<Option<Head>, ArchiveError> {
        let (manifest, tail, flaw) = match self.settled_tail().await {
            Ok(Some((manifest, tail))) => (manifest, tail, None),
            Err(error @ (ArchiveError::Store(_) | ArchiveError::Newer { .. })) => {
                return Err(error);
            }
            unread => {
                let points = self.points().await?;
                let Some(&last) = points.last() else { return unread.map(|_| None) };
                let manifest = match checked(self.point(last).await)? {
                    Ok(point) => point.manifest,
                    Err(flaw) => self.last_point(&points, |_| true).await?.ok_or(flaw)?.manifest,
                };
                // A run's first restore point is written before its first tail chunk.
                let is_begun = last > manifest.first_position;
                let missing = is_begun.then(|| ArchiveError::Missing(self.path(TAIL)));
                let tail = Block { before: manifest.end, last: manifest.end, entries: Vec::new() };
                (manifest, tail, unread.err().or(missing))
            }
        };
        let history = History::decode(&manifest.history).filter(|history| self.is_of(history));
        let is_sound = (SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&manifest.segment_bytes);
        let Some(history) = history.filter(|_| is_sound) else {
            return Err(ArchiveError::damaged(&self.path(TAIL), "its manifest is invalid"));
        };
        let floor = self.floor().await?;
        Ok(Some(Head {
            run: self.clone(),
            history,
            first_position: manifest.first_position.max(floor.position),
            whole_from: manifest.whole_from.max(floor.whole_from),
            manifest,
            flaw,
            tail,
        }))
    }

    async fn settled_tail(&self) -> Result<Option<(Manifest, Block)>, ArchiveError> {
        for _ in 1..TAIL_ATTEMPTS {
            match self.tail().await {
                Err(ArchiveError::Missing(_)) => {}
                read => return read,
            }
        }
        self.tail().await
    }

    /// Reads the newest tail chunk, without the earlier chunks that it references.
    pub(crate) async fn newest_chunk(&self) -> Result<Option<(TailMetadata, Block)>, ArchiveError> {
        let names = self.list(TAIL).await?;
        match names.iter().rfind(|name| name.starts_with(|it: char| it.is_ascii_digit())) {
            Some(newest) => self.piece(newest).await.map(Some),
            None => Ok(None),
        }
    }

    pub(crate) async fn piece(&self, name: &str) -> Result<(TailMetadata, Block), ArchiveError> {
        let name = format!("{TAIL}/{name}");
        let (facts, body): (TailMetadata, _) = self.get(&name).await?;
        let block = Block::decode(&self.path(&name), facts.span, body)?;
        Ok((facts, block))
    }

    async fn tail(&self) -> Result<Option<(Manifest, Block)>, ArchiveError> {
        let Some((facts, newest)) = self.newest_chunk().await? else { return Ok(None) };
        let (before, mut pieces) = (facts.manifest.in_blocks, Vec::new());
        for name in &facts.earlier {
            pieces.push(self.piece(name).await?.1);
        }
        let mut tail = Block { before, last: before, entries: Vec::new() };
        for piece in pieces.into_iter().chain([newest]) {
            if piece.before != tail.last {
                return Err(ArchiveError::damaged(
                    &self.path(TAIL),
                    "its chunks are not contiguous",
                ));
            }
            tail.last = piece.last;
            tail.entries.extend(piece.entries);
        }
        Ok(Some((facts.manifest, tail)))
    }
}
