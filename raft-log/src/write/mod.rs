//! The writing half of the log.
//!
//! [`Log`] belongs to the task that owns the Raft node. Slow work runs on the disk's two background threads. A disk
//! error is final: the log accepts no further writes.

mod append;
mod at_rest;
mod compact;
mod full_disk;
pub(crate) mod heard;
mod install;
pub(crate) mod persist;
mod prepare;
mod space;
mod spares;
mod truncate;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use raft::eraftpb::{ConfState, HardState};

use crate::disk::Disk;
use crate::entry::{place, stored_bytes};
use crate::error::LogError;
use crate::files::hard_state::HardStateValue;
use crate::files::heard::Claim;
use crate::files::history::HistoryFile;
use crate::files::members::MembersFile;
use crate::files::recovery_state::RecoveryState;
use crate::files::segment::{Segment, SyncMarker};
use crate::files::snapshot_store::SnapshotStore;
use crate::files::unsynced;
use crate::memory::Shared;
use crate::memory::wanted::PendingReads;
use crate::options::payload_bytes_max;
use crate::read::LogReader;
use crate::types::{LogIndex, Position, Term};
use crate::write::heard::HeardFile;
use crate::write::persist::{SyncTicket, WriteBatch, WriteBatchKind};
use crate::write::truncate::PendingTruncation;

/// Callback for read failures; see [`Log::on_read_failure`].
type ReadFailureHandler = Box<dyn Fn(&LogError) + Send + Sync>;

/// The log of one member of one group. Lives inside raft's `RawNode` as its storage.
pub struct Log<D: Disk> {
    pub(crate) shared: Arc<Shared<D>>,
    pub(crate) active: Arc<Segment<D>>,
    pub(crate) snapshots: SnapshotStore<D>,
    pub(crate) hard_state: HardStateValue,
    hard_state_staged: bool,
    recovery_state: RecoveryState,
    boot: String,
    pub(crate) conf_state: ConfState,
    pub(crate) epoch: u64,
    /// A pending truncation, whose entries' bytes are still in the file.
    cut: Option<PendingTruncation<D>>,
    groups: u64,
    pub(crate) on_read_failure: Option<ReadFailureHandler>,
    pub(crate) reads_beside_raft: bool,
    /// Whether the snapshots that Raft gets have their data.
    pub(crate) offers_snapshot_data: bool,
    pub(crate) wanted: PendingReads,
    /// The last field, so that the lock is released after everything else was dropped.
    _lock: Arc<D::Lock>,
}

impl<D: Disk> Log<D> {
    /// The log of a member whose directory was opened.
    pub(crate) fn new(
        shared: Arc<Shared<D>>,
        recovery_state: RecoveryState,
        conf_state: ConfState,
        boot: String,
        lock: Arc<D::Lock>,
    ) -> Self {
        let (active, start, end) = {
            let table = shared.table();
            (table.segments[table.segments.len() - 1].segment.clone(), table.start, table.end)
        };
        let mut hard_state = shared.persist().hard_state.durable();
        // The crash came after an entry of a newer term was written, but before the hard state. The member has not
        // voted in that term, or the term would have been persisted.
        if end.term.0 > hard_state.term {
            hard_state.term = end.term.0;
            hard_state.vote = 0;
        }
        hard_state.commit = hard_state.commit.max(start.index.0);
        tracing::info!(
            dir = %shared.dir.display(), last_index = %end.index, last_term = %end.term,
            tail = %end.position, term = hard_state.term, commit = hard_state.commit, "log opened"
        );
        Self {
            snapshots: shared.snapshots.clone(),
            shared,
            active,
            hard_state,
            hard_state_staged: true,
            recovery_state,
            boot,
            conf_state,
            epoch: 0,
            cut: None,
            groups: 0,
            on_read_failure: None,
            reads_beside_raft: false,
            offers_snapshot_data: true,
            wanted: PendingReads::default(),
            _lock: lock,
        }
    }

    /// Index of the last entry; that of the log's start when there is none.
    pub fn last_index(&self) -> LogIndex {
        self.shared.table().end.index
    }

    /// Term of the last entry; that of the log's start when there is none.
    pub fn last_term(&self) -> Term {
        self.shared.table().end.term
    }

    /// Returns the log's end position. The next entry starts there unless it rolls over to a new segment.
    pub fn tail(&self) -> Position {
        self.shared.table().end.position
    }

    /// The log's first position.
    pub fn first_position(&self) -> Position {
        self.shared.table().start.position
    }

    /// Returns the position that an entry with `payload_bytes` gets when the log ends at `at`.
    pub fn place(&self, at: Position, payload_bytes: usize) -> Position {
        Position(place(self.shared.segment_bytes, at.0, payload_bytes as u64))
    }

    /// Returns the end position of an entry with `payload_bytes` that starts at `header_position`.
    pub fn end_of(&self, header_position: Position, payload_bytes: usize) -> Position {
        Position(header_position.0 + stored_bytes(payload_bytes as u64))
    }

    /// Bytes that the newest entries keep in memory: their payloads, and [`ENTRY_MEMORY_BYTES`] for each.
    ///
    /// [`ENTRY_MEMORY_BYTES`]: crate::ENTRY_MEMORY_BYTES
    pub fn tail_bytes(&self) -> usize {
        self.shared.table().tail.memory_bytes()
    }

    /// Returns the tail cache's memory budget for entries already written to files. A single entry may exceed it.
    pub fn tail_bytes_max(&self) -> usize {
        self.shared.table().tail.memory_bytes_max()
    }

    /// The largest payload an entry may have.
    pub fn payload_bytes_max(&self) -> usize {
        payload_bytes_max(self.shared.segment_bytes)
    }

    /// Everything up to this index is durable here.
    pub fn durable_index(&self) -> LogIndex {
        LogIndex(self.shared.persist().durable.index)
    }

    /// A handle for reading from any thread.
    pub fn reader(&self) -> LogReader<D> {
        LogReader::new(self.shared.clone())
    }

    /// Returns the log's snapshot store.
    pub fn snapshots(&self) -> SnapshotStore<D> {
        self.snapshots.clone()
    }

    /// Stages raft's hard state; the next sync makes it durable.
    pub fn set_hard_state(&mut self, hard_state: HardState) {
        self.hard_state = HardStateValue {
            term: hard_state.term,
            vote: hard_state.vote,
            commit: hard_state.commit,
        };
        self.hard_state_staged = true;
    }

    /// Returns the recovery state: whether the directory still holds all of the member's votes and acknowledged
    /// entries.
    pub fn recovery_state(&self) -> RecoveryState {
        self.recovery_state
    }

    /// Sets the recovery state; durable on return. Entries and hard state that justify a later state must be durable
    /// first.
    ///
    /// # Errors
    /// When disk I/O fails. All errors are fatal, except `NoSpace` in a log that keeps a reserve.
    pub fn set_recovery_state(&mut self, recovery_state: RecoveryState) -> Result<(), LogError> {
        self.shared.check_writable()?;
        let shared = &self.shared;
        let stored = shared.write_with_reserve(|| recovery_state.store(&shared.disk, &shared.dir));
        shared.latch_unless_recoverable(stored)?;
        self.recovery_state = recovery_state;
        Ok(())
    }

    /// The file that names the group's members once they have changed.
    pub fn members_file(&self) -> MembersFile<D> {
        MembersFile::new(self.shared.disk.clone(), &self.shared.dir)
    }

    /// The file that names the history to which this log belongs.
    pub fn history_file(&self) -> HistoryFile<D> {
        HistoryFile::new(self.shared.disk.clone(), &self.shared.dir)
    }

    /// Returns the term and last index that this member may report to peers once everything appended and staged is
    /// durable.
    pub fn claim(&self) -> Claim {
        let end = self.shared.table().end;
        Claim::of(self.hard_state.term, end.term.0, end.index.0)
    }

    /// Returns the file that records each peer's reported term and last index.
    pub fn heard_file(&self) -> HeardFile<D> {
        HeardFile::new(self.shared.clone())
    }

    /// Notes whether, from now on, the member acknowledges entries before they are synced. Call this at every
    /// start, and with `false` only when everything appended is synced. Durable on return.
    ///
    /// # Errors
    /// When disk I/O fails. All errors are fatal, except `NoSpace` in a log that keeps a reserve.
    pub fn answer_unsynced(&mut self, unsynced: bool) -> Result<(), LogError> {
        self.shared.check_writable()?;
        let shared = &self.shared;
        let noted = shared.write_with_reserve(|| match unsynced {
            true => unsynced::begin(&shared.disk, &shared.dir, &self.boot),
            false => unsynced::end(&shared.disk, &shared.dir),
        });
        shared.latch_unless_recoverable(noted)
    }

    /// Starts making durable what was appended and staged so far, on the log's own thread.
    pub fn begin_sync(&mut self) -> SyncTicket {
        self.begin(WriteBatchKind::Durable)
    }

    /// Starts writing the appended entries without fsync, so that they survive a process crash but not a power loss.
    /// The staged hard state waits for the next sync.
    pub fn begin_write(&mut self) -> SyncTicket {
        self.begin(WriteBatchKind::Written)
    }

    /// Starts making the staged hard state durable, without the entries: a full disk may have no room for those.
    pub fn begin_hard_state_sync(&mut self) -> SyncTicket {
        self.begin(WriteBatchKind::HardState)
    }

    fn begin(&mut self, kind: WriteBatchKind) -> SyncTicket {
        let end = self.shared.table().end;
        let staged = kind != WriteBatchKind::Written && std::mem::take(&mut self.hard_state_staged);
        self.groups += 1;
        self.shared.begin_group(WriteBatch {
            number: self.groups,
            epoch: self.epoch,
            end: SyncMarker { position: end.position.0, index: end.index.0 },
            hard_state: staged.then_some(self.hard_state),
            kind,
        })
    }

    /// Returns whether the sync marker lags, so that even an empty sync would help recovery distinguish corruption from
    /// a torn tail. Call this when the log is idle.
    pub fn wants_sync_at_rest(&self) -> bool {
        self.shared.unwitnessed.load(Ordering::Acquire)
    }
}

impl<D: Disk> Drop for Log<D> {
    /// Makes queued jobs fail as closed and waits for running ones, so that nothing writes after the directory lock is
    /// released.
    fn drop(&mut self) {
        self.shared.closed.store(true, Ordering::Release);
        drop(self.shared.pause_background());
        drop(self.shared.persist());
    }
}
