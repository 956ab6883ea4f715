//! A deduplication key suppresses a duplicate only if the original is, or will be, delivered.

use raftmq_protocol::code::request;
use raftmq_protocol::sysflag::{TRANSACTION_COMMIT, TRANSACTION_ROLLBACK};
use serde_json::json;

use super::*;

const KEY: &str = "RAFTMQ_DEDUP_KEY";

fn with_topic() -> Cluster {
    let cluster = start("recallMessageEnable=true\ndrainTimeoutMs=0\n");
    order(&cluster, "updateTopic -t Pay -r 4 -w 4 -a +dedup=true");
    cluster
}

fn begin(wire: &mut Wire, key: &str, id: &str) -> Answer {
    let properties = [("TRAN_MSG", "true"), ("PGROUP", "p"), ("UNIQ_KEY", id), (KEY, key)];
    send(wire, "Pay", &properties, id).succeeded().unwrap()
}

fn end(wire: &mut Wire, half: &Answer, outcome: i32) {
    let fields = json!({
        "producerGroup": "p",
        "tranStateTableOffset": half.ext["queueOffset"],
        "commitLogOffset": position_of(half).to_string(),
        "commitOrRollback": outcome.to_string(),
    });
    wire.call(request::END_TRANSACTION, fields, b"").unwrap().succeeded().unwrap();
}

#[test]
fn overlapping_transactions_with_one_dedup_key_deliver_exactly_once() {
    let cluster = with_topic();
    let wire = &mut leader(&cluster);
    for (key, outcome) in [("a", TRANSACTION_ROLLBACK), ("b", TRANSACTION_COMMIT)] {
        let [first, retry, second] = [1, 1, 2].map(|n| begin(wire, key, &format!("{key}{n}")));
        assert_eq!(position_of(&retry), position_of(&first));
        end(wire, &first, outcome);
        end(wire, &second, TRANSACTION_COMMIT);
    }
    for (key, outcome) in [("c", TRANSACTION_ROLLBACK), ("d", TRANSACTION_COMMIT)] {
        let half = begin(wire, key, "half");
        send(wire, "Pay", &[(KEY, key)], key).succeeded().unwrap();
        end(wire, &half, outcome);
    }
    assert_eq!(bodies(wire, "Pay", 1), ["a2", "b1", "c", "d"]);
}

#[test]
fn cancelling_a_scheduled_message_releases_its_dedup_key_even_across_a_restart() {
    let mut cluster = with_topic();
    let wire = &mut leader(&cluster);
    for key in ["a", "b", "waits"] {
        let sent = send(wire, "Pay", &[(KEY, key), ("TIMER_DELAY_SEC", "3600")], "timer");
        if key != "waits" {
            let fields = json!({"topic": "Pay", "recallHandle": sent.ext["recallHandle"]});
            wire.call(request::RECALL_MESSAGE, fields, b"").unwrap().succeeded().unwrap();
        }
    }
    send(wire, "Pay", &[(KEY, "a")], "a").succeeded().unwrap();
    // An orderly stop saves the state, so the keys are read from the records and not replayed.
    for member in 0..3 {
        cluster.process_mut(member).terminate();
        cluster.process_mut(member).wait();
    }
    cluster.restart_all(&[0, 1, 2]);
    let wire = &mut leader(&cluster);
    for key in ["a", "b", "waits"] {
        poll::until("the send is taken", LIMIT, || {
            send(wire, "Pay", &[(KEY, key)], key).succeeded().ok()
        });
    }
    assert_eq!(bodies(wire, "Pay", 1), ["a", "b"]);
}

#[test]
fn an_admin_resend_bypasses_deduplication() {
    let cluster = with_topic();
    let wire = &mut leader(&cluster);
    let sent = ["a", "b"].map(|key| send(wire, "Pay", &[(KEY, key)], key));
    for sent in &sent {
        let fields =
            json!({"group": "g", "offset": position_of(sent).to_string(), "delayLevel": "-1"});
        wire.call(request::CONSUMER_SEND_MSG_BACK, fields, b"").unwrap().succeeded().unwrap();
    }
    poll::until("the dead letters have a route", LIMIT, || {
        cluster
            .ask_admin(&["consumeMessage", "-t", "%DLQ%g", "--resendTo", "topic"])
            .success()
            .then_some(())
    });
    assert_eq!(bodies(wire, "Pay", 1), ["a", "b", "a", "b"], "all are in their former queue");
    cluster.admin(&["queryMsgById", "-t", "Pay", "-i", &sent[0].ext["msgId"], "-s", "true"]);
    assert_eq!(bodies(wire, "Pay", 4), ["a", "b", "a", "b", "a"]);
}
