//! The limit on the size of the replicated state, which every new member and the archive must take whole.
//!
//! Invariant: it refuses only new objects. Sends to existing queues, commits, pops, acks and deletions never ask.

use super::Member;
use crate::request::answer::Failure;

impl Member {
    /// Returns whether the state has reached `stateBytesMax`. It must not be called from a query of the state.
    pub fn is_state_full(&self) -> bool {
        let bytes_max = self.settings().state_bytes_max;
        // The exact size locks the state. It is needed so that a deletion makes room at once.
        self.view.recent_state_bytes() >= bytes_max && self.view.state_bytes() >= bytes_max
    }

    /// Refuses to create `what` in a full state.
    pub fn check_state_room(&self, what: &str) -> Result<(), Failure> {
        match self.is_state_full() {
            true => Err(self.full_state_refusal(what)),
            false => Ok(()),
        }
    }

    fn full_state_refusal(&self, what: &str) -> Failure {
        Failure::unavailable(format!(
            "{what} is not created, because the state of {} has reached stateBytesMax, {} bytes: delete what is \
             unused, or raise it",
            self.config.broker_name,
            self.settings().state_bytes_max
        ))
    }
}
