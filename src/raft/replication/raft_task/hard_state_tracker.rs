//! Tracks this member's hard state (term and vote) and the highest durable term.
//!
//! Invariant: a term and its vote are durable before any message of that term leaves.

use raft::eraftpb::HardState;

/// The latest hard state and the highest durable term.
pub(super) struct HardStateTracker {
    /// The hard state that was last handed to the log.
    given: HardState,
    durable_term: u64,
}

impl HardStateTracker {
    /// Starts with the hard state that the log holds.
    pub fn new(stored: HardState) -> Self {
        HardStateTracker { durable_term: stored.term, given: stored }
    }

    /// The hard state that was last handed to the log.
    pub fn given(&self) -> &HardState {
        &self.given
    }

    /// Whether a hard state has a new term or vote. A new commit index alone is not worth a write, because the member
    /// learns it again after a restart.
    pub fn are_changed_by(&self, hard_state: &HardState) -> bool {
        hard_state.term != self.given.term || hard_state.vote != self.given.vote
    }

    /// Records the hard state that was passed to the log.
    pub fn give(&mut self, hard_state: HardState) {
        let HardState { term, vote, .. } = self.given;
        debug_assert!(hard_state.term >= term, "a term never decreases");
        debug_assert!(
            hard_state.term > term || vote == raft::INVALID_ID || hard_state.vote == vote,
            "a member gives one vote in a term"
        );
        self.given = hard_state;
    }

    /// The highest term that is durable.
    pub fn durable_term(&self) -> u64 {
        self.durable_term
    }

    /// Records that `term` is durable.
    pub fn stored(&mut self, term: u64) {
        self.durable_term = self.durable_term.max(term);
    }
}
