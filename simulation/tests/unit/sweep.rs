//! Tests of `sweep`.

use simulation::record;
use simulation::sweep::{kept, short};

#[test]
fn a_saved_failure_log_ends_with_the_replay_command_even_after_a_kill() {
    let again = "cargo sim -- --seed 3  # at unknown";
    let output = format!("seed 3\n{}\nlong\n{}\nFOUND it\n{again}\n", record::STORY, record::END);
    assert_eq!(kept(&output, "", again), output);
    assert_eq!(kept("seed 3\n", "killed\n", again), format!("killed\nseed 3\n{again}\n"));
    assert!(!short(&output).contains("long"));
    assert!(short(&output).ends_with(again) && short(&output).starts_with("seed 3"));
    assert_eq!(short("seed 3\n"), "seed 3");
}
