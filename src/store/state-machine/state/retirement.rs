//! Whether this broker group is retired: it takes no new messages, and is shut down once the old ones are consumed.
//!
//! Retiring a retired group keeps the time at which it was retired.

use super::State;
use super::command::SetRetired;
use super::topics::bump;

impl State {
    /// Returns the store timestamp of the entry that retired this group.
    pub fn retired_at_ms(&self) -> Option<i64> {
        self.retired_at_ms
    }

    pub(super) fn set_retired(&mut self, command: &SetRetired) {
        if command.is_retired != self.retired_at_ms.is_some() {
            self.retired_at_ms = command.is_retired.then_some(self.last_store_timestamp_ms);
            // Name servers pick up changed permissions only when the topic table's version changes.
            bump(&mut self.topics.version, self.last_store_timestamp_ms);
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use raft_log::Position;

    use super::*;
    use crate::state::{CommandBatch, Kind};

    #[test]
    fn retiring_a_broker_group_twice_keeps_the_first_timestamp_and_undoing_clears_it() {
        let mut state = State::default();
        let steps =
            [(true, 10, Some(10)), (true, 20, Some(10)), (false, 30, None), (true, 40, Some(40))];
        for (is_retired, store_timestamp_ms, expected) in steps {
            let commands = vec![Kind::SetRetired(SetRetired { is_retired }).into()];
            state.apply_entry(Position(8), &CommandBatch { commands, store_timestamp_ms }, &[]);
            state = State::restore(&state.snapshot()).unwrap();
            assert_eq!(state.retired_at_ms(), expected);
        }
    }
}
