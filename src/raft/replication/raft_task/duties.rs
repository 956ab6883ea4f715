//! State that the Raft task keeps between loop iterations. The logic is in the sibling modules that extend `RaftTask`.

use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use raft_log::{Brought, Disk, GroupMembers, LogError, LogIndex, MembersFile};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::command::ChangeReply;
use crate::machine::Refusal;
use crate::membership::change::Reconfiguration;

/// Background log reads in progress. The log bounds their number.
#[derive(Default)]
pub(super) struct Fetches(pub(super) FuturesUnordered<JoinHandle<Brought>>);

impl Fetches {
    /// Waits for the next read to complete. Stays pending if there is none. Cancel safe.
    pub async fn next(&mut self) -> Result<Brought, LogError> {
        match self.0.next().await {
            Some(brought) => brought.map_err(|_| LogError::Closed),
            None => std::future::pending().await,
        }
    }
}

/// The entry whose commit also commits a proposed history id.
#[derive(Debug, Clone, Copy)]
pub(super) struct HistoryIdEntry {
    pub(super) term: u64,
    pub(super) index: u64,
}

/// A term in which this member leads.
#[derive(Debug, Clone, Copy)]
pub(super) struct Leading {
    pub term: u64,
    /// Index of the empty entry that opens the term.
    pub first_index: u64,
    pub phase: Phase,
}

/// The steps from an election to serving.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Phase {
    /// The first entry of the term is not applied yet.
    Elected,
    /// The sequencer has begun the term, and its opening proposal waits for room.
    Begun,
    /// The opening proposal is in the entry with this index, which is not applied yet.
    Opening(u64),
    /// The opening proposal, if there is one, is applied.
    Serving,
}

impl Leading {
    /// Returns whether the sequencer has begun the term.
    pub fn has_begun(&self) -> bool {
        self.phase != Phase::Elected
    }

    pub fn is_serving(&self) -> bool {
        self.phase == Phase::Serving
    }

    /// Returns the entry that must be applied before this leader can take its next step towards serving.
    pub fn awaited(&self) -> Option<LogIndex> {
        match self.phase {
            Phase::Elected => Some(LogIndex(self.first_index)),
            Phase::Opening(index) => Some(LogIndex(index)),
            Phase::Begun | Phase::Serving => None,
        }
    }
}

/// A leadership transfer in progress.
pub(super) struct Transfer {
    pub(super) to: u64,
    pub(super) reply: Option<oneshot::Sender<Result<u64, Refusal>>>,
    pub(super) deadline: Instant,
}

impl Transfer {
    /// Notifies the caller that the leadership transfer failed.
    pub fn fail(self, refusal: Refusal) {
        if let Some(reply) = self.reply {
            let _ = reply.send(Err(refusal));
        }
    }
}

/// The Raft task's membership state.
pub(super) struct Members<D: Disk> {
    /// The membership that raft is configured with.
    pub current: Arc<GroupMembers>,
    pub(super) file: MembersFile<D>,
    /// Earliest time to retry writing the membership file after a disk-full error.
    pub(super) store_at: Option<Instant>,
    /// When to try again to record that proofs are required, after the disk was full.
    pub(super) store_rule_at: Option<Instant>,
    pub(super) asked: Option<(Reconfiguration, ChangeReply)>,
    /// Term and version of the last membership that this member proposed.
    pub(super) proposed: (u64, u64),
    pub(super) poll_at: Instant,
    /// The commit index at the previous poll of the current membership change.
    pub(super) committed_before: Option<u64>,
}

impl<D: Disk> Members<D> {
    pub fn new(current: Arc<GroupMembers>, file: MembersFile<D>, now: Instant) -> Self {
        Members {
            current,
            file,
            store_at: None,
            store_rule_at: None,
            asked: None,
            proposed: (0, 0),
            poll_at: now,
            committed_before: None,
        }
    }

    /// Queues a membership change until raft can accept a proposal. Rejects any change queued earlier.
    pub fn ask(&mut self, change: Reconfiguration, reply: ChangeReply) {
        if let Some((_, earlier)) = self.asked.replace((change, reply)) {
            let _ = earlier.send(Err(Refusal::Overloaded.into()));
        }
    }
}
