//! `raftmq produce`, `consume`, `topics` and `groups` in pipes.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use crate::support::poll;
use crate::support::process::Process;

const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn lines_pass_through_topics_and_groups_and_a_tail_survives_the_leader() {
    let mut cluster = Cluster::start();
    let (leader, name_servers) = (cluster.await_leader(None).0, cluster.name_servers());
    let shell = |script: &str| {
        let mut command = Command::new("sh");
        command.args(["-c", &script.replace("raftmq", "\"$0\""), env!("CARGO_BIN_EXE_raftmq")]);
        command.env("NAMESRV_ADDR", &name_servers);
        command
    };
    let run = |script: &str| String::from_utf8(shell(script).output().unwrap().stdout).unwrap();
    let json = |script: &str| serde_json::from_str::<Value>(&run(script)).unwrap();
    let expect = |script: &str, text: &str| {
        poll::until(script, LIMIT, || (run(script) == text).then_some(()))
    };

    assert_eq!(
        run(r"printf '\357\273\277a\r\n\nb\nc' | raftmq produce In -k k -p x=1 2>&1"),
        "sent 3 to In\n"
    );
    expect("raftmq consume In --from -5m -o body", "a\nb\nc\n");
    run("raftmq consume In -o json | raftmq produce Out --json --tag copy");
    expect("raftmq consume Out -o body", "a\nb\nc\n");
    let copy = json("raftmq consume Out -c 1 -o json");
    assert_eq!(
        json!([copy["key"], copy["tag"], copy["properties"]]),
        json!(["k", "copy", {"x": "1"}])
    );
    assert_eq!(run("raftmq topics | cut -d' ' -f1"), "TOPIC\nIn\nOut\n");

    assert_eq!(run("raftmq consume In -g g -c 1 -o body"), "a\n");
    run("raftmq consume In -g g -o body >/dev/full");
    assert_eq!(json("raftmq groups -o json")[0]["lag"], 2);
    assert_eq!(run("raftmq consume In -g g -o body"), "b\nc\n");
    assert_eq!(run("raftmq consume In -g g -o body"), "");

    let tail = Process::spawn(
        "tail",
        shell("exec raftmq consume In -f --from now"),
        &cluster.directory().join("tail.log"),
    );
    tail.await_line("BODY", LIMIT);
    cluster.kill(leader);
    cluster.await_leader(Some(leader));
    let refusal =
        run(r#"printf '{"body": "late", "delay": "1s"}\n{}' | raftmq produce In --json 2>&1"#);
    assert!(refusal.contains("line 2: ") && refusal.ends_with("sent before it: 1\n"), "{refusal}");
    assert!(tail.await_line("", LIMIT).ends_with(" late"));
}
