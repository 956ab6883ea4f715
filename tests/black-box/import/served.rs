//! A group on imported stores serves the same data as RocketMQ did, and delivers the messages that were pending there.

use std::fs;
use std::time::Duration;

use raftmq_protocol::record::{body_crc, records};
use serde_json::json;

use super::stores::{DLEDGER, MASTER, Stores};
use crate::support::cluster::{BOOT_LIMIT, Cluster, built};
use crate::support::poll;
use crate::support::process::Process;
use crate::support::wire::Wire;

const SETTINGS: &str =
    "mappedFileSizeCommitLog=65536\nextentBytes=32768\nfileReservedTime=876000\n";
const LIMIT: Duration = Duration::from_secs(90);
const ALL: &str = "--from behind --from follower --from leader";
const QUERY_MESSAGE: i32 = 12;
const QUERY_CONSUMER_OFFSET: i32 = 14;
const END_TRANSACTION: i32 = 37;

#[test]
fn an_imported_dledger_group_serves_its_data_despite_kills_during_import() {
    const APPENDED: i64 = 80;
    let (stores, mut cluster) = (Stores::unpack(DLEDGER), stopped_and_empty());
    stores.append("leader", 0, 0..APPENDED);
    let source = ["leader", "follower", "behind"].map(|member| stores.files(member));
    choose(&stores, &cluster, 0);
    let words = format!("{ALL} --same-as {}", stores.import(ALL).value("checksum"));

    choose(&stores, &cluster, 1);
    let store = cluster.directory().join("store-n1");
    let segments = [0, 2, 5, 9, 20].map(|number| format!("dledger-n1/{:020}", number << 16));
    let files = ["unfinished-import"].into_iter().chain(segments.iter().map(String::as_str));
    for file in files {
        let mut import =
            Process::spawn("import", stores.command(&words), &stores.path("import.log"));
        poll::until(file, LIMIT, || store.join(file).exists().then_some(()));
        import.kill();
    }
    // On a busy machine the import may have ended before the signal came.
    if store.join("unfinished-import").exists() {
        stores.import(&words).says("the import goes on at position");
    }
    assert_eq!(["leader", "follower", "behind"].map(|member| stores.files(member)), source);

    // The third member gets everything from the others.
    cluster.restart_all(&[0, 1, 2]);
    let mut leader = leader(&cluster);
    deliver_waiting(&stores, &mut leader);
    assert_eq!(offset(&mut leader, "Jobs", "0"), 1, "the first job without an acknowledgement");
    let retries = format!("%RETRY%Long{}", "g".repeat(150));
    assert_eq!(leader.pull_all(&retries, 0, 0).unwrap().len(), 1);
    cluster.await_equal_logs(LIMIT);
    for member in 0..3 {
        let mut wire = cluster.connect(member);
        assert_eq!(wire.max_offset("Reborn", 3).unwrap(), APPENDED);
        compare(&stores, &mut wire);
        assert!(!cluster.process(member).said("ERROR"), "{}", cluster.process(member).tail());
    }
}

#[test]
fn a_rocketmq_4_master_store_is_imported_into_a_three_member_group() {
    let (stores, mut cluster) = (Stores::unpack(MASTER), stopped_and_empty());
    let checked = stores.import("--from leader --check");
    for member in [2, 1, 0] {
        choose(&stores, &cluster, member);
        if member == 2 {
            stores.refused("--from leader", "needs --same-as");
            stores.refused("--from leader --same-as 1", "and not 00000001");
            cluster.spawn_as(member, built());
            let ended = poll::until("it ends", BOOT_LIMIT, || cluster.process_mut(member).ended());
            assert!(!ended.success() && cluster.process(member).said("an unfinished import"));
        }
        stores.import(&format!("--from leader --same-as {}", checked.value("checksum")));
    }
    cluster.restart_all(&[0, 1, 2]);
    let mut leader = leader(&cluster);
    compare(&stores, &mut leader);
    deliver_waiting(&stores, &mut leader);
    leader.request_send("Expired", 0, b"the first one here").unwrap();
    assert_eq!(leader.receive().unwrap().number("queueOffset"), 5);
}

fn stopped_and_empty() -> Cluster {
    let mut cluster = Cluster::start_with(SETTINGS);
    cluster.kill_all();
    for member in 0..3 {
        fs::remove_dir_all(cluster.directory().join(format!("store-n{member}"))).unwrap();
    }
    cluster
}

/// Makes the next imports write the store of this member.
fn choose(stores: &Stores, cluster: &Cluster, member: usize) {
    let file = cluster.directory().join(format!("broker-n{member}.conf"));
    fs::copy(file, stores.path("member.conf")).unwrap();
}

fn leader(cluster: &Cluster) -> Wire {
    poll::until("a member leads", LIMIT, || {
        let mut wire = cluster.connect(cluster.leader()?);
        wire.create_topic("Probe", 1).ok().map(|()| wire)
    })
}

fn offset(wire: &mut Wire, topic: &str, queue: &str) -> i64 {
    let query = json!({"consumerGroup": "Readers", "topic": topic, "queueId": queue});
    wire.call(QUERY_CONSUMER_OFFSET, query, b"").unwrap().number("offset")
}

fn compare(stores: &Stores, wire: &mut Wire) {
    let mut messages = Vec::new();
    for words in stores.read("queue").into_iter().filter(|words| words[..2] != ["Reborn", "3"]) {
        let (topic, queue) = (&words[0], words[1].parse().unwrap());
        let bounds =
            [wire.min_offset(topic, queue).unwrap(), wire.max_offset(topic, queue).unwrap()];
        assert_eq!(bounds.map(|offset| offset.to_string()), words[2..], "{words:?}");
        for offset in bounds[0]..bounds[1] {
            wire.request_pull(topic, queue, offset, 1).unwrap();
            let body = wire.receive().unwrap().body;
            // Parse with the library instead of the test client, because one message has an IPv6 host.
            let record = records(&body).next().unwrap().unwrap();
            let (offset, stored_ms) = (record.queue_offset, record.store_timestamp_ms);
            messages
                .push(format!("{topic} {queue} {offset} {stored_ms} {}", body_crc(record.body)));
        }
    }
    let expected = stores.read("message");
    assert!(expected.len() > 400);
    assert_eq!(messages, expected.iter().map(|words| words.join(" ")).collect::<Vec<_>>());
    for (key, message) in stores.read("key").iter().zip(&expected) {
        let query = json!({
            "topic": key[0], "key": key[1], "maxNum": "32",
            "beginTimestamp": message[3], "endTimestamp": message[3],
        });
        let body = wire.call(QUERY_MESSAGE, query, b"").unwrap().body;
        let found =
            records(&body).flatten().map(|it| format!("[{}/{}]", it.queue_id, it.queue_offset));
        assert_eq!(found.collect::<Vec<_>>(), key[2..], "{key:?}");
    }
    for words in stores.read("offset") {
        assert_eq!(offset(wire, &words[1], &words[2]).to_string(), words[3]);
    }
}

/// Commits the open transactions. Every message that waited is due by now, and arrives once.
fn deliver_waiting(stores: &Stores, leader: &mut Wire) {
    for half in leader.pull_all("RMQ_SYS_TRANS_HALF_TOPIC", 0, 0).unwrap() {
        let commit = json!({
            "producerGroup": "Payers", "tranStateTableOffset": half.queue_offset.to_string(),
            "commitLogOffset": half.position.to_string(), "commitOrRollback": "8",
        });
        leader.call(END_TRANSACTION, commit, b"").unwrap().succeeded().unwrap();
    }
    let mut expected: Vec<String> = stores.read("later").iter().map(|it| it[0].clone()).collect();
    let mut arrived = poll::until("the waiting messages arrive", LIMIT, || {
        let records = (0..4).flat_map(|queue| leader.pull_all("Later", queue, 0).unwrap());
        let names: Vec<_> = records.map(|record| String::from_utf8(record.body).unwrap()).collect();
        expected.iter().all(|name| names.contains(name)).then_some(names)
    });
    expected.sort();
    arrived.sort();
    assert_eq!(arrived, expected);
}
