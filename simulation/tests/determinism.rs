//! The same seed gives the same trace in two processes.

use std::process::Command;

/// The last line that the simulation prints with these arguments.
fn last_line(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_simulation")).args(arguments).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}");
    text.lines().last().unwrap().to_owned()
}

#[test]
fn the_same_seed_produces_the_same_trace() {
    for seed in ["7", "8", "9"] {
        let arguments = ["--seed", seed];
        let (once, again) = (last_line(&arguments), last_line(&arguments));
        assert!(once.starts_with("trace "), "{once}");
        assert_eq!(once, again, "seed {seed}");
    }
}

#[test]
fn enabling_tracing_does_not_change_the_run() {
    assert_eq!(last_line(&["--seed", "7"]), last_line(&["--seed", "7", "--trace"]));
}

#[test]
fn different_seeds_produce_different_traces() {
    assert_ne!(last_line(&["--seed", "7"]), last_line(&["--seed", "8"]));
}

#[test]
fn the_same_scenario_produces_the_same_trace() {
    let arguments = ["--scenario", "leader-killed"];
    assert_eq!(last_line(&arguments), last_line(&arguments));
}
