//! Tests of `invariants::checked_when_due`.

use raft_log::Position;
use raftmq_state_machine::state::{Command, CommandBatch, State};
use simulation::invariants::Findings;
use simulation::invariants::checked_when_due::judge;

#[test]
fn checker_flags_a_transaction_check_before_its_due_time() {
    let batch =
        |command, store_timestamp_ms| CommandBatch { commands: vec![command], store_timestamp_ms };
    let mut state = State::default();
    let opened = batch(Command::open_transaction(0, "payers", 1_000, None), 1);
    state.apply_entry(Position(0), &opened, &[]);
    for (at_ms, is_early) in [(999, true), (1_000, false)] {
        let findings = Findings::default();
        judge(&state, &batch(Command::check_transactions(vec![0], 2_000), at_ms), &findings);
        assert_eq!(findings.is_empty(), !is_early, "{at_ms}");
    }
}
