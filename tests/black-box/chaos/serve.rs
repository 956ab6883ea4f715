//! `raftmq chaos --serve`, and the manual's examples for JUnit and pytest.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::process::Command;

use serde_json::Value;

use super::{LIMIT, example, installed};
use crate::support::process::Process;
use crate::support::{official, poll};

fn printed(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    format!("{}: {text}", output.status.code().unwrap())
}

#[test]
fn a_served_cluster_obeys_only_its_token_and_ends_with_its_parent() {
    let (home, temporary) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let shell = |line: &str| {
        let mut command = installed("sh", home.path());
        command.args(["-c", line]).env("TMPDIR", temporary.path());
        command
    };
    let mut parent =
        Process::spawn("serve", shell("raftmq chaos --serve & wait"), &home.path().join("log"));
    let addresses: Value = serde_json::from_str(&parent.await_line("{", LIMIT)).unwrap();
    let [url, token] =
        ["RAFTMQ_CHAOS_URL", "RAFTMQ_CHAOS_TOKEN"].map(|it| addresses[it].as_str().unwrap());
    let own = format!("Authorization: Bearer {token}");
    for (headers, status) in [
        ("Accept: */*", 403),
        ("Authorization: Bearer 1", 403),
        (&format!("{own}\r\nOrigin: null"), 403),
        (&own, 200),
    ] {
        let (mut stream, mut response) =
            (TcpStream::connect(&url["http://".len()..]).unwrap(), String::new());
        write!(stream, "GET /status HTTP/1.0\r\n{headers}\r\n\r\n").unwrap();
        stream.read_to_string(&mut response).unwrap();
        assert!(response.starts_with(&format!("HTTP/1.0 {status}")), "{headers}: {response}");
    }
    for (words, code, part) in [
        ("kill leader", '0', ": kill"),
        ("kill leader", '0', r#""leader":null"#),
        ("lose-disk n0", '2', "is left out"),
        ("kill n7", '2', "n0 to n2"),
        ("power-loss n0", '2', "only the simulation"),
        ("heal", '0', r#""healthy":true"#),
    ] {
        let said = printed(&mut shell(&format!("raftmq chaos do {words}")));
        assert!(said.starts_with(code) && said.contains(part), "{words}: {said}");
    }
    parent.kill();
    poll::until("nothing is left", LIMIT, || {
        temporary.path().read_dir().unwrap().next().is_none().then_some(())
    });
}

#[test]
fn the_pytest_example_passes_in_an_empty_folder() {
    let pytest = official::prepared("pytest", &["python3"]).join("bin/pytest");
    let said = printed(&mut installed(pytest, example("pytest").path()));
    assert!(said.starts_with('0') && said.contains("2 passed"), "{said}");
}

#[test]
fn the_junit_example_passes_in_an_empty_folder() {
    let said = printed(installed(official::required("mvn"), example("junit").path()).args([
        "-B",
        "test",
        "-DargLine=-Duser.home=.",
    ]));
    assert!(said.starts_with('0') && said.contains("Tests run: 1, Failures: 0"), "{said}");
}
