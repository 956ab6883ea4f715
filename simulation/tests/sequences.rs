//! The model's call sequences pass under faults, and are deterministic.

use std::process::Command;

fn played(sequences: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_simulation"));
    let output = command.args(["--sequences", sequences]).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}");
    text
}

#[test]
fn responses_under_faults_match_the_reference_model() {
    let text = played("0..200");
    assert!(text.contains("\n200 sequences; 0 clusters failed"), "{text}");
    assert!(text.contains("kill-leader=") && !text.contains(" 0 unknown outcomes"), "{text}");
}

#[test]
fn operation_sequences_are_deterministic_per_seed() {
    assert_eq!(played("200..220"), played("200..220"));
}
