//! The same seed gives the same trace in two processes.

use std::collections::BTreeSet;
use std::process::Command;

/// The last line that the simulation prints with these arguments.
fn last_line(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_simulation")).args(arguments).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}");
    text.lines().last().unwrap().to_owned()
}

#[test]
fn the_trace_depends_on_the_seed_and_not_on_the_process_or_on_printing_events() {
    let repeats = [&["--seed", "7", "--trace"][..], &["--seed", "8"], &["--seed", "9"]];
    let mut traces = BTreeSet::new();
    for repeat in repeats {
        let trace = last_line(&repeat[..2]);
        assert!(trace.starts_with("trace "), "{trace}");
        assert_eq!(trace, last_line(repeat), "{repeat:?}");
        assert!(traces.insert(trace), "{repeat:?} has the trace of another seed");
    }
}

#[test]
fn the_same_scenario_produces_the_same_trace() {
    let arguments = ["--scenario", "leader-killed"];
    assert_eq!(last_line(&arguments), last_line(&arguments));
}
