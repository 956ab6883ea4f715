//! The runs of a group's archive, and checked reads of their objects.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use raft_log::{BoundarySnapshot, History};
use raftmq_base::metrics::histogram::Histogram;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{ArchiveError, Block, Head, Mark, ObjectStore, Point, PointInTime, checked, object};

pub(crate) const BLOCKS: &str = "blocks";
pub(crate) const POINTS: &str = "points";
pub(crate) const SNAPSHOTS: &str = "snapshots";
pub(crate) const TAIL: &str = "tail";
pub(crate) const FLOOR: &str = "floor";
const TOMBSTONES: &str = "tombstones";
/// The tombstone of a whole run.
const RUN_TOMBSTONE: &str = "tombstones/run";

const SIZE_BOUNDS: &[u64] = &[1 << 10, 10 << 10, 100 << 10, 1 << 20, 10 << 20, 32 << 20];

/// The sizes of the objects that were written and read.
pub struct Traffic {
    /// Sizes of uploaded objects.
    pub uploads: Histogram,
    /// Sizes of downloaded objects.
    pub downloads: Histogram,
}

/// The archive of one broker group. Cheap to clone.
#[derive(Clone)]
pub struct Archive {
    pub(crate) store: Arc<dyn ObjectStore>,
    folder: Arc<str>,
    traffic: Arc<Traffic>,
}

/// An archive run: a contiguous copy of one history's log. Cheap to clone.
#[derive(Clone)]
pub struct Run {
    pub(crate) archive: Archive,
    name: Arc<str>,
}

impl Archive {
    /// The archive of a group in a store.
    pub fn new(store: Arc<dyn ObjectStore>, cluster: &str, group: &str) -> Archive {
        let (uploads, downloads) = (Histogram::new(SIZE_BOUNDS), Histogram::new(SIZE_BOUNDS));
        let folder = format!("{}/{}", escaped(cluster), escaped(group)).into();
        Archive { store, folder, traffic: Arc::new(Traffic { uploads, downloads }) }
    }

    /// Returns upload and download statistics for this archive and its clones.
    pub fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    /// The run of this name, whether it exists or not.
    pub fn run(&self, name: &str) -> Run {
        Run { archive: self.clone(), name: name.into() }
    }

    pub(crate) async fn put(
        &self,
        name: &str,
        facts: &impl Serialize,
        body: Bytes,
    ) -> Result<(), ArchiveError> {
        let path = format!("{}/{name}", self.folder);
        let content = object::encode(&path, facts, body);
        let bytes = content.iter().map(|part| part.len() as u64).sum();
        self.store.put(&path, content).await?;
        self.traffic.uploads.observe(bytes);
        Ok(())
    }

    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        name: &str,
    ) -> Result<(T, Bytes), ArchiveError> {
        let path = format!("{}/{name}", self.folder);
        let Some(object) = self.store.get(&path).await? else {
            return Err(ArchiveError::Missing(path));
        };
        self.traffic.downloads.observe(object.len() as u64);
        object::decode(&path, &object)
    }

    /// All runs, oldest first.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn runs(&self) -> Result<Vec<Run>, ArchiveError> {
        let names = self.store.list(&self.folder).await?;
        let runs = names.iter().map(|name| self.run(name));
        Ok(runs.filter(|run| run.began_ms().is_some()).collect())
    }

    /// Returns the current state of all non-empty runs, oldest first.
    ///
    /// # Errors
    /// As [`Run::head`].
    pub async fn heads(&self) -> Result<Vec<Head>, ArchiveError> {
        let mut heads = Vec::new();
        for run in self.runs().await? {
            heads.extend(run.head().await?);
        }
        Ok(heads)
    }
}

/// Escapes a name into a path component that every object store accepts.
fn escaped(name: &str) -> String {
    let part = |byte: u8| match byte.is_ascii_alphanumeric() || b"-_".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!(".{byte:02x}"),
    };
    name.bytes().map(part).collect()
}

pub(crate) fn numbered(folder: &str, number: u64) -> String {
    format!("{folder}/{number:020}")
}

pub(crate) fn block_name(segment_bytes: u64, start: u64) -> String {
    numbered(&numbered(BLOCKS, start - start % segment_bytes), start)
}

impl Run {
    /// Returns a name that sorts after the history's other runs, whatever the clock shows. A damaged run has only its
    /// name to show that it is the newest.
    pub(crate) fn next_name(runs: &[Run], history: &History, now_ms: i64) -> String {
        /// Leaves room for later runs within 13 digits.
        const TIME_MAX_MS: i64 = 9_999_000_000_000;
        let previous_ms = runs.iter().rfind(|run| run.is_of(history)).and_then(Run::began_ms);
        let earliest_ms = previous_ms.map_or(0, |ms| ms.saturating_add(1));
        format!("{:013}-{history}", now_ms.min(TIME_MAX_MS).max(earliest_ms))
    }

    /// Returns the run's name, which consists of its start time and history id.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// When a leader began the run; none if the name is not that of a run. The time is too late if the clocks were
    /// ahead then, or when an earlier run began.
    pub fn began_ms(&self) -> Option<i64> {
        let (time, history) = self.name.split_once('-')?;
        let is_id = history.len() == 16 && history.bytes().all(|byte| byte.is_ascii_hexdigit());
        time.parse().ok().filter(|_| is_id)
    }

    /// Returns whether the run archives the given history.
    pub fn is_of(&self, history: &History) -> bool {
        self.name.ends_with(&format!("-{history}"))
    }

    pub(crate) fn path(&self, name: &str) -> String {
        format!("{}/{}/{name}", self.archive.folder, self.name)
    }

    pub(crate) async fn put(
        &self,
        name: &str,
        facts: &impl Serialize,
        body: Bytes,
    ) -> Result<(), ArchiveError> {
        self.archive.put(&format!("{}/{name}", self.name), facts, body).await
    }

    pub(crate) async fn get<T: DeserializeOwned>(
        &self,
        name: &str,
    ) -> Result<(T, Bytes), ArchiveError> {
        self.archive.get(&format!("{}/{name}", self.name)).await
    }

    pub(crate) async fn list(&self, folder: &str) -> Result<Vec<String>, ArchiveError> {
        self.archive.store.list(&self.path(folder)).await
    }

    /// The numbers that name the objects in a folder, ascending.
    pub(crate) async fn numbers(&self, folder: &str) -> Result<Vec<u64>, ArchiveError> {
        Ok(self.list(folder).await?.iter().filter_map(|name| name.parse().ok()).collect())
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<(), ArchiveError> {
        self.archive.store.delete(&self.path(name)).await
    }

    /// The block that begins at a position.
    ///
    /// # Errors
    /// When it is missing or damaged, or the store fails.
    pub async fn block(&self, segment_bytes: u64, start: u64) -> Result<Block, ArchiveError> {
        let name = block_name(segment_bytes, start);
        let (span, body) = self.get(&name).await?;
        Block::decode(&self.path(&name), span, body)
    }

    /// Returns the positions of the restore points, ascending. A segment has none if a full disk prevented its
    /// snapshot.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn points(&self) -> Result<Vec<u64>, ArchiveError> {
        self.numbers(POINTS).await
    }

    /// Reads the restore point at a position.
    ///
    /// # Errors
    /// As [`Run::block`].
    pub async fn point(&self, position: u64) -> Result<Point, ArchiveError> {
        Ok(self.get(&numbered(POINTS, position)).await?.0)
    }

    /// Binary-searches `positions` for the last intact restore point that satisfies `is_before`, which must also hold
    /// for all earlier points.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn last_point(
        &self,
        positions: &[u64],
        is_before: impl Fn(PointInTime) -> bool,
    ) -> Result<Option<Point>, ArchiveError> {
        let (mut found, mut positions) = (None, positions.to_vec());
        while !positions.is_empty() {
            let middle = positions.len() / 2;
            match checked(self.point(positions.remove(middle)).await)? {
                Ok(point) if is_before(point.point_in_time()) => {
                    (found, positions) = (Some(point), positions.split_off(middle))
                }
                Ok(_) => positions.truncate(middle),
                Err(_) => {}
            }
        }
        Ok(found)
    }

    /// The positions of the snapshots, ascending.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn snapshots(&self) -> Result<Vec<u64>, ArchiveError> {
        self.numbers(SNAPSHOTS).await
    }

    /// The last intact snapshot at or before a position; none for the log's first position, which needs none.
    ///
    /// # Errors
    /// When the run has neither such a snapshot nor the start of the log.
    pub async fn snapshot_at_or_before(
        &self,
        position: u64,
    ) -> Result<Option<BoundarySnapshot>, ArchiveError> {
        let mut flaw = ArchiveError::Missing(self.path(&numbered(SNAPSHOTS, position)));
        for at in self.snapshots().await?.into_iter().rev().filter(|at| *at <= position) {
            match checked(self.snapshot(at, None).await)? {
                Ok(snapshot) => return Ok(Some(snapshot)),
                Err(error) => flaw = error,
            }
        }
        let has_beginning = position == 0 || self.numbers(BLOCKS).await?.first() == Some(&0);
        if has_beginning { Ok(None) } else { Err(flaw) }
    }

    /// Verifies the restore point at a segment's start, and returns its snapshot. `None` if the segment has neither, or
    /// is the log's first.
    ///
    /// # Errors
    /// As [`Run::block`].
    pub async fn check_point(
        &self,
        position: u64,
    ) -> Result<Option<BoundarySnapshot>, ArchiveError> {
        self.check_point_by(position, |before| self.snapshot(position, before)).await
    }

    /// Like [`Run::check_point`], but returns only the snapshot's length, and so needs little memory.
    ///
    /// # Errors
    /// As [`Run::block`].
    pub async fn scan_point(&self, position: u64) -> Result<Option<u64>, ArchiveError> {
        self.check_point_by(position, |before| self.scan_snapshot(position, before, |_| ())).await
    }

    async fn check_point_by<T, F: Future<Output = Result<T, ArchiveError>>>(
        &self,
        position: u64,
        read_snapshot: impl Fn(Option<Mark>) -> F,
    ) -> Result<Option<T>, ArchiveError> {
        match self.point(position).await {
            point if position == 0 => point.map(|_| None),
            Err(missing @ ArchiveError::Missing(_)) => match checked(read_snapshot(None).await)? {
                Err(ArchiveError::Missing(_)) => Ok(None),
                _ => Err(missing),
            },
            point => read_snapshot(Some(point?.manifest.end)).await.map(Some),
        }
    }

    fn tombstone_of(&self, flaw: &ArchiveError) -> Result<String, ArchiveError> {
        let name = flaw.object().and_then(|path| path.strip_prefix(&self.path("")));
        Ok(format!("{TOMBSTONES}/{}", name.ok_or_else(|| flaw.clone())?))
    }

    /// Writes a tombstone for a missing or damaged object, so that readers stop waiting for it. It has no effect on an
    /// intact object, so a copy can still be put back.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn give_up(&self, flaw: &ArchiveError) -> Result<(), ArchiveError> {
        self.put(&self.tombstone_of(flaw)?, &(), Bytes::new()).await
    }

    /// Whether a missing or damaged object has a tombstone.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn is_given_up(&self, flaw: &ArchiveError) -> Result<bool, ArchiveError> {
        Ok(self.has(&self.tombstone_of(flaw)?).await? || self.is_lost().await?)
    }

    async fn has(&self, name: &str) -> Result<bool, ArchiveError> {
        Ok(checked(self.get::<()>(name).await)?.is_ok())
    }

    /// Returns another run of the same archive.
    pub fn sibling(&self, name: &str) -> Run {
        self.archive.run(name)
    }

    /// Writes a tombstone for a run of which nothing is left.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn declare_lost(&self) -> Result<(), ArchiveError> {
        self.put(RUN_TOMBSTONE, &(), Bytes::new()).await
    }

    /// Whether the run was declared lost, and has not been copied back since.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn is_lost(&self) -> Result<bool, ArchiveError> {
        Ok(self.has(RUN_TOMBSTONE).await? && self.points().await?.is_empty())
    }

    /// Returns the starts of the blocks in a range that have a tombstone and are still unreadable, ascending.
    ///
    /// # Errors
    /// When an object store request fails.
    pub async fn given_up_blocks(
        &self,
        segment_bytes: u64,
        positions: Range<u64>,
    ) -> Result<Vec<u64>, ArchiveError> {
        let (folder, mut starts) = (format!("{TOMBSTONES}/{BLOCKS}"), Vec::new());
        for segment in self.numbers(&folder).await? {
            for start in self.numbers(&numbered(&folder, segment)).await? {
                if positions.contains(&start)
                    && checked(self.block(segment_bytes, start).await)?.is_err()
                {
                    starts.push(start);
                }
            }
        }
        Ok(starts)
    }
}
