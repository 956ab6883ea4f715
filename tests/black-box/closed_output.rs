//! Commands whose standard output is closed end quietly, and carry out their whole change.

use std::process::{Command, Output, Stdio};
use std::time::Duration;

use crate::support::cluster::Cluster;
use crate::support::ports::HeldPorts;
use crate::support::{admin, poll};

const TOPIC: &str = "UnreadTopic";
const LIMIT: Duration = Duration::from_secs(60);

fn raftmq(words: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftmq"));
    command.args(words).env("RUST_LOG", "info").stdin(Stdio::null());
    command
}

/// The writing end of a pipe whose reading end is closed.
fn closed() -> Stdio {
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    writer.into()
}

fn unread(words: &[&str]) -> Output {
    raftmq(words).stdout(closed()).stderr(Stdio::piped()).output().unwrap()
}

#[track_caller]
fn assert_quiet(words: &[&str]) {
    let Output { status, stderr, .. } = unread(words);
    let said = String::from_utf8(stderr).unwrap();
    assert!(status.success() && said.is_empty(), "{words:?}: {status}, {said}");
    // A wrong option cannot be reported here, but still gives its exit code.
    let deaf = raftmq(words).arg("--no-such-flag").stdout(closed()).stderr(closed()).status();
    assert_eq!(deaf.unwrap().code(), Some(64), "{words:?}");
}

#[test]
fn offline_commands_exit_quietly_when_stdout_is_closed() {
    for words in [&["broker", "-p"][..], &["namesrv", "-p"], &["completion", "bash"]] {
        assert_quiet(words);
    }
    // The command fails without a name server, and cannot print why.
    let deaf = raftmq(&["admin", "topicList"]).stdout(closed()).stderr(closed()).status();
    assert_eq!(deaf.unwrap().code(), Some(1));
    let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    let Output { status, stderr, .. } =
        raftmq(&["broker", "-p"]).stdout(full).stderr(Stdio::piped()).output().unwrap();
    assert_eq!(status.code(), Some(1));
    assert!(String::from_utf8(stderr).unwrap().contains("could not be written"));
}

#[test]
fn admin_commands_complete_their_changes_when_stdout_is_closed() {
    let mut cluster = Cluster::start();
    let name_servers = cluster.name_servers();
    let here = ["-n", &name_servers];
    let create = ["admin", "updateTopic", "-c", "RaftCluster", "-t", TOPIC, "-r", "2", "-w", "2"];
    assert_quiet(&[&create[..], &here].concat());
    let is_listed = || cluster.admin(&["topicList"]).lines().any(|topic| topic == TOPIC);
    poll::until("the topic has a route", LIMIT, || is_listed().then_some(()));
    let measure = ["bench", "produce", "-t", TOPIC, "-d", "0.2", "--warmup", "0"];
    assert_quiet(&[&measure[..], &here].concat());
    for words in [
        &["admin", "topicList"][..],
        &["admin", "raftStatus"],
        &["admin", "printMsg", "-t", TOPIC],
        &["admin", "printMsg", "-t", TOPIC, "-o", "json"],
        &["admin", "consumeMessage", "-t", TOPIC, "-c", "5"],
        // With `-i` a command repeats for ever, unless its output is closed.
        &["admin", "clusterList", "-i", "1"],
        &["admin", "haStatus", "-c", "RaftCluster", "-i", "1"],
    ] {
        assert_quiet(&[words, &here].concat());
    }
    assert_quiet(&["admin", "deleteTopic", "-c", "RaftCluster", "-t", TOPIC, "-n", &name_servers]);
    assert!(!is_listed(), "only the brokers forgot the topic");
    let route = admin::run(&["topicRoute", "-t", TOPIC, "-n", &name_servers]);
    assert_eq!(route.code, 1, "{route:?}");
    // The exit code is the same whether or not the findings can be printed.
    cluster.kill(0);
    let doctor = unread(&["admin", "doctor", "-n", &name_servers]);
    assert!(!doctor.status.success());
}

#[test]
fn a_name_server_keeps_running_when_stdout_and_stderr_are_closed() {
    let ports = HeldPorts::new(1);
    let directory = tempfile::tempdir().unwrap();
    let (port, file) = (ports.numbers()[0], directory.path().join("namesrv.conf"));
    let kept = directory.path().join("kvConfig.json");
    std::fs::write(&file, format!("listenPort={port}\nkvConfigPath={}\n", kept.display())).unwrap();
    let mut server = raftmq(&["namesrv", "-c", file.to_str().unwrap()]);
    let mut server =
        server.env("RUST_LOG", "trace").stdout(closed()).stderr(closed()).spawn().unwrap();
    let address = format!("127.0.0.1:{port}");
    poll::until("the name server answers", LIMIT, || {
        assert!(server.try_wait().unwrap().is_none(), "it ended");
        admin::run(&["topicList", "-n", &address]).success().then_some(())
    });
    server.kill().unwrap();
    server.wait().unwrap();
}
