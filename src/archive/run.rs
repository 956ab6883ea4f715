//! The runs of a group's archive, and checked reads of their objects.

use std::sync::Arc;

use bytes::Bytes;
use raft_log::{BoundarySnapshot, History, SEGMENT_BYTES_MAX, SEGMENT_BYTES_MIN};
use raftmq_base::metrics::histogram::Histogram;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::facts::{Floor, TailFacts};
use crate::{ArchiveError, Block, Manifest, Mark, Moment, ObjectStore, Point, object};

pub(crate) const BLOCKS: &str = "blocks";
pub(crate) const POINTS: &str = "points";
pub(crate) const SNAPSHOTS: &str = "snapshots";
pub(crate) const TAIL: &str = "tail";
pub(crate) const FLOOR: &str = "floor";

/// A leader replaces the pieces of the tail while they are read. A reader begins again so often.
const TAIL_ATTEMPTS: usize = 5;
const SIZE_BOUNDS: &[u64] = &[1 << 10, 10 << 10, 100 << 10, 1 << 20, 10 << 20, 32 << 20];

/// The sizes of the objects that were written and read.
pub struct Traffic {
    /// Written objects.
    pub uploads: Histogram,
    /// Objects that were read.
    pub downloads: Histogram,
}

/// The archive of one broker group. Cheap to clone.
#[derive(Clone)]
pub struct Archive {
    store: Arc<dyn ObjectStore>,
    folder: Arc<str>,
    traffic: Arc<Traffic>,
}

/// One run. Cheap to clone.
#[derive(Clone)]
pub struct Run {
    archive: Archive,
    name: Arc<str>,
}

/// What a run holds now.
#[derive(Clone)]
pub struct Head {
    /// The run.
    pub run: Run,
    /// How far it reaches.
    pub manifest: Manifest,
    /// The history of its log.
    pub history: History,
    /// The position of the first segment that pruning has left.
    pub first_position: u64,
    /// The earliest moment that can be restored.
    pub whole_from: Moment,
    /// Why the tail cannot be read. The manifest is then that of the last point.
    pub flaw: Option<ArchiveError>,
    /// The entries behind the last block.
    pub(crate) tail: Block,
}

impl Head {
    /// The last moment that can be restored.
    pub fn last(&self) -> Moment {
        Moment { index: self.manifest.end.index, stored_ms: self.manifest.last_stored_ms }
    }

    /// False while a new run has not caught up with the moment at which it began.
    pub fn is_restorable(&self) -> bool {
        self.manifest.end.index >= self.whole_from.index.max(1)
    }
}

impl Archive {
    /// The archive of a group in a store.
    pub fn new(store: Arc<dyn ObjectStore>, cluster: &str, group: &str) -> Archive {
        let (uploads, downloads) = (Histogram::new(SIZE_BOUNDS), Histogram::new(SIZE_BOUNDS));
        let folder = format!("{}/{}", escaped(cluster), escaped(group)).into();
        Archive { store, folder, traffic: Arc::new(Traffic { uploads, downloads }) }
    }

    /// What was written and read through this archive and its clones.
    pub fn traffic(&self) -> &Traffic {
        &self.traffic
    }

    /// The run of this name, whether it exists or not.
    pub fn run(&self, name: &str) -> Run {
        Run { archive: self.clone(), name: name.into() }
    }

    /// All runs, oldest first.
    ///
    /// # Errors
    /// Of the store.
    pub async fn runs(&self) -> Result<Vec<Run>, ArchiveError> {
        let names = self.store.list(&self.folder).await?;
        let runs = names.iter().map(|name| self.run(name));
        Ok(runs.filter(|run| run.began_ms().is_some()).collect())
    }

    /// The heads of all runs that have one, oldest first.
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

/// A name as one part of a path that every store takes.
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
    pub(crate) fn name_for(began_ms: i64, history: &History) -> String {
        format!("{:013}-{history}", began_ms.max(0))
    }

    /// The time at which it began, and its history's id.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// When a leader began the run; none if the name is not that of a run.
    pub fn began_ms(&self) -> Option<i64> {
        let (time, history) = self.name.split_once('-')?;
        let is_id = history.len() == 16 && history.bytes().all(|byte| byte.is_ascii_hexdigit());
        time.parse().ok().filter(|_| is_id)
    }

    /// Whether it is a copy of this history.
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
        let path = self.path(name);
        let content = object::encode(&path, facts, body);
        let bytes = content.iter().map(|part| part.len() as u64).sum();
        self.archive.store.put(&path, content).await?;
        self.archive.traffic.uploads.observe(bytes);
        Ok(())
    }

    async fn get<T: DeserializeOwned>(&self, name: &str) -> Result<(T, Bytes), ArchiveError> {
        let path = self.path(name);
        let Some(object) = self.archive.store.get(&path).await? else {
            return Err(ArchiveError::Missing(path));
        };
        self.archive.traffic.downloads.observe(object.len() as u64);
        object::decode(&path, &object)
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

    /// The positions of the points, ascending. A segment has none if a full disk left it without a snapshot.
    ///
    /// # Errors
    /// Of the store.
    pub async fn points(&self) -> Result<Vec<u64>, ArchiveError> {
        self.numbers(POINTS).await
    }

    /// The point at a position.
    ///
    /// # Errors
    /// As [`Run::block`].
    pub async fn point(&self, position: u64) -> Result<Point, ArchiveError> {
        Ok(self.get(&numbered(POINTS, position)).await?.0)
    }

    /// The last of these points that `is_before` accepts. It accepts the earlier ones too.
    ///
    /// # Errors
    /// As [`Run::block`].
    pub async fn last_point(
        &self,
        mut positions: &[u64],
        is_before: impl Fn(Moment) -> bool,
    ) -> Result<Option<Point>, ArchiveError> {
        let mut found = None;
        while !positions.is_empty() {
            let middle = positions.len() / 2;
            let point = self.point(positions[middle]).await?;
            match is_before(point.moment()) {
                true => (found, positions) = (Some(point), &positions[middle + 1..]),
                false => positions = &positions[..middle],
            }
        }
        Ok(found)
    }

    /// The snapshot of the point at a position, which stands for the log up to `before`.
    ///
    /// # Errors
    /// As [`Run::block`].
    pub async fn snapshot(
        &self,
        position: u64,
        before: Mark,
    ) -> Result<BoundarySnapshot, ArchiveError> {
        let name = numbered(SNAPSHOTS, position);
        let damaged = |reason: String| ArchiveError::damaged(&self.path(&name), reason);
        let ((), body) = self.get(&name).await?;
        let snapshot =
            BoundarySnapshot::decode(body).map_err(|error| damaged(error.to_string()))?;
        let boundary = snapshot.boundary;
        match boundary.position.0 == position && Mark::from(boundary) == before {
            true => Ok(snapshot),
            false => Err(damaged("it stands for another log".to_owned())),
        }
    }

    pub(crate) async fn floor(&self) -> Result<Floor, ArchiveError> {
        match self.get(FLOOR).await {
            Err(ArchiveError::Missing(_)) => Ok(Floor::default()),
            found => Ok(found?.0),
        }
    }

    /// What the run holds; none if its first leader got nothing written.
    ///
    /// # Errors
    /// When neither the tail nor the last point can be read.
    pub async fn head(&self) -> Result<Option<Head>, ArchiveError> {
        let (manifest, tail, flaw) = match self.settled_tail().await {
            Ok(Some((manifest, tail))) => (manifest, tail, None),
            Err(error @ (ArchiveError::Store(_) | ArchiveError::Newer { .. })) => {
                return Err(error);
            }
            unread => {
                let Some(&last) = self.points().await?.last() else {
                    return unread.map(|_| None);
                };
                let manifest = self.point(last).await?.manifest;
                // A run's first point is written before its first tail.
                let is_begun = last > manifest.first_position;
                let missing = is_begun.then(|| ArchiveError::Missing(self.path(TAIL)));
                let tail = Block { before: manifest.end, last: manifest.end, entries: Vec::new() };
                (manifest, tail, unread.err().or(missing))
            }
        };
        let history = History::decode(&manifest.history).filter(|history| self.is_of(history));
        let is_sound = (SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&manifest.segment_bytes);
        let Some(history) = history.filter(|_| is_sound) else {
            return Err(ArchiveError::damaged(&self.path(TAIL), "it describes no log"));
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

    /// The newest piece of the tail, without those that it refers to.
    pub(crate) async fn newest_piece(&self) -> Result<Option<(TailFacts, Block)>, ArchiveError> {
        let names = self.list(TAIL).await?;
        match names.iter().rfind(|name| name.starts_with(|it: char| it.is_ascii_digit())) {
            Some(newest) => self.piece(newest).await.map(Some),
            None => Ok(None),
        }
    }

    async fn piece(&self, name: &str) -> Result<(TailFacts, Block), ArchiveError> {
        let name = format!("{TAIL}/{name}");
        let (facts, body): (TailFacts, _) = self.get(&name).await?;
        let block = Block::decode(&self.path(&name), facts.span, body)?;
        Ok((facts, block))
    }

    async fn tail(&self) -> Result<Option<(Manifest, Block)>, ArchiveError> {
        let Some((facts, newest)) = self.newest_piece().await? else { return Ok(None) };
        let (before, mut pieces) = (facts.manifest.in_blocks, Vec::new());
        for name in &facts.earlier {
            pieces.push(self.piece(name).await?.1);
        }
        let mut tail = Block { before, last: before, entries: Vec::new() };
        for piece in pieces.into_iter().chain([newest]) {
            if piece.before != tail.last {
                return Err(ArchiveError::damaged(&self.path(TAIL), "its pieces do not fit"));
            }
            tail.last = piece.last;
            tail.entries.extend(piece.entries);
        }
        Ok(Some((facts.manifest, tail)))
    }
}
