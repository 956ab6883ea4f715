//! On a broken output pipe the simulation exits quietly, and does not report success.

use std::process::{Command, Stdio};

#[test]
fn the_simulator_exits_silently_when_stdout_is_closed() {
    for arguments in [&["--scenario"][..], &["--flaw"], &["--scenario", "leader-killed"]] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let mut simulation = Command::new(env!("CARGO_BIN_EXE_simulation"));
        simulation.args(arguments).stdout(writer).stderr(Stdio::piped());
        let output = simulation.output().unwrap();
        let said = String::from_utf8(output.stderr).unwrap();
        assert_eq!((output.status.code(), said.as_str()), (Some(1), ""), "{arguments:?}");
    }
}
