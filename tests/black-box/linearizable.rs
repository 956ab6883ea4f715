//! Porcupine checks histories of the official Java client while members are killed, frozen and cut off.
//!
//! The program in `tests/linearizable/` starts its own clusters. It needs Go, a JDK and Maven.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::cluster::built;
use crate::support::official::{prepared, say};

#[test]
fn client_operations_stay_linearizable_under_fault_injection() {
    prepare();
    // The program removes its files unless it fails.
    let (code, printed) = run(check().args(["-histories", "6", "-clusters", "2"]));
    assert_eq!(code, Some(0), "{printed}");
    assert!(printed.contains("histories: 6 Ok, 0 Illegal, 0 Unknown, 0 TooThin"), "{printed}");
    say("Porcupine: 6 of 6 cases passed");
}

#[test]
fn the_linearizability_check_fails_when_stores_are_rolled_back() {
    prepare();
    let directory = tempfile::tempdir().unwrap();
    let arguments = ["-histories", "1", "-set-back", "-directory"];
    let (code, printed) = run(check().args(arguments).arg(directory.path()));
    assert_eq!(code, Some(1), "{printed}");
    assert!(printed.contains("histories: 0 Ok, 1 Illegal"), "{printed}");
    let page = printed.lines().find_map(|line| line.strip_prefix("  see "));
    assert!(page.is_some_and(|page| Path::new(page).is_file()), "{printed}");
}

#[test]
fn each_linearizability_model_rejects_invalid_histories() {
    prepare();
    let (code, printed) = run(Command::new("go").args(["test", "."]).current_dir(folder()));
    assert_eq!(code, Some(0), "{printed}");
}

fn prepare() {
    prepared("java-5.5.1", &["java", "mvn", "go"]);
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/linearizable")
}

fn check() -> Command {
    let mut command = Command::new(folder().join("run"));
    command.arg("-program").arg(built());
    command
}

/// The exit code of a command, and all that it has printed.
fn run(command: &mut Command) -> (Option<i32>, String) {
    let output = command.output().unwrap();
    let printed = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8_lossy(&printed).into_owned())
}
