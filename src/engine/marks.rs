//! Digests of a member's state at agreed entries, so that members can compare their states.
//!
//! All members note the digest of their state behind the same entries, and the log needs no record of it: behind
//! each entry that opens a term, and behind one entry in [`EVERY`]. A member also notes the digest behind an
//! entry that it found void; a member that applied this entry has another state.
//!
//! Invariant: a mark holds the digest of the state right behind its entry.

use std::collections::VecDeque;

use parking_lot::Mutex;
use raft_log::{LogIndex, Term};
use tokio::sync::watch;

use crate::store::checkpoint::StateDigest;

/// One entry in this many is marked.
const EVERY: u64 = if cfg!(madsim) { 64 } else { 4096 };
/// The number of marks that are kept. The leader may ask a follower about entries that it applied some time ago.
const KEPT: usize = 64;

/// The digest of the state behind a marked entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    /// The entry.
    pub index: LogIndex,
    /// Its term.
    pub term: Term,
    /// Whether the entry opens its term.
    pub opens_term: bool,
    /// The digest of the state.
    pub digest: StateDigest,
}

/// What a member knows of its state behind an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// The state had this digest.
    Marked(StateDigest),
    /// The entry fitted the state. No digest was noted.
    Fits,
    /// The entry is not applied yet, or was applied too long ago.
    Unknown,
}

/// The marks of one member.
pub(super) struct Marks {
    marks: Mutex<VecDeque<Mark>>,
    newest: watch::Sender<LogIndex>,
}

impl Default for Marks {
    fn default() -> Marks {
        Marks { marks: Mutex::default(), newest: watch::Sender::new(LogIndex(0)) }
    }
}

/// Whether the digest is noted behind an entry that fits the state.
pub(super) fn is_marked(index: LogIndex, opens_term: bool) -> bool {
    opens_term || index.0.is_multiple_of(EVERY)
}

impl Marks {
    pub(super) fn note(&self, mark: Mark) {
        let mut marks = self.marks.lock();
        debug_assert!(marks.back().is_none_or(|last| last.index < mark.index), "marks rise");
        if marks.len() >= KEPT {
            marks.pop_front();
        }
        marks.push_back(mark);
        self.newest.send_replace(mark.index);
    }

    /// Removes all marks, because the state was replaced by another one.
    pub(super) fn clear(&self) {
        self.marks.lock().clear();
    }

    /// Notifies of the index of each new mark. Of several new marks only the newest may be seen.
    pub(super) fn subscribe(&self) -> watch::Receiver<LogIndex> {
        self.newest.subscribe()
    }

    /// The newest mark behind an entry that opens a term.
    pub(super) fn newest_term(&self) -> Option<Mark> {
        self.marks.lock().iter().rev().find(|mark| mark.opens_term).copied()
    }

    /// The verdict on an entry, on a member that has applied the log up to `applied`.
    pub(super) fn verdict(&self, index: LogIndex, applied: LogIndex) -> Verdict {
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
    fn what_was_passed_without_a_mark_fits_as_far_as_is_remembered() {
        let marks = Marks::default();
        let digest = StateDigest { pieces: 1, sum: 2 };
        let note = |index| {
            marks.note(Mark { index: LogIndex(index), term: Term(1), opens_term: false, digest });
        };
        let verdict = |index| marks.verdict(LogIndex(index), LogIndex(900));
        assert_eq!(verdict(10), Verdict::Unknown);
        (1..=KEPT as u64 + 1).for_each(|number| note(number * 10));
        assert_eq!(
            [9, 15, 20].map(verdict),
            [Verdict::Unknown, Verdict::Unknown, Verdict::Marked(digest)]
        );
        assert_eq!([25, 900, 901].map(verdict), [Verdict::Fits, Verdict::Fits, Verdict::Unknown]);
        marks.clear();
        assert_eq!(verdict(25), Verdict::Unknown);
    }
}
