//! Raft's pending asynchronous reads, and their results.
//!
//! Invariants: a result passed to Raft matches the current log, because reads requested before a truncation are
//! discarded. The number of pending reads is bounded, and each is bounded by Raft's message size limit.

use std::sync::{Mutex, MutexGuard, PoisonError};

use raft::GetEntriesContext;
use raft::eraftpb::{Entry, Snapshot};

use crate::error::LogError;
use crate::types::Position;

/// Maximum number of pending reads; more than a group has members. Raft retries requests that did not fit.
const PENDING_READS_MAX: usize = 16;
/// Maximum number of waiters per pending read. Raft repeats its request with each proposal.
const WAITERS_MAX: usize = 16;

/// An asynchronous read requested by Raft.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Wanted {
    pub(crate) what: ReadKind,
    /// The log's truncation epoch at the time of the request.
    epoch: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ReadKind {
    /// Entries from `first` on.
    Entries { first: u64, max_bytes: u64 },
    /// The snapshot at the log's start.
    Snapshot { position: Position, with_data: bool },
}

/// The waiter for an asynchronous read, which determines how Raft is resumed.
#[derive(Debug)]
pub enum Asker {
    /// Entries for a follower. Raft is resumed by [`raft::RawNode::on_entries_fetched`].
    Entries(GetEntriesContext),
    /// A snapshot for the member with this id. Raft must retry sending to that member.
    Snapshot(u64),
}

/// The result of an asynchronous read for Raft.
pub struct Brought {
    pub(crate) wanted: Wanted,
    pub(crate) found: Result<ReadData, LogError>,
}

#[derive(Clone)]
pub(crate) enum ReadData {
    Entries(Vec<Entry>),
    Snapshot(Snapshot),
}

struct PendingRead {
    wanted: Wanted,
    /// Whether the read has started.
    begun: bool,
    askers: Vec<Asker>,
}

#[derive(Default)]
struct PendingReadsState {
    asked: Vec<PendingRead>,
    offered: Option<(Wanted, ReadData)>,
}

/// Raft's pending reads. The mutex is needed only because Raft calls through a shared reference.
#[derive(Default)]
pub(crate) struct PendingReads(Mutex<PendingReadsState>);

impl PendingReads {
    fn notes(&self) -> MutexGuard<'_, PendingReadsState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a read request and its waiter.
    pub(crate) fn ask(&self, what: ReadKind, epoch: u64, asker: Asker) {
        let wanted = Wanted { what, epoch };
        let mut notes = self.notes();
        if let Some(asked) = notes.asked.iter_mut().find(|asked| asked.wanted == wanted) {
            if asked.askers.len() < WAITERS_MAX {
                asked.askers.push(asker);
            }
        } else if notes.asked.len() < PENDING_READS_MAX {
            notes.asked.push(PendingRead { wanted, begun: false, askers: vec![asker] });
        }
    }

    /// Returns the result for a request, if it is available.
    pub(crate) fn offered(&self, what: ReadKind) -> Option<ReadData> {
        let notes = self.notes();
        let (_, found) = notes.offered.as_ref().filter(|(wanted, _)| wanted.what == what)?;
        // Clone, because another follower may need the same data.
        Some(found.clone())
    }

    /// Returns the read requests registered since the last call.
    pub(crate) fn take(&self) -> Vec<Wanted> {
        let mut notes = self.notes();
        let new = notes.asked.iter_mut().filter(|asked| !asked.begun);
        new.map(|asked| {
            asked.begun = true;
            asked.wanted
        })
        .collect()
    }

    /// Makes a read result available, if it was requested in the current epoch. Returns its waiters.
    pub(crate) fn offer(&self, brought: Brought, epoch: u64) -> Result<Vec<Asker>, LogError> {
        let Brought { wanted, found } = brought;
        let mut notes = self.notes();
        let at = notes.asked.iter().position(|asked| asked.wanted == wanted);
        let askers = at.map(|at| notes.asked.swap_remove(at).askers).unwrap_or_default();
        notes.offered = None;
        match found {
            Ok(found) if wanted.epoch == epoch => notes.offered = Some((wanted, found)),
            Err(error @ LogError::Io { .. }) => return Err(error),
            // The log has changed, or corruption is being repaired. Raft will retry soon.
            Ok(_) | Err(_) => return Ok(Vec::new()),
        }
        Ok(askers)
    }

    /// Drops the available read result.
    pub(crate) fn withdraw(&self) {
        self.notes().offered = None;
    }
}
