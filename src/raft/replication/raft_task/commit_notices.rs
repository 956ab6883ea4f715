//! How followers learn of a commit: with the next entry, or by a heartbeat when no entry follows soon.
//!
//! Raft would announce every commit by separate messages. Under load that would add two messages to each follower and
//! two answers for every entry, although the next entry carries the commit index a moment later.
//!
//! Invariant: while this member leads, it announces a commit within [`NOTICE_DELAY_MAX`]. This delays no client,
//! because no client waits for a follower's state.

use raft::eraftpb::{Message, MessageType};
use tokio::time::{Duration, Instant};

/// How long a new commit index waits to be piggybacked on an append before a heartbeat announces it.
const NOTICE_DELAY_MAX: Duration = Duration::from_millis(5);

/// Tracks the commit index last sent to the followers.
#[derive(Debug, Default)]
pub(super) struct CommitNotices {
    told: u64,
    due: Option<Instant>,
}

impl CommitNotices {
    /// Records a message that is about to be sent.
    pub fn sent(&mut self, message: &Message) {
        if message.get_msg_type() == MessageType::MsgAppend {
            self.told = self.told.max(message.commit);
        }
    }

    /// When to call [`CommitNotices::is_overdue`] again.
    pub fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Whether the leader must announce this commit index now. If so, it counts as announced.
    pub fn is_overdue(&mut self, committed: Option<u64>, now: Instant) -> bool {
        let Some(committed) = committed.filter(|&committed| committed > self.told) else {
            self.due = None;
            return false;
        };
        let due = *self.due.get_or_insert(now + NOTICE_DELAY_MAX);
        if now < due {
            return false;
        }
        self.told = committed;
        self.due = None;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append(commit: u64) -> Message {
        let mut message = Message { commit, ..Message::default() };
        message.set_msg_type(MessageType::MsgAppend);
        message
    }

    #[test]
    fn a_commit_index_not_piggybacked_on_an_append_is_sent_once_after_a_delay() {
        let (mut notices, start) = (CommitNotices::default(), Instant::now());
        assert!(!notices.is_overdue(Some(7), start));
        assert_eq!(notices.due(), Some(start + NOTICE_DELAY_MAX));
        assert!(!notices.is_overdue(Some(8), start + NOTICE_DELAY_MAX / 2));
        assert!(notices.is_overdue(Some(9), start + NOTICE_DELAY_MAX));
        assert!(!notices.is_overdue(Some(9), start + 2 * NOTICE_DELAY_MAX));
        assert_eq!(notices.due(), None);
    }

    #[test]
    fn a_pending_commit_index_broadcast_is_cancelled_by_an_append_or_leadership_loss() {
        let (mut notices, start) = (CommitNotices::default(), Instant::now());
        assert!(!notices.is_overdue(Some(7), start));
        notices.sent(&append(7));
        assert!(!notices.is_overdue(Some(7), start + NOTICE_DELAY_MAX));
        assert!(!notices.is_overdue(Some(8), start));
        assert!(!notices.is_overdue(None, start + NOTICE_DELAY_MAX));
        assert_eq!(notices.due(), None);
    }
}
