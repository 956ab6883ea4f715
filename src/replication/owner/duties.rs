//! What the owner remembers of its duties between two turns. The files that carry the duties out extend `Owner`.

use std::sync::Arc;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use raft_log::{Brought, Disk, GroupMembers, LogError, MembersFile};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use crate::change::Reconfiguration;
use crate::handle::ChangeReply;
use crate::machine::Refusal;

/// Reads under way. The log bounds their number.
#[derive(Default)]
pub(super) struct Fetches(pub(super) FuturesUnordered<JoinHandle<Brought>>);

impl Fetches {
    /// Completes with the next read that ends, and never when none runs. Cancel safe.
    pub async fn next(&mut self) -> Result<Brought, LogError> {
        match self.0.next().await {
            Some(brought) => brought.map_err(|_| LogError::Closed),
            None => std::future::pending().await,
        }
    }
}

/// The entry with which a proposed id is committed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Naming {
    pub(super) term: u64,
    pub(super) index: u64,
}

/// A term in which this member leads.
#[derive(Debug, Clone, Copy)]
pub(super) struct Leading {
    pub term: u64,
    /// Index of the empty entry that opens the term.
    pub first_index: u64,
    /// The first entry of the term is applied, and the sequencer has begun the term.
    pub serving: bool,
}

/// A handover that is in progress.
pub(super) struct Transfer {
    pub(super) to: u64,
    pub(super) reply: Option<oneshot::Sender<Result<u64, Refusal>>>,
    pub(super) deadline: Instant,
}

impl Transfer {
    /// Reports that the handover failed.
    pub fn fail(self, refusal: Refusal) {
        if let Some(reply) = self.reply {
            let _ = reply.send(Err(refusal));
        }
    }
}

/// The group's members, as the owner keeps them.
pub(super) struct Members<D: Disk> {
    /// The membership that raft has.
    pub current: Arc<GroupMembers>,
    pub(super) file: MembersFile<D>,
    /// After the disk was full, the file is not written before this time.
    pub(super) store_at: Option<Instant>,
    pub(super) asked: Option<(Reconfiguration, ChangeReply)>,
    /// The term and the version of this member's last proposal.
    pub(super) proposed: (u64, u64),
    pub(super) poll_at: Instant,
    /// The commit index at the last look of this change.
    pub(super) committed_before: Option<u64>,
}

impl<D: Disk> Members<D> {
    pub fn new(current: Arc<GroupMembers>, file: MembersFile<D>, now: Instant) -> Self {
        Members {
            current,
            file,
            store_at: None,
            asked: None,
            proposed: (0, 0),
            poll_at: now,
            committed_before: None,
        }
    }

    /// Keeps a request until raft can take a proposal.
    pub fn ask(&mut self, change: Reconfiguration, reply: ChangeReply) {
        if let Some((_, earlier)) = self.asked.replace((change, reply)) {
            let _ = earlier.send(Err(Refusal::Overloaded.into()));
        }
    }
}
