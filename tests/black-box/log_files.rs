//! `logDir`: a process writes its log to files. It refuses to start where it cannot write them.

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use crate::support::ports::HeldPorts;
use crate::support::{admin, poll};

const LIMIT: Duration = Duration::from_secs(60);

fn name_server(directory: &Path, port: u16, log_dir: &Path) -> Command {
    let file = directory.join("namesrv.conf");
    let (kept, log_dir) = (directory.join("kvConfig.json"), log_dir.display());
    let text = format!("listenPort={port}\nkvConfigPath={}\nlogDir={log_dir}\n", kept.display());
    std::fs::write(&file, text).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftmq"));
    command.args(["namesrv", "-c"]).arg(&file).env("RUST_LOG", "debug");
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    command
}

#[test]
fn server_logs_go_to_a_dated_file_instead_of_stderr() {
    let (ports, directory) = (HeldPorts::new(1), tempfile::tempdir().unwrap());
    let (port, logs) = (ports.numbers()[0], directory.path().join("logs"));
    let mut server = name_server(directory.path(), port, &logs).spawn().unwrap();
    poll::until("the name server answers", LIMIT, || {
        admin::run(&["topicList", "-n", &format!("127.0.0.1:{port}")]).success().then_some(())
    });
    let newest = logs.join(format!("namesrv-{port:05}.log"));
    poll::until("it logs there", LIMIT, || {
        std::fs::read_to_string(&newest).is_ok_and(|text| text.contains("raftmq")).then_some(())
    });
    let today = std::fs::read_link(&newest).unwrap();
    let today = today.file_name().unwrap().to_str().unwrap();
    let date = today.strip_prefix(&format!("namesrv-{port:05}.")).unwrap();
    assert_eq!(date.len(), "2026-01-31.log".len(), "{today}");
    server.kill().unwrap();
    let output = server.wait_with_output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stderr), "", "it is in the file");
}

#[test]
fn startup_fails_when_log_dir_is_not_a_directory() {
    let (ports, directory) = (HeldPorts::new(1), tempfile::tempdir().unwrap());
    let no_directory = directory.path().join("file");
    std::fs::write(&no_directory, "").unwrap();
    let output = name_server(directory.path(), ports.numbers()[0], &no_directory).output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(78), "{said}");
    assert!(said.contains("logDir=") && said.contains("name a directory"), "{said}");
}
