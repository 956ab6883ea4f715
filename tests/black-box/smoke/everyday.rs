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

    assert_eq!(
        json("raftmq groups g -o json")
            .as_array()
            .unwrap()
            .iter()
            .filter(|it| it["committed"] == 3)
            .count(),
        1
    );
    assert!(run("raftmq groups nobody 2>&1").contains("no consumer group nobody"));

    assert_eq!(run("raftmq consume In -g late --from now -o body"), "");
    run("seq 3 | raftmq produce In");
    assert_eq!(run("raftmq consume In -g late --from now -o body"), "1\n2\n3\n");

    let create = "raftmq topics create Keyed --queues 3 2>&1";
    assert_eq!(run(create), "created Keyed\n");
    expect(create, "Keyed exists\n");
    assert!(run("raftmq topics create Keyed --queues 5 2>&1").contains("exists with 3 queues"));
    let keyed = r#"seq 0 4999 | sed -E 's/.*(.)/{"body": &, "key": \1}/' | raftmq produce Keyed --json -o json"#;
    let objects = |text: String| {
        Vec::from_iter(text.lines().map(|it| serde_json::from_str::<Value>(it).unwrap()))
    };
    let (receipts, stored) = (objects(run(keyed)), objects(run("raftmq consume Keyed -o json")));
    assert_eq!((receipts.len(), stored.len()), (5_000, 5_000));
    let mut next_by_key = Vec::from_iter(0..10);
    for message in &stored {
        let line: usize = message["body"].as_str().unwrap().parse().unwrap();
        assert_eq!(std::mem::replace(&mut next_by_key[line % 10], line + 10), line);
        let (receipt, place) = (&receipts[line], &message["stored"]);
        assert_eq!([&receipt["msgId"], &receipt["queueOffset"]], [&place["id"], &place["offset"]]);
    }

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
    assert!(
        refusal.contains("stored lines: 1\n") && refusal.contains("unsent lines: 2 and all later"),
        "{refusal}"
    );
    assert!(tail.await_line("", LIMIT).ends_with(" late"));
}
