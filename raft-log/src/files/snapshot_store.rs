//! The snapshots in a log's directory.
//!
//! Invariant: no lock is held while a snapshot's bytes are read or written, so a large one delays nobody else.

use std::collections::BTreeMap;
use std::future::Future;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use futures_channel::oneshot;
use raft::eraftpb::ConfState;

use crate::disk::{Disk, Lane};
use crate::error::{IoContext, LogError};
use crate::files::reserve::with_reserve;
use crate::files::snapshot::{BoundarySnapshot, SNAPSHOT_PIECE_BYTES};
use crate::files::snapshot_file::SnapshotFile;
use crate::files::snapshot_writer::{
    IncomingSnapshot, PartialFile, ReceivedSnapshot, SnapshotState,
};
use crate::files::{self, FileKind, SpaceUrgency};
use crate::types::{Boundary, LogIndex, Position};

/// The snapshots in a log's directory. Cheap to clone; its calls block on the disk.
pub struct SnapshotStore<D: Disk> {
    inner: Arc<Inner<D>>,
}

impl<D: Disk> Clone for SnapshotStore<D> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone() }
    }
}

type Waiters = BTreeMap<Position, Vec<oneshot::Sender<()>>>;

struct Inner<D: Disk> {
    disk: D,
    dir: PathBuf,
    /// The current membership. Its lock also serializes changes to the names of snapshot files.
    conf_state: Mutex<ConfState>,
    /// The snapshots that are being written. Their waiters wake when the senders are dropped.
    pending: Mutex<Waiters>,
    /// Numbers the temporary files.
    partial_count: AtomicU64,
}

impl<D: Disk> SnapshotStore<D> {
    pub(crate) fn new(disk: D, dir: PathBuf, conf_state: ConfState) -> Self {
        let (conf_state, pending) = (Mutex::new(conf_state), Mutex::default());
        Self { inner: Arc::new(Inner { disk, dir, conf_state, pending, partial_count: 0.into() }) }
    }

    fn pending(&self) -> MutexGuard<'_, Waiters> {
        self.inner.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock(&self) -> MutexGuard<'_, ConfState> {
        self.inner.conf_state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_conf_state(&self, conf_state: ConfState) {
        *self.lock() = conf_state;
    }

    /// Saves the state as of `boundary`, which [`crate::LogReader::boundary_before`] gave; durable on
    /// return. Blocks on the disk.
    ///
    /// # Errors
    /// When disk I/O fails. A full disk leaves the older snapshots as they were.
    pub fn save(&self, boundary: Boundary, state: &[u8]) -> Result<BoundarySnapshot, LogError> {
        let conf_state = self.lock().clone();
        let snapshot = BoundarySnapshot::new(boundary, &conf_state, state)?;
        self.put(&snapshot)?;
        Ok(snapshot)
    }

    /// Like [`SnapshotStore::save`], in two steps. Until the second ends, readers can tell the snapshot from one that
    /// will never exist. Never waits for the disk.
    pub fn begin(&self, boundary: Boundary) -> PendingSnapshot<D> {
        self.pending().entry(boundary.position).or_default();
        PendingSnapshot { store: self.clone(), boundary }
    }

    /// Whether the snapshot at a position has begun, and is neither written nor given up yet.
    pub fn is_pending(&self, position: Position) -> bool {
        self.pending().contains_key(&position)
    }

    /// Waits until the snapshot at a position is not pending.
    pub fn settled(&self, position: Position) -> impl Future<Output = ()> + Send + use<D> {
        let (sender, receiver) = oneshot::channel();
        if let Some(waiters) = self.pending().get_mut(&position) {
            waiters.retain(|waiter| !waiter.is_canceled());
            waiters.push(sender);
        }
        async move { receiver.await.unwrap_or(()) }
    }

    /// Begins to store a snapshot that a peer sends in pieces. Blocks on the disk.
    ///
    /// # Errors
    /// When disk I/O fails.
    pub fn receive(&self) -> Result<IncomingSnapshot, LogError> {
        match self.create_partial() {
            Err(LogError::NoSpace { .. }) => Ok(IncomingSnapshot::new(None)),
            file => Ok(IncomingSnapshot::new(Some(file?))),
        }
    }

    pub(crate) fn put(&self, snapshot: &BoundarySnapshot) -> Result<(), LogError> {
        self.copy(&snapshot.clone().into())
    }

    /// Gives a received snapshot its name. It may have that name from an earlier call.
    pub(crate) fn put_received(&self, received: &ReceivedSnapshot) -> Result<(), LogError> {
        match &received.partial {
            None => self.copy(&received.snapshot),
            Some(partial) if !files::exists(&self.inner.disk, &partial.path)? => Ok(()),
            Some(partial) => self.place(partial, received.snapshot.boundary().position),
        }
    }

    /// Undoes [`SnapshotStore::put_received`], so that it can be repeated.
    pub(crate) fn withdraw_received(&self, received: &ReceivedSnapshot) -> Result<(), LogError> {
        let (disk, dir) = (&self.inner.disk, &self.inner.dir);
        let path = files::snapshot_path(dir, received.snapshot.boundary().position.0);
        match &received.partial {
            Some(partial) if files::exists(disk, &path)? => {
                disk.rename(&path, &partial.path).during("rename", &path)?;
                files::sync_dir(disk, dir)
            }
            _ => files::remove_durably(disk, dir, &path),
        }
    }

    fn copy(&self, snapshot: &SnapshotFile) -> Result<(), LogError> {
        self.write(snapshot.boundary().position, |file| {
            snapshot.pieces().try_for_each(|piece| file.append(&piece?))?;
            file.sync()
        })
    }

    fn write(
        &self,
        position: Position,
        fill: impl Fn(&mut PartialFile) -> Result<(), LogError>,
    ) -> Result<(), LogError> {
        with_reserve(&self.inner.disk, &self.inner.dir, || {
            let mut file = self.create_partial()?;
            fill(&mut file)?;
            self.place(&file, position)
        })
    }

    fn create_partial(&self) -> Result<PartialFile, LogError> {
        let number = self.inner.partial_count.fetch_add(1, Ordering::Relaxed);
        PartialFile::create(
            &self.inner.disk,
            &files::partial_snapshot_path(&self.inner.dir, number),
        )
    }

    fn place(&self, file: &PartialFile, position: Position) -> Result<(), LogError> {
        let (disk, dir) = (&self.inner.disk, &self.inner.dir);
        let path = files::snapshot_path(dir, position.0);
        let _guard = self.lock();
        disk.rename(&file.path, &path).during("rename into place", &path)?;
        files::sync_dir(disk, dir)
    }

    /// Positions of the snapshots, ascending.
    ///
    /// # Errors
    /// When disk I/O fails.
    pub fn positions(&self) -> Result<Vec<Position>, LogError> {
        let dir = &self.inner.dir;
        let names = self.inner.disk.list(dir).during("list", dir)?;
        let position = |name: &String| match FileKind::of(name) {
            FileKind::Snapshot(position) => Some(Position(position)),
            _ => None,
        };
        Ok(names.iter().filter_map(position).collect())
    }

    /// Whether there is a snapshot at a position, readable or not.
    ///
    /// # Errors
    /// When disk I/O fails.
    pub fn contains(&self, position: Position) -> Result<bool, LogError> {
        files::exists(&self.inner.disk, &files::snapshot_path(&self.inner.dir, position.0))
    }

    /// Opens the snapshot at a position. Only its header is verified yet.
    ///
    /// # Errors
    /// `Corrupt` when the header fails validation.
    pub fn open(&self, position: Position) -> Result<Option<SnapshotFile>, LogError> {
        if !self.contains(position)? {
            return Ok(None);
        }
        match SnapshotFile::open(&self.inner.disk, &self.inner.dir, position.0) {
            // Compaction has just removed it.
            Err(LogError::Io { .. }) if !self.contains(position)? => Ok(None),
            opened => opened.map(Some),
        }
    }

    /// Like [`SnapshotStore::open`], but verifies the whole snapshot.
    ///
    /// # Errors
    /// `Corrupt` when the file fails validation.
    pub fn verified(&self, position: Position) -> Result<Option<SnapshotFile>, LogError> {
        self.open(position)?.map(|snapshot| snapshot.verify().map(|_| snapshot)).transpose()
    }

    /// The snapshot at a position, in memory.
    ///
    /// # Errors
    /// `Corrupt` when the file fails validation.
    pub fn at(&self, position: Position) -> Result<Option<BoundarySnapshot>, LogError> {
        self.open(position)?.as_ref().map(SnapshotFile::read).transpose()
    }

    /// Reads the encoded snapshot at a position in the background.
    ///
    /// # Errors
    /// `Corrupt` when the file fails validation.
    pub fn fetch(
        &self,
        position: Position,
    ) -> impl Future<Output = Result<Option<Bytes>, LogError>> + Send + 'static {
        let store = self.clone();
        let read = self.inner.disk.offload(Lane::Prepare, move || store.at(position));
        async move {
            let found = read.await.unwrap_or(Err(LogError::Closed))?;
            Ok(found.map(|snapshot| snapshot.encoded))
        }
    }

    /// Returns the newest readable snapshot, skipping corrupt ones.
    ///
    /// # Errors
    /// When disk I/O fails.
    pub fn latest(&self) -> Result<Option<BoundarySnapshot>, LogError> {
        self.newest(|_| true)?.as_ref().map(SnapshotFile::read).transpose()
    }

    /// Returns the boundary of the newest readable snapshot at or below `position`. The log can be compacted up to
    /// there if nothing before `position` is needed. Blocks on the disk.
    ///
    /// # Errors
    /// When disk I/O fails.
    pub fn boundary_at_or_below(&self, position: Position) -> Result<Option<Boundary>, LogError> {
        let positions = self.positions()?.into_iter().filter(|at| *at <= position);
        Ok(self.newest_of(positions, |_| true)?.map(|snapshot| snapshot.boundary()))
    }

    /// Returns the newest intact snapshot whose boundary is wanted. Blocks on the disk.
    ///
    /// # Errors
    /// When disk I/O fails.
    pub fn newest(
        &self,
        is_wanted: impl Fn(Boundary) -> bool,
    ) -> Result<Option<SnapshotFile>, LogError> {
        self.newest_of(self.positions()?.into_iter(), is_wanted)
    }

    fn newest_of(
        &self,
        positions: impl DoubleEndedIterator<Item = Position>,
        is_wanted: impl Fn(Boundary) -> bool,
    ) -> Result<Option<SnapshotFile>, LogError> {
        let verified = |at| match self.open(at)? {
            Some(found) if is_wanted(found.boundary()) => found.verify().map(|_| Some(found)),
            _ => Ok(None),
        };
        for at in positions.rev() {
            match verified(at) {
                Ok(None) => {}
                Err(error @ LogError::Corrupt { .. }) => {
                    tracing::warn!(%error, "skipping a corrupt snapshot");
                }
                found => return found,
            }
        }
        Ok(None)
    }

    /// Removes the snapshots from `position` on that cover later entries than `index`.
    ///
    /// # Errors
    /// When disk I/O fails.
    pub fn remove_later(&self, position: Position, index: LogIndex) -> Result<(), LogError> {
        for later in self.positions()?.into_iter().filter(|later| *later >= position) {
            // Unreadable snapshots are removed too.
            if !matches!(self.verified(later), Ok(Some(found)) if found.boundary().index <= index) {
                let path = files::snapshot_path(&self.inner.dir, later.0);
                files::remove_if_exists(&self.inner.disk, &path)?;
            }
        }
        files::sync_dir(&self.inner.disk, &self.inner.dir)
    }

    /// Removes the snapshots below `position`.
    pub(crate) fn remove_below(
        &self,
        position: Position,
        room: SpaceUrgency,
    ) -> Result<(), LogError> {
        let (disk, _guard) = (&self.inner.disk, self.lock());
        let is_large = |it: SnapshotFile| it.bytes() > SNAPSHOT_PIECE_BYTES as u64;
        for old in self.positions()?.into_iter().filter(|old| *old < position) {
            let path = files::snapshot_path(&self.inner.dir, old.0);
            match room {
                SpaceUrgency::NotAwaited if self.open(old).ok().flatten().is_some_and(is_large) => {
                    disk.remove_gradually(&path).during("remove", &path)?;
                }
                _ => drop(files::remove_if_exists(disk, &path)?),
            }
        }
        files::sync_dir(&self.inner.disk, &self.inner.dir)
    }
}

/// A snapshot that is about to be written; see [`SnapshotStore::begin`]. Dropping it ends that promise.
pub struct PendingSnapshot<D: Disk> {
    store: SnapshotStore<D>,
    boundary: Boundary,
}

impl<D: Disk> PendingSnapshot<D> {
    /// Writes the snapshot; durable on return. Blocks on the disk.
    ///
    /// # Errors
    /// When disk I/O fails. A full disk leaves the older snapshots as they were.
    pub fn write(self, state: &dyn SnapshotState) -> Result<Boundary, LogError> {
        let (store, boundary) = (&self.store, self.boundary);
        let conf_state = store.lock().clone();
        store.write(boundary.position, |file| file.fill(boundary, &conf_state, state))?;
        Ok(boundary)
    }
}

impl<D: Disk> Drop for PendingSnapshot<D> {
    fn drop(&mut self) {
        let waiters = self.store.pending().remove(&self.boundary.position);
        drop(waiters);
    }
}
