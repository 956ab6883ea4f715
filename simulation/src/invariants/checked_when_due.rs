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
