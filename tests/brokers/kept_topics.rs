//! Topics that outlive a log which a full disk keeps short.

use std::collections::BTreeMap;

use raftmq_protocol::code::{request, response};
use tokio::time::timeout;

use super::ask::{Ask, number, records_of, send_command};
use super::cluster::{Cluster, LIMIT};
use super::machine::Machine;

/// Sends until all that the log has now is removed.
async fn turn_over(ask: &Ask, at: &str) {
    let filler = "-".repeat(100_000);
    let first = number(&ask.send(at, "Filler", &filler).await, "queueOffset");
    let gone = async {
        while ask.pull(at, "Filler", first, 0).await.code == response::SUCCESS {
            ask.send_in_the_end(at, "Filler", &filler).await;
        }
    };
    timeout(LIMIT, gone).await.expect("the log is turned over");
}

/// The offsets and bodies that a new consumer reads, up to an offset.
async fn read(ask: &Ask, at: &str, topic: &str, end: i64) -> Vec<(i64, String)> {
    let (mut next, mut all) = (0, Vec::new());
    let reads = async {
        while next < end {
            let answer = ask.pull(at, topic, next, 1_000).await;
            let records = records_of(&answer.body).into_iter();
            all.extend(
                records.map(|it| (it.queue_offset, String::from_utf8_lossy(it.body).into_owned())),
            );
            next = number(&answer, "nextBeginOffset");
        }
    };
    timeout(LIMIT, reads).await.expect("the topic is read");
    all
}

#[tokio::test]
async fn kept_messages_outlive_retention_and_failovers() {
    // At 86 % full segments are removed at once, whatever their age.
    let machine = Machine { used_percent: 86, ..Machine::default() };
    let lines = "mappedFileSizeCommitLog=1048576\ncleanResourceInterval=100\ncompactionDeletionReservedMs=0\n";
    let (mut cluster, ask) = (Cluster::start_on(machine, 3, "", lines).await, Ask::new());
    for (topic, attributes) in
        [("Audit", "+reserve.time=30d"), ("State", "+cleanup.policy=COMPACTION")]
    {
        let fields = [
            ("topic", topic),
            ("readQueueNums", "1"),
            ("writeQueueNums", "1"),
            ("perm", "6"),
            ("attributes", attributes),
        ];
        let at = &cluster.node(cluster.leader().await).address;
        let creates = async {
            while ask.fields(at, request::UPDATE_AND_CREATE_TOPIC, &fields).await.code != 0 {}
        };
        timeout(LIMIT, creates).await.expect("the attribute is taken");
    }
    let (mut audit, mut state, mut state_end) = (Vec::new(), BTreeMap::new(), 0);
    for round in 0..3 {
        let leader = cluster.leader().await;
        let at = cluster.node(leader).address.clone();
        let put = async |topic, key: usize, value: &str| {
            let sent = ask
                .request(&at, send_command(topic, 0, value, &format!("KEYS\u{1}{key}\u{2}")))
                .await;
            (number(&sent, "queueOffset"), value.to_owned())
        };
        for key in 0..60 >> round {
            let value = format!("{key} in round {round}");
            audit.push(put("Audit", key, &value).await);
            state.insert(key, put("State", key, &value).await);
        }
        state_end = put("State", 59 - round, "").await.0 + 1;
        state.remove(&(59 - round));
        turn_over(&ask, &at).await;
        // The member lacks a part of the log when it returns, and gets a snapshot.
        cluster.kill(leader);
        turn_over(&ask, &cluster.node(cluster.leader().await).address).await;
        cluster.restart(leader).await;
    }
    turn_over(&ask, &cluster.node(cluster.leader().await).address).await;
    let mut state = Vec::from_iter(state.into_values());
    state.sort();
    for member in 0..3 {
        let at = &cluster.node(member).address;
        // Only a member that has applied the last removal has no old values.
        let has_state = async { while read(&ask, at, "State", state_end).await != state {} };
        timeout(LIMIT, has_state).await.expect("each key has its last value, and no other");
        assert_eq!(read(&ask, at, "Audit", audit.len() as i64).await, audit);
    }
}
