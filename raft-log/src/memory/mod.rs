//! The log's in-memory state, shared by the writer, the readers and the disk's two background threads.
//!
//! Lock order: `background`, `persist`, `next`, `table`, then `unwritten` or `checksums`. `background` is held during a
//! preallocation step, `persist` during a group sync, and the others only briefly.

pub(crate) mod checksums;
pub(crate) mod damaged;
pub(crate) mod given_up;
pub(crate) mod group_size;
pub(crate) mod idle_detector;
pub(crate) mod readers;
mod report;
pub(crate) mod spares;
pub(crate) mod suspect;
pub(crate) mod table;
pub(crate) mod tail;
pub(crate) mod wanted;

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{
    Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard,
};

use crate::disk::Disk;
use crate::error::LogError;
use crate::files::group::{GroupWriter, PendingWrite};
use crate::files::hard_state::{HardStateFile, HardStateValue};
use crate::files::segment::{Segment, SyncMarker};
use crate::files::snapshot_store::SnapshotStore;
use crate::memory::checksums::ChecksumCache;
use crate::memory::group_size::GroupSize;
use crate::memory::idle_detector::IdleDetector;
use crate::memory::readers::ReadAheadWindows;
use crate::memory::spares::Spares;
use crate::memory::table::{Located, Table, TableSegment};
use crate::types::LogIndex;

/// The checksum cache may use the tail cache's memory budget divided by this, and at least `CHECKSUMS_BYTES_MIN`. With
/// a 64 MiB tail it covers up to 4 GiB of log.
const CHECKSUMS_PER_TAIL: usize = 4;
const CHECKSUMS_BYTES_MIN: usize = 1 << 20;

/// State of what is durable; locked while a group sync runs.
pub(crate) struct Persist<D: Disk> {
    pub(crate) hard_state: HardStateFile<D::File>,
    /// Sequence number of the sync batch whose hard state was staged last.
    pub(crate) hard_state_number: u64,
    /// Hard state for the next durable batch to store. Its own batch may have failed on a full disk.
    pub(crate) staged: Option<HardStateValue>,
    /// How far the log is durable.
    pub(crate) durable: SyncMarker,
    /// The durable position recorded in the newest segment trailer.
    pub(crate) witnessed: SyncMarker,
    /// Changes on every truncation, so that a sync started earlier cannot mark later entries as durable.
    pub(crate) epoch: u64,
    pub(crate) writer: GroupWriter<D>,
}

/// The segment after the active one.
pub(crate) struct NextSegment<D: Disk> {
    /// Start position of the next segment. A preallocation job that expects another value is stale and does nothing.
    pub(crate) start: u64,
    /// The segment, if it has been precreated.
    pub(crate) segment: Option<Arc<Segment<D>>>,
}

pub(crate) struct Shared<D: Disk> {
    pub(crate) disk: D,
    pub(crate) dir: PathBuf,
    pub(crate) segment_bytes: u64,
    pub(crate) prepare_ahead_bytes: u64,
    table: RwLock<Table<D>>,
    persist: Mutex<Persist<D>>,
    /// Appended entries that are waiting to be written.
    unwritten: Mutex<Vec<PendingWrite<D>>>,
    /// The position up to which the log is written to files. Decreases only on truncation.
    pub(crate) written_position: AtomicU64,
    /// Whether the sync markers in the trailers lag the durable position.
    pub(crate) unwitnessed: AtomicBool,
    /// A copy of `Persist::durable.position` that needs no lock.
    pub(crate) durable_position: AtomicU64,
    background: Mutex<()>,
    /// Requests that running preallocation stop early.
    pub(crate) interrupt: AtomicBool,
    /// Whether a preallocation job is queued and has not started.
    pub(crate) preparing: AtomicBool,
    pub(crate) next: Mutex<NextSegment<D>>,
    pub(crate) spares: Spares<D>,
    pub(crate) idle_detector: IdleDetector,
    pub(crate) group_size: GroupSize,
    /// Space reserved for essential writes on a full disk. Zero makes a full disk fatal.
    pub(crate) reserve_bytes: AtomicU64,
    /// Whether the reserve file exists.
    pub(crate) reserved: AtomicBool,
    /// The disk-full error, while no space can be allocated ahead of the tail.
    pub(crate) no_space: Mutex<Option<LogError>>,
    failure: OnceLock<LogError>,
    /// How often an entry was found damaged.
    pub(crate) damages: AtomicU64,
    /// Called when an entry is found damaged.
    pub(crate) on_damage: OnceLock<Box<dyn Fn() + Send + Sync>>,
    /// The directory has a note of pages that could not be read.
    pub(crate) noted: AtomicBool,
    pub(crate) snapshots: SnapshotStore<D>,
    /// Whether the snapshot at the log's start is unreadable and not yet repaired.
    pub(crate) snapshot_lost: AtomicBool,
    pub(crate) closed: AtomicBool,
    readers: Mutex<ReadAheadWindows>,
    checksums: Mutex<ChecksumCache>,
}

/// Takes a lock, ignoring poisoning. A partial update left by a panic is harmless, because every failed disk write was
/// already latched as fatal.
fn held<'a, T>(lock: &'a Mutex<T>) -> MutexGuard<'a, T> {
    lock.lock().unwrap_or_else(PoisonError::into_inner)
}

impl<D: Disk> Shared<D> {
    pub(crate) fn new(
        disk: D,
        dir: PathBuf,
        prepare_ahead_bytes: u64,
        table: Table<D>,
        hard_state: HardStateFile<D::File>,
        snapshots: SnapshotStore<D>,
    ) -> Self {
        let last = table.segments.last().expect("a log has a segment");
        let next = NextSegment { start: last.segment.end(), segment: None };
        let durable = SyncMarker { position: table.end.position.0, index: table.end.index.0 };
        let checksums_bytes = table.tail.memory_bytes_max() / CHECKSUMS_PER_TAIL;
        Self {
            disk,
            dir,
            segment_bytes: table.segment_bytes,
            prepare_ahead_bytes,
            table: RwLock::new(table),
            persist: Mutex::new(Persist {
                hard_state,
                hard_state_number: 0,
                staged: None,
                durable,
                witnessed: SyncMarker::default(),
                epoch: 0,
                writer: GroupWriter::new(),
            }),
            unwritten: Mutex::new(Vec::new()),
            written_position: AtomicU64::new(durable.position),
            unwitnessed: AtomicBool::new(false),
            durable_position: AtomicU64::new(durable.position),
            background: Mutex::new(()),
            interrupt: AtomicBool::new(false),
            preparing: AtomicBool::new(false),
            next: Mutex::new(next),
            spares: Spares::none(),
            idle_detector: IdleDetector::default(),
            group_size: GroupSize::default(),
            reserve_bytes: AtomicU64::new(0),
            reserved: AtomicBool::new(false),
            no_space: Mutex::new(None),
            failure: OnceLock::new(),
            damages: AtomicU64::new(0),
            on_damage: OnceLock::new(),
            noted: AtomicBool::new(false),
            snapshots,
            snapshot_lost: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            readers: Mutex::new(ReadAheadWindows::default()),
            checksums: Mutex::new(ChecksumCache::new(checksums_bytes.max(CHECKSUMS_BYTES_MIN))),
        }
    }

    pub(crate) fn table(&self) -> RwLockReadGuard<'_, Table<D>> {
        self.table.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn table_mut(&self) -> RwLockWriteGuard<'_, Table<D>> {
        self.table.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locates entry `index`. The table lock is not held during disk I/O.
    pub(crate) fn locate(&self, index: u64) -> Result<Located, LogError> {
        let place = self.table().place_of(index)?;
        place.look()
    }

    /// Calls `look` with the segment that holds `position`, and with the end of its data and padding. The table is
    /// locked meanwhile only if memory holds all records of the segment.
    pub(crate) fn with_segment<R>(
        &self,
        position: u64,
        look: impl FnOnce(&TableSegment<D>, u64) -> R,
    ) -> Option<R> {
        let table = self.table();
        let held = table.segment_at(position)?;
        let end = held.segment.end().min(table.end.position.0);
        let Some(sealed) = held.if_sealed() else { return Some(look(held, end)) };
        drop(table);
        Some(look(&sealed, end))
    }

    pub(crate) fn persist(&self) -> MutexGuard<'_, Persist<D>> {
        held(&self.persist)
    }

    pub(crate) fn unwritten(&self) -> MutexGuard<'_, Vec<PendingWrite<D>>> {
        held(&self.unwritten)
    }

    pub(crate) fn next(&self) -> MutexGuard<'_, NextSegment<D>> {
        held(&self.next)
    }

    pub(crate) fn no_space(&self) -> MutexGuard<'_, Option<LogError>> {
        held(&self.no_space)
    }

    pub(crate) fn readers(&self) -> MutexGuard<'_, ReadAheadWindows> {
        held(&self.readers)
    }

    pub(crate) fn checksums(&self) -> MutexGuard<'_, ChecksumCache> {
        held(&self.checksums)
    }

    /// Takes the background lock, waiting for any running preallocation.
    pub(crate) fn background(&self) -> MutexGuard<'_, ()> {
        held(&self.background)
    }

    /// Interrupts running preallocation, and blocks it while the guard lives.
    pub(crate) fn pause_background(&self) -> MutexGuard<'_, ()> {
        self.interrupt.store(true, Ordering::Relaxed);
        let guard = self.background();
        self.interrupt.store(false, Ordering::Relaxed);
        guard
    }

    /// Returns the latched error if the log no longer accepts writes.
    pub(crate) fn check_writable(&self) -> Result<(), LogError> {
        match self.failure.get() {
            Some(error) => Err(error.clone()),
            None => Ok(()),
        }
    }

    /// Latches an error permanently, because the state on disk is now unknown.
    pub(crate) fn latch<T>(&self, result: Result<T, LogError>) -> Result<T, LogError> {
        if let Err(error) = &result
            && self.failure.set(error.clone()).is_ok()
        {
            tracing::error!(dir = %self.dir.display(), %error, "the log accepts no further writes");
        }
        result
    }

    /// Like [`Self::latch`], but does not latch a recoverable disk-full error.
    pub(crate) fn latch_unless_recoverable<T>(
        &self,
        result: Result<T, LogError>,
    ) -> Result<T, LogError> {
        match result {
            Err(error) if self.is_recoverable(&error) => {
                self.report_no_space(&error);
                Err(error)
            }
            result => self.latch(result),
        }
    }

    /// The last entry that this member knows to be committed, and will still know after any crash.
    pub(crate) fn known_committed(&self) -> LogIndex {
        LogIndex(self.persist().hard_state.durable().commit)
    }
}
