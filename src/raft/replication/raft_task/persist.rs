//! Holds outgoing Raft messages until the state they acknowledge is persisted.
//!
//! Invariant: messages are sent in `Ready` order, each after a sync that started after its `Ready` was written. No
//! message carries a term or vote that is not durable.

use std::collections::VecDeque;
use std::pin::Pin;

use futures_util::Future;
use raft::eraftpb;
use raft_log::LogError;
use tokio::time::{Duration, Instant};

/// Interval of background fsyncs, for writes that need no immediate fsync.
const BACKGROUND_SYNC: Duration = Duration::from_millis(500);

/// An fsync in progress.
pub(super) type Sync = Pin<Box<dyn Future<Output = Result<(), LogError>> + Send>>;

/// The durability that a `Ready` needs before its messages are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Durability {
    /// The `Ready` has no writes.
    Nothing,
    /// The entries are written to a file. Enough for a group with asynchronous flush.
    Written,
    /// The entries are synced.
    Durable,
}

/// The held messages of one `Ready`.
struct Waiting {
    number: u64,
    need: Durability,
    messages: Vec<eraftpb::Message>,
}

/// The messages that a completed sync releases for sending.
pub(super) struct Released {
    /// The term that is durable now.
    pub term: u64,
    /// Every `Ready` up to this number is persisted.
    pub number: u64,
    /// Messages to send now.
    pub messages: Vec<eraftpb::Message>,
    /// When the sync began, if it made anything durable.
    pub began: Option<Instant>,
}

/// Tracks each `Ready` that is written but not yet durable.
pub(super) struct Persist {
    waiting: VecDeque<Waiting>,
    /// The sync in progress, with the last `Ready` number and the term that it covers.
    syncing: Option<(Sync, u64, u64)>,
    /// Whether data was appended after the latest fsync started.
    dirty: bool,
    /// The last sync failed because the disk is full.
    lacks_space: bool,
    /// Writes are paused until the next free-space check.
    held: bool,
    /// When the running sync began, if it makes something durable.
    began: Option<Instant>,
    next_background_sync: Instant,
}

impl Persist {
    /// Creates an idle tracker.
    pub fn new(now: Instant) -> Self {
        Persist {
            waiting: VecDeque::new(),
            syncing: None,
            dirty: false,
            lacks_space: false,
            held: false,
            began: None,
            next_background_sync: now + BACKGROUND_SYNC,
        }
    }

    /// Whether a background sync is due.
    pub fn is_overdue(&self, now: Instant) -> bool {
        now >= self.next_background_sync && self.is_free()
    }

    /// Returns whether no messages are held, so that a `Ready` without writes can send its messages immediately.
    pub fn is_clear(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Whether a sync is under way.
    pub fn is_syncing(&self) -> bool {
        self.syncing.is_some()
    }

    /// The write or sync that has to start now, if any.
    pub fn wanted(&self) -> Durability {
        let needs = self.waiting.iter().map(|waiting| waiting.need);
        needs.max().filter(|_| self.is_free()).unwrap_or(Durability::Nothing)
    }

    /// Whether a sync may begin.
    pub fn is_free(&self) -> bool {
        self.syncing.is_none() && !self.held
    }

    /// Whether the last sync failed because the disk is full.
    pub fn lacks_space(&self) -> bool {
        self.lacks_space
    }

    /// Allows the next attempt after the disk was full.
    pub fn try_again(&mut self) {
        self.held = false;
    }

    /// Whether anything was appended since the last sync began.
    pub fn is_dirty(&self) -> bool {
        self.dirty
    }

    /// Records that unsynced data was appended.
    pub fn mark_dirty(&mut self) {
        self.dirty = true;
    }

    /// Queues the messages of a `Ready` after the earlier ones.
    pub fn push(&mut self, number: u64, need: Durability, messages: Vec<eraftpb::Message>) {
        let last = self.waiting.back();
        debug_assert!(last.is_none_or(|last| last.number < number), "readies wait in their order");
        self.waiting.push_back(Waiting { number, need, messages });
    }

    /// Tracks a newly started fsync or write that covers everything appended so far. `term` is durable when it
    /// completes.
    pub fn begin(&mut self, sync: Sync, kind: Durability, term: u64) {
        assert!(self.syncing.is_none(), "one sync at a time");
        debug_assert!(kind != Durability::Nothing, "a sync writes or syncs something");
        let covered = self.waiting.back().map_or(0, |last| last.number);
        self.syncing = Some((sync, covered, term));
        if kind == Durability::Durable {
            let now = Instant::now();
            self.dirty = false;
            self.began = Some(now);
            self.next_background_sync = now + BACKGROUND_SYNC;
        }
    }

    /// Discards all waiting messages.
    pub fn discard_messages(&mut self) {
        self.waiting.iter_mut().for_each(|waiting| waiting.messages.clear());
    }

    /// Waits for the running sync, or stays pending if there is none. Cancel safe. After a disk-full error, the next
    /// sync retries the same data.
    pub async fn finished(&mut self) -> Result<Released, LogError> {
        let Some((sync, covered, term)) = &mut self.syncing else {
            return std::future::pending().await;
        };
        let (covered, term) = (*covered, *term);
        let result = sync.as_mut().await;
        self.syncing = None;
        self.lacks_space = matches!(result, Err(LogError::NoSpace { .. }));
        self.held = self.lacks_space;
        self.dirty |= self.lacks_space;
        result?;
        let began = self.began.take();
        let mut released = Released { term, number: 0, messages: Vec::new(), began };
        while let Some(next) = self.waiting.front() {
            if next.number > covered && next.need != Durability::Nothing {
                break;
            }
            if let Some(next) = self.waiting.pop_front() {
                released.number = next.number;
                released.messages.extend(next.messages);
            }
        }
        Ok(released)
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    fn message(index: u64) -> Vec<eraftpb::Message> {
        vec![eraftpb::Message { index, ..eraftpb::Message::default() }]
    }

    #[tokio::test]
    async fn an_fsync_releases_only_raft_messages_that_depend_on_no_later_write() {
        let mut persist = Persist::new(Instant::now());
        persist.push(1, Durability::Durable, message(1));
        persist.mark_dirty();
        assert_eq!(persist.wanted(), Durability::Durable);
        persist.begin(Box::pin(async { Ok(()) }), Durability::Durable, 7);
        assert_eq!((persist.wanted(), persist.is_dirty()), (Durability::Nothing, false));
        persist.push(2, Durability::Nothing, message(2));
        persist.push(3, Durability::Written, message(3));
        persist.push(4, Durability::Nothing, message(4));
        persist.mark_dirty();
        let released = persist.finished().await.unwrap();
        let indices: Vec<u64> = released.messages.iter().map(|message| message.index).collect();
        assert_eq!((released.term, released.number, indices), (7, 2, vec![1, 2]));
        assert!(persist.wanted() == Durability::Written && !persist.is_clear());
        persist.begin(Box::pin(async { Ok(()) }), Durability::Written, 7);
        assert_eq!(persist.finished().await.unwrap().number, 4);
        assert!(persist.is_clear() && persist.wanted() == Durability::Nothing);
        assert!(persist.is_dirty(), "what is only written is still to be synced");
    }
}
