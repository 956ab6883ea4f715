//! Digests of a member's state at agreed entries, so that members can compare their states.
//!
//! All members record their state digest (a "mark") after the same entries, so no log record is needed: after each
//! term's first entry, and after one entry in [`DIGEST_INTERVAL_ENTRIES`]. A member also records a digest after an
//! entry that it found void; any member that applied that entry has a different state.
//!
//! Invariant: a mark holds the digest of the state immediately after its entry.

use std::collections::VecDeque;

use parking_lot::Mutex;
use raft_log::{LogIndex, Term};
use tokio::sync::watch;

use crate::store::checkpoint::StateDigest;

/// Number of entries between periodic state digests.
const DIGEST_INTERVAL_ENTRIES: u64 = if cfg!(madsim) { 64 } else { 4096 };
/// Number of digests kept. The leader may query a follower about entries applied some time ago.
const DIGESTS_MAX: usize = 64;

/// The state digest recorded after an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    /// The entry.
    pub index: LogIndex,
    pub term: Term,
    /// Whether this is the first entry of its term.
    pub opens_term: bool,
    /// The digest of the state.
    pub digest: StateDigest,
}

/// The result of looking up a member's state digest after an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The state had this digest.
    Marked(StateDigest),
    /// The entry was valid and applied. No digest was recorded.
    Fits,
    /// The entry is not applied yet, or was applied too long ago.
    Unknown,
}

/// One member's recent state digests.
pub(crate) struct DigestHistory {
    marks: Mutex<VecDeque<Mark>>,
    newest: watch::Sender<LogIndex>,
}

impl Default for DigestHistory {
    fn default() -> DigestHistory {
        DigestHistory { marks: Mutex::default(), newest: watch::Sender::new(LogIndex(0)) }
    }
}

/// Returns whether a state digest is recorded after this entry even if it is not void.
pub(crate) fn is_marked(index: LogIndex, opens_term: bool) -> bool {
    opens_term || index.0.is_multiple_of(DIGEST_INTERVAL_ENTRIES)
}

impl DigestHistory {
    pub(crate) fn note(&self, mark: Mark) {
        let mut marks = self.marks.lock();
        debug_assert!(marks.back().is_none_or(|last| last.index < mark.index), "marks rise");
        if marks.len() >= DIGESTS_MAX {
            marks.pop_front();
        }
        marks.push_back(mark);
        self.newest.send_replace(mark.index);
    }

    /// Removes all marks, because the state was replaced by another one.
    pub(crate) fn clear(&self) {
        self.marks.lock().clear();
    }

    /// Notifies of the index of each new mark. Of several new marks only the newest may be seen.
    pub(crate) fn subscribe(&self) -> watch::Receiver<LogIndex> {
        self.newest.subscribe()
    }

    /// Returns the newest digest recorded after the first entry of a term.
    pub(crate) fn newest_term(&self) -> Option<Mark> {
        self.marks.lock().iter().rev().find(|mark| mark.opens_term).copied()
    }

    /// Looks up the digest after an entry, on a member that has applied the log up to `applied`.
    pub(crate) fn verdict(&self, index: LogIndex, applied: LogIndex) -> Verdict {
        let marks = self.marks.lock();
        if let Some(mark) = marks.iter().rev().find(|mark| mark.index == index) {
            return Verdict::Marked(mark.digest);
        }
        let reaches = marks.front().is_some_and(|oldest| oldest.index < index);
        if reaches && index <= applied { Verdict::Fits } else { Verdict::Unknown }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_digest_history_answers_unknown_for_log_indexes_outside_its_range() {
        let marks = DigestHistory::default();
        let digest = StateDigest { pieces: 1, sum: 2 };
        let note = |index| {
            marks.note(Mark { index: LogIndex(index), term: Term(1), opens_term: false, digest });
        };
        let verdict = |index| marks.verdict(LogIndex(index), LogIndex(900));
        assert_eq!(verdict(10), Verdict::Unknown);
        (1..=DIGESTS_MAX as u64 + 1).for_each(|number| note(number * 10));
        assert_eq!(
            [9, 15, 20].map(verdict),
            [Verdict::Unknown, Verdict::Unknown, Verdict::Marked(digest)]
        );
        assert_eq!([25, 900, 901].map(verdict), [Verdict::Fits, Verdict::Fits, Verdict::Unknown]);
        marks.clear();
        assert_eq!(verdict(25), Verdict::Unknown);
    }
}
