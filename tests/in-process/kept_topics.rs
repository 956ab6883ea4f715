//! Topics whose messages are retained even though a full disk forces the deletion of old log segments.

use std::collections::BTreeMap;

use raftmq_protocol::code::{request, response};
use raftmq_protocol::message_id::OffsetMessageId;
use tokio::time::timeout;

use super::ask::{Ask, number, records_of, send_command};
use super::cluster::{Cluster, LIMIT};
use super::machine::Machine;

async fn create(ask: &Ask, at: &str, topic: &str, attributes: &str) {
    let fields = [
        ("topic", topic),
        ("readQueueNums", "1"),
        ("writeQueueNums", "1"),
        ("perm", "6"),
        ("attributes", attributes),
    ];
    let creates = async {
        while ask.fields(at, request::UPDATE_AND_CREATE_TOPIC, &fields).await.code != 0 {}
    };
    timeout(LIMIT, creates).await.expect("the attribute is taken");
}

/// Sends filler until retention has deleted everything that is now in the log.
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
async fn compacted_and_long_retention_topics_survive_segment_removal_and_failover() {
    // At 86 % disk usage, full segments are deleted immediately, regardless of age.
    let machine = Machine { used_percent: 86, ..Machine::default() };
    let lines = "mappedFileSizeCommitLog=1048576\ncleanResourceInterval=100\ncompactionDeletionReservedMs=0\n";
    let (mut cluster, ask) = (Cluster::start_on(machine, 3, "", lines).await, Ask::new());
    for (topic, attributes) in
        [("Audit", "+reserve.time=30d"), ("State", "+cleanup.policy=COMPACTION")]
    {
        create(&ask, &cluster.node(cluster.leader().await).address, topic, attributes).await;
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
        // A member serves superseded values until it has applied the last removal.
        let has_state = async { while read(&ask, at, "State", state_end).await != state {} };
        timeout(LIMIT, has_state).await.expect("each key has its last value, and no other");
        assert_eq!(read(&ask, at, "Audit", audit.len() as i64).await, audit);
    }
}

#[tokio::test]
async fn send_back_and_exactly_once_sends_find_a_message_relocated_by_log_cleaning() {
    let machine = Machine { used_percent: 86, ..Machine::default() };
    let cluster = Cluster::start_on(
        machine,
        1,
        "",
        "mappedFileSizeCommitLog=1048576\ncleanResourceInterval=100",
    )
    .await;
    let (ask, at) = (Ask::new(), &cluster.node(cluster.leader().await).address);
    create(&ask, at, "In", "+reserve.time=30d").await;
    let sent = ask.request(at, send_command("In", 0, "pay", "UNIQ_KEY\u{1}id\u{2}")).await;
    let position =
        OffsetMessageId::decode(sent.ext_fields.get("msgId").unwrap()).unwrap().offset.to_string();
    turn_over(&ask, at).await;
    for (id, code) in [("other", response::SYSTEM_ERROR), ("id", response::SUCCESS)] {
        let back =
            [("offset", &*position), ("group", "g"), ("delayLevel", "-1"), ("originMsgId", id)];
        assert_eq!(ask.fields(at, request::CONSUMER_SEND_MSG_BACK, &back).await.code, code);
    }
    let output = send_command(
        "Out",
        0,
        "invoice",
        &format!("RAFTMQ_OUTPUT_OF\u{1}g:broker-a:{position}:id\u{2}"),
    );
    for offset in [0, -1] {
        assert_eq!(number(&ask.request(at, output.clone()).await, "queueOffset"), offset);
    }
}

#[tokio::test]
async fn a_full_disk_accepts_only_tombstones_of_existing_keys() {
    let (mut cluster, ask) = (Cluster::start(1, "").await, Ask::new());
    let put = async |at: &str, key: &str, value: &str| {
        ask.request(at, send_command("State", 0, value, &format!("KEYS\u{1}{key}\u{2}"))).await.code
    };
    let at = &cluster.node(cluster.leader().await).address;
    create(&ask, at, "State", "+cleanup.policy=COMPACTION").await;
    assert_eq!(put(at, "known", "value").await, response::SUCCESS);
    cluster.set_disk_use(0, 95);
    cluster.restart_with(0, "").await;
    let at = &cluster.node(cluster.leader().await).address;
    timeout(LIMIT, async { while put(at, "known", "value").await == 0 {} })
        .await
        .expect("values are refused");
    timeout(LIMIT, async { while put(at, "known", "").await != 0 {} })
        .await
        .expect("the key is deleted");
    assert_eq!(put(at, "unknown", "").await, response::SERVICE_NOT_AVAILABLE);
}
