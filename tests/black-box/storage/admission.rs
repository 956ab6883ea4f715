//! The writes of a remoting client, in a group that is read-only, retired or just restored.

use raftmq_protocol::code::request;
use serde_json::json;

use super::*;
use crate::support::cluster::BROKER_NAME;
use crate::support::wire::{Answer, Wire};

/// The existing messages that the tested writes refer to.
struct Prepared {
    input: Answer,
    halves: [Answer; 2],
}

fn send(wire: &mut Wire, topic: &str, properties: &[(&str, &str)], body: &str) -> Answer {
    wire.request_send_with(topic, 0, properties, body.as_bytes()).unwrap();
    wire.receive().unwrap()
}

fn position(sent: &Answer) -> String {
    u64::from_str_radix(&sent.ext["msgId"][16..], 16).unwrap().to_string()
}

fn prepared() -> (Cluster, Prepared) {
    let cluster = Cluster::start_with(
        "drainTimeoutMs=0\nrestoreQuietMs=3600000\ntransactionTimeOut=3600000\n",
    );
    let create =
        ["updateTopic", "-c", "RaftCluster", "-t", "State", "-a", "+cleanup.policy=COMPACTION"];
    poll::until("the group has the feature level", LIMIT, || {
        cluster.ask_admin(&create).success().then_some(())
    });
    cluster.admin(&["updateSubGroup", "-c", "RaftCluster", "-g", "g"]);
    let wire = &mut cluster.connect(cluster.await_leader(None).0);
    let input = send(wire, "State", &[("KEYS", "k"), ("UNIQ_KEY", "id")], "value");
    let halves =
        [(); 2].map(|()| send(wire, "T", &[("TRAN_MSG", "true"), ("PGROUP", "p")], "half"));
    (cluster, Prepared { input, halves })
}

/// Asserts which writes are accepted. The others must be rejected with the given reason.
fn assert_takes(
    cluster: &Cluster,
    Prepared { input, halves }: &Prepared,
    expected: &[&str],
    reason: &str,
) {
    let wire = &mut cluster.connect(cluster.await_leader(None).0);
    poll::until("sends are refused", LIMIT, || {
        send(wire, "T", &[], "x").remark.contains(reason).then_some(())
    });
    let end = |half: &Answer, outcome: &str| {
        let (offset, at) = (&half.ext["queueOffset"], position(half));
        json!({"producerGroup": "p", "tranStateTableOffset": offset, "commitLogOffset": at, "commitOrRollback": outcome})
    };
    let back = json!({"group": "g", "offset": position(input), "delayLevel": "0"});
    let copies =
        json!({"topic": "T", "queueId": "0", "origin": "other", "from": "0", "until": "1"});
    let name = format!("g:{BROKER_NAME}:{}:id", position(input));
    for (write, answer) in [
        ("tombstone", send(wire, "State", &[("KEYS", "k")], "")),
        ("timer", send(wire, "T", &[("TIMER_DELAY_SEC", "60")], "x")),
        ("half", send(wire, "T", &[("TRAN_MSG", "true")], "x")),
        ("output", send(wire, "T", &[("RAFTMQ_OUTPUT_OF", &name)], "x")),
        ("retry", wire.call(request::CONSUMER_SEND_MSG_BACK, back, b"").unwrap()),
        ("mirror", wire.call(request::STORE_COPIES, copies, b"").unwrap()),
        ("commit", wire.call(request::END_TRANSACTION, end(&halves[0], "8"), b"").unwrap()),
        ("rollback", wire.call(request::END_TRANSACTION, end(&halves[1], "12"), b"").unwrap()),
    ] {
        let is_right = if expected.contains(&write) {
            answer.code == 0
        } else {
            answer.remark.contains(reason)
        };
        assert!(is_right, "{write}: {answer:?}");
    }
}

#[test]
fn a_read_only_broker_rejects_writes_except_mirroring_and_ending_transactions() {
    let (cluster, prepared) = prepared();
    cluster.admin(&[
        "updateBrokerConfig",
        "-c",
        "RaftCluster",
        "-k",
        "brokerPermission",
        "-v",
        "4",
    ]);
    assert_takes(&cluster, &prepared, &["mirror", "commit", "rollback"], "forbidden");
}

#[test]
fn a_retired_broker_accepts_only_exactly_once_sends_retries_and_end_transaction() {
    let (cluster, prepared) = prepared();
    cluster.ask_admin(&["retireBrokerGroup", "-g", BROKER_NAME, "--force"]);
    assert_takes(&cluster, &prepared, &["output", "retry", "commit", "rollback"], "is retired");
}

#[test]
fn a_broker_just_restored_from_backup_rejects_writes_except_transaction_rollbacks() {
    let (mut cluster, prepared) = prepared();
    let copy = tempfile::tempdir().unwrap();
    let copy = copy.path().to_str().unwrap();
    cluster.await_equal_logs(LIMIT);
    assert!(raftmq(&cluster, &["backup", "make", "-c", "broker-n0.conf", "--to", copy]).success());
    destroy(&mut cluster);
    assert!(
        raftmq(&cluster, &["restore", "-c", "broker-n0.conf", "--from", copy, "--to", "last"])
            .success()
    );
    start_restored(&mut cluster);
    assert_takes(&cluster, &prepared, &["rollback"], "restoreQuietMs");
}
