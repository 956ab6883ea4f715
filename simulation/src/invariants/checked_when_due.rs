//! Checks that a transaction check is never sent to producers before it is due, regardless of leaders' clocks.

use raftmq_state_machine::state::{CommandBatch, Kind, State};

use super::Findings;

const INVARIANT: &str = "a transaction is checked when that is due";

/// Checks the commands of an entry that is about to be applied.
pub fn judge(state: &State, batch: &CommandBatch, findings: &Findings) {
    for command in &batch.commands {
        let Some(Kind::CheckTransactions(checked)) = &command.kind else { continue };
        for transaction in &checked.transactions {
            let Some(open) = state.transactions().get(*transaction) else { continue };
            let early_ms = open.check_at_ms - batch.store_timestamp_ms;
            if early_ms > 0 {
                findings.report(INVARIANT, format!("{transaction} is checked {early_ms} ms early"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use raft_log::Position;
    use raftmq_state_machine::state::Command;

    use super::*;

    #[test]
    fn checker_flags_a_transaction_check_before_its_due_time() {
        let batch = |command, store_timestamp_ms| CommandBatch {
            commands: vec![command],
            store_timestamp_ms,
        };
        let mut state = State::default();
        let opened = batch(Command::open_transaction(0, "payers", 1_000, None), 1);
        state.apply_entry(Position(0), &opened, &[]);
        for (at_ms, is_early) in [(999, true), (1_000, false)] {
            let findings = Findings::default();
            judge(&state, &batch(Command::check_transactions(vec![0], 2_000), at_ms), &findings);
            assert_eq!(findings.is_empty(), !is_early, "{at_ms}");
        }
    }
}
