//! This version opens the stores of earlier versions without losing data.
//!
//! All stores have messages, an offset and a delayed message. From feature level 2 on they have an open transaction and
//! a waiting timer too. From level 6 on they also have popped messages, a topic that was created again, and changed
//! members. [`fixtures`] says how a release gets its own.

mod archives;
mod group;

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use serde_json::json;

use crate::support::cluster::{BOOT_LIMIT, built};
use crate::support::fixtures::{
    self, LEVEL_FLOOR, LEVELS_WITH_ARCHIVES, Member, NO_AUTOMATIC_RAISE, STORES, spawn,
    with_every_feature,
};
use crate::support::pop::PopGroup;
use crate::support::ports::HeldPorts;
use crate::support::wire::{Record, SUCCESS, Wire};
use crate::support::{admin, every_feature, poll};

/// From this feature level on, a store has an open transaction and a timer.
const LEVEL_OF_TRANSACTIONS: u64 = 2;
/// From this feature level on, a store has what [`make_more`] writes.
const LEVEL_OF_MEMBERS: u64 = 6;
/// From this feature level on, a store with every feature has the denials of a deleted user.
const LEVEL_OF_FORMER_USERS: u64 = 15;
/// The highest feature level of this version.
const LEVEL: u64 = 16;
const ORDERS: &str = "Orders";
const QUEUES: i32 = 2;
const LATER: &str = "Later";
const PAYMENTS: &str = "Payments";
const REMINDERS: &str = "Reminders";
const REBORN: &str = "Reborn";
const WORKERS: PopGroup<'_> = PopGroup {
    group: "Workers",
    topic: "Jobs",
    invisible_ms: TIMER_DELAY_MS,
    poll_ms: 0,
    attempt_id: None,
};
const HALF_MESSAGES: &str = "RMQ_SYS_TRANS_HALF_TOPIC";
/// Longer than it takes to write the store.
const TIMER_DELAY_MS: i64 = 8_000;
const GROUP: &str = "Readers";
/// Fills several segments of the smallest size.
const MESSAGES: usize = 150;
const BODY_BYTES: usize = 1500;
const COMMITTED: i64 = 41;
const LIMIT: Duration = Duration::from_secs(60);
const NEWER_FORMAT_EXIT_CODE: i32 = 8;
const SEND_MESSAGE_V2: i32 = 310;
const QUERY_CONSUMER_OFFSET: i32 = 14;
const UPDATE_CONSUMER_OFFSET: i32 = 15;
const UPDATE_GROUP: i32 = 200;
const DELETE_TOPIC: i32 = 215;
const END_TRANSACTION: i32 = 37;
/// The system flags of a half message and of its commit.
const HALF: i32 = 4;
const COMMIT: i32 = 8;

#[test]
fn stores_of_earlier_versions_rise_to_the_level_floor_and_are_readable() {
    check_all_stores("");
}

#[test]
fn stores_rise_to_the_level_floor_although_automatic_raises_are_off() {
    check_all_stores(NO_AUTOMATIC_RAISE);
}

fn check_all_stores(settings: &str) {
    for (name, level) in STORES {
        let folder = fixtures::unpacked(name);
        check_files(folder.path());
        check(folder.path(), level, settings);
    }
}

/// The last release at feature level 6 wrote this store, and could not read the topic. The topic had 5 messages, was
/// deleted and recreated, and got 3 messages in a closed extent. A second topic did the same in the open extent.
#[test]
fn topics_recreated_by_an_earlier_version_are_readable() {
    let folder = fixtures::unpacked("store-topics-created-again");
    let (member, mut wire) = Member::start(built(), folder.path(), "");
    assert!(member.process.said("extents_rebuilt=0"), "{}", member.process.tail());
    for topic in [ORDERS, PAYMENTS] {
        assert_eq!(wire.min_offset(topic, 0).unwrap(), 5);
        let records = wire.pull_all(topic, 0, 5).unwrap();
        let bodies: Vec<Vec<u8>> = records.into_iter().map(|record| record.body).collect();
        assert_eq!(bodies, [b"new-0", b"new-1", b"new-2"], "{topic}");
    }
}

/// Always runs, so that the fixture generator still works when the next fixture is needed.
#[test]
fn the_store_fixture_generator_writes_a_valid_store() {
    let folder = tempfile::tempdir().unwrap();
    make(&fixtures::writer(), folder.path());
    check_files(folder.path());
    fixtures::keep("RAFTMQ_KEEP_STORE", folder.path(), &["store"]);
    check(folder.path(), LEVEL, "");
}

#[test]
fn stores_written_by_earlier_releases_with_all_features_enabled_are_readable() {
    for level in LEVELS_WITH_ARCHIVES {
        check_every_feature(fixtures::unpacked(&format!("features-level-{level}")).path(), level);
    }
}

#[test]
fn the_all_features_fixture_generator_writes_a_valid_store() {
    let (folder, writer) = (tempfile::tempdir().unwrap(), fixtures::writer());
    let (folder, accounts) = (folder.path(), every_feature::account_settings());
    // The user comes first, so that it is in a snapshot too.
    with_every_feature(&writer, folder, &accounts, |_, leader| leader.write_former_user());
    with_every_feature(&writer, folder, "", |_, leader| leader.write_at(LEVEL, 65_536));
    fixtures::keep("RAFTMQ_KEEP_FEATURES", folder, &["store", "disk1", "disk2", "archive"]);
    check_every_feature(folder, LEVEL);
}

fn check_every_feature(folder: &Path, level: u64) {
    with_every_feature(built(), folder, NO_AUTOMATIC_RAISE, |member, leader| {
        assert_eq!(member.feature_level(), level.max(LEVEL_FLOOR));
        leader.check_at(level);
    });
    check_former_user(folder, level);
}

fn check_former_user(folder: &Path, level: u64) {
    if level >= LEVEL_OF_FORMER_USERS {
        let accounts = every_feature::account_settings();
        with_every_feature(built(), folder, &accounts, |_, leader| leader.check_former_user());
    }
}

#[test]
fn a_store_of_a_newer_version_is_refused_and_left_as_it_is() {
    let folder = fixtures::unpacked("store-format-1");
    let identity = folder.path().join("store/dledger-n0/identity");
    let text = std::fs::read_to_string(&identity).unwrap().replace("format 1", "format 2");
    let body = &text[..text.rfind("crc32=").unwrap()];
    let newer = format!("{body}crc32={:08x}\n", crc32fast::hash(body.as_bytes()));
    std::fs::write(&identity, &newer).unwrap();
    let mut refused = Member::spawn(built(), folder.path(), "").process;
    let status = poll::until("the broker ends", LIMIT, || refused.ended());
    assert_eq!(status.code(), Some(NEWER_FORMAT_EXIT_CODE), "{}", refused.tail());
    for said in ["identity has format 2", "a newer one has run here"] {
        assert!(refused.said(said), "{}", refused.tail());
    }
    assert_eq!(std::fs::read_to_string(&identity).unwrap(), newer);
}

#[test]
fn a_store_of_the_first_release_has_later_features_at_once_and_keeps_its_new_level() {
    let folder = fixtures::unpacked("store-format-1");
    let (member, mut wire) = Member::start(built(), folder.path(), NO_AUTOMATIC_RAISE);
    let address = member.address.to_string();
    for (topic, attribute) in [
        ("Once", "+dedup=true"),
        ("Kept", "+reserve.time=1"),
        ("State", "+cleanup.policy=COMPACTION"),
    ] {
        let answer = admin::run(&["updateTopic", "-b", &address, "-t", topic, "-a", attribute]);
        assert!(answer.success(), "{answer:?}");
    }
    let offsets = ["first", "again"].map(|body| {
        wire.request_send_with("Once", 0, &[("RAFTMQ_DEDUP_KEY", "key")], body.as_bytes()).unwrap();
        wire.receive().unwrap().succeeded().unwrap().number("queueOffset")
    });
    assert_eq!(offsets, [0, 0]);
    drop(member);
    let (member, _) = Member::start(built(), folder.path(), NO_AUTOMATIC_RAISE);
    assert_eq!(member.feature_level(), LEVEL_FLOOR);
}

#[test]
fn a_store_of_the_last_release_rises_after_the_configured_time_and_stays_there() {
    let folder = fixtures::unpacked("store-level-15");
    let (member, _) = Member::start(built(), folder.path(), "");
    assert_eq!(member.feature_level(), LEVEL_FLOOR);
    drop(member);
    let (member, _) = Member::start(built(), folder.path(), "featureLevelRaiseAfterMs=1");
    poll::until("the level rises", LIMIT, || (member.feature_level() == LEVEL).then_some(()));
    drop(member);
    let (member, _) = Member::start(built(), folder.path(), "");
    assert_eq!(member.feature_level(), LEVEL);
}

/// Writes a store with files of all kinds. The process is killed several times.
fn make(program: &Path, folder: &Path) {
    make_more(program, folder);
    // The message is due long after the process has ended.
    let (mut member, mut wire) = Member::start(program, folder, "messageDelayLevel=2h");
    wire.create_topic(ORDERS, QUEUES).unwrap();
    wire.create_topic(LATER, 1).unwrap();
    let group = json!({ "groupName": GROUP, "retryQueueNums": 1 }).to_string();
    wire.call(UPDATE_GROUP, json!({}), group.as_bytes()).unwrap().succeeded().unwrap();
    for number in 0..MESSAGES / 2 {
        send(&mut wire, number);
    }
    let delayed = properties_with("later", "DELAY\u{1}1\u{2}");
    assert_eq!(send_to(&mut wire, LATER, 0, b"later", &delayed), 0);
    wire.create_topic(PAYMENTS, 1).unwrap();
    wire.create_topic(REMINDERS, 1).unwrap();
    let half = properties_with("payment", "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}payers\u{2}");
    send_flagged(&mut wire, PAYMENTS, 0, HALF, b"payment", &half);
    let timer = properties_with("reminder", &format!("TIMER_DELAY_MS\u{1}{TIMER_DELAY_MS}\u{2}"));
    send_to(&mut wire, REMINDERS, 0, b"reminder", &timer);
    member.process.kill();
    // The second start writes a checkpoint from the newest snapshot.
    let (mut member, mut wire) = Member::start(program, folder, "messageDelayLevel=2h");
    for number in MESSAGES / 2..MESSAGES {
        send(&mut wire, number);
    }
    let commit = json!({
        "consumerGroup": GROUP, "topic": ORDERS, "queueId": "1",
        "commitOffset": COMMITTED.to_string(),
    });
    wire.call(UPDATE_CONSUMER_OFFSET, commit, b"").unwrap().succeeded().unwrap();
    assert_eq!(committed(&mut wire), COMMITTED);
    member.process.kill();
}

/// Writes the first part of the store: a second member joins and leaves, a topic is deleted and recreated, and the
/// second of three popped jobs is acked.
fn make_more(program: &Path, folder: &Path) {
    let held_ports = HeldPorts::new(3);
    let [names, clients, peers] = held_ports.numbers()[..] else { unreachable!() };
    let text = format!("listenPort={names}\nbindAddress=127.0.0.1\nkvConfigPath=kv.json\n");
    std::fs::write(folder.join("namesrv.conf"), text).unwrap();
    let name_server = spawn(program, folder, "namesrv", "namesrv");
    name_server.await_line("boot success", BOOT_LIMIT);
    let names = format!("127.0.0.1:{names}");
    let (mut member, mut wire) = Member::start(program, folder, &format!("namesrvAddr={names}"));

    let first = std::fs::read_to_string(folder.join("member.conf")).unwrap();
    let listed = first.lines().find(|line| line.starts_with("dLegerPeers=")).unwrap();
    let guest = format!("n1-127.0.0.1:{peers}");
    let text = format!(
        "{first}listenPort={clients}\nstorePathRootDir=guest\n{listed};{guest}\ndLegerSelfId=n1\n\
         raftJoinsGroup=true\n"
    );
    std::fs::write(folder.join("guest.conf"), text).unwrap();
    let second = spawn(program, folder, "broker", "guest");
    second.await_line("boot success", BOOT_LIMIT);
    for (command, who) in [("addMember", guest.as_str()), ("removeMember", "n1")] {
        let words = [command, "-g", "broker-a", "-m", who];
        poll::until(command, LIMIT, || admin::run_at(&names, None, &words).success().then_some(()));
    }
    poll::until("it leads", LIMIT, || wire.create_topic(REBORN, 1).ok());

    send_to(&mut wire, REBORN, 0, b"old", "");
    wire.call(DELETE_TOPIC, json!({ "topic": REBORN }), b"").unwrap().succeeded().unwrap();
    wire.create_topic(REBORN, 1).unwrap();
    assert_eq!(send_to(&mut wire, REBORN, 0, b"new", ""), 1);

    wire.create_topic(WORKERS.topic, 1).unwrap();
    for job in ["job 0", "job 1", "job 2"] {
        send_to(&mut wire, WORKERS.topic, 0, job.as_bytes(), "");
    }
    let jobs = WORKERS.pop(&mut wire, 3);
    assert_eq!(WORKERS.ack(&mut wire, &jobs[1]).unwrap(), SUCCESS);
    member.process.kill();
}

/// Checks what [`make_more`] wrote.
fn check_more(folder: &Path, wire: &mut Wire) {
    let members = std::fs::read_to_string(folder.join("store/dledger-n0/members")).unwrap();
    assert!(members.contains("\nvoters=1\n") && members.contains(" 2@"), "{members}");
    assert_eq!(wire.min_offset(REBORN, 0).unwrap(), 1);
    let reborn = wire.pull_all(REBORN, 0, 1).unwrap();
    assert_eq!(Vec::from_iter(reborn.into_iter().map(|record| record.body)), [b"new"]);
    let mut again = BTreeSet::new();
    poll::until("the jobs without an acknowledgement come again", LIMIT, || {
        again.extend(WORKERS.pop(wire, 3).into_iter().map(|job| job.body));
        (again.len() >= 2).then_some(())
    });
    assert_eq!(Vec::from_iter(again), ["job 0", "job 2"]);
}

/// Checks that everything is there that `make` wrote at a feature level, and that the store can be written.
fn check(folder: &Path, level: u64, settings: &str) {
    let (member, mut wire) =
        Member::start(built(), folder, &format!("{settings}messageDelayLevel=1s"));
    assert_eq!(member.feature_level(), level.max(LEVEL_FLOOR));
    // The extents are still valid. The checkpoint is rebuilt if its format version has no integrity digest.
    assert!(member.process.said("extents_rebuilt=0"), "{}", member.process.tail());
    for queue in 0..QUEUES {
        let expected: Vec<Vec<u8>> =
            (0..MESSAGES).filter(|number| queue_of(*number) == queue).map(body).collect();
        assert_eq!(wire.min_offset(ORDERS, queue).unwrap(), 0);
        assert_eq!(wire.max_offset(ORDERS, queue).unwrap(), expected.len() as i64);
        let records = wire.pull_all(ORDERS, queue, 0).unwrap();
        let offsets = records.iter().map(|record| record.queue_offset);
        assert!(offsets.eq(0..expected.len() as i64), "queue {queue} has a hole");
        let bodies: Vec<Vec<u8>> = records.into_iter().map(|record| record.body).collect();
        assert!(bodies == expected, "queue {queue} holds other messages");
    }
    assert_eq!(committed(&mut wire), COMMITTED);
    assert_eq!(arrived(&mut wire, LATER), b"later");
    if level >= LEVEL_OF_TRANSACTIONS {
        assert_eq!(wire.max_offset(PAYMENTS, 0).unwrap(), 0, "its outcome is not known");
        commit(&mut wire);
        assert_eq!(arrived(&mut wire, PAYMENTS), b"payment");
        assert_eq!(arrived(&mut wire, REMINDERS), b"reminder");
    }
    if level >= LEVEL_OF_MEMBERS {
        check_more(folder, &mut wire);
    }
    assert_eq!(send(&mut wire, MESSAGES), (MESSAGES / QUEUES as usize) as i64);
}

/// Waits for a topic's only message and returns its body.
fn arrived(wire: &mut Wire, topic: &str) -> Vec<u8> {
    let mut records: Vec<Record> = poll::until("the message comes", LIMIT, || {
        Some(wire.pull_all(topic, 0, 0).unwrap()).filter(|records| !records.is_empty())
    });
    assert_eq!(records.len(), 1, "{topic}");
    records.remove(0).body
}

/// Commits the only open transaction.
fn commit(wire: &mut Wire) {
    let half = wire.pull_all(HALF_MESSAGES, 0, 0).unwrap().remove(0);
    let end = json!({
        "producerGroup": "payers", "tranStateTableOffset": half.queue_offset.to_string(),
        "commitLogOffset": half.position.to_string(), "commitOrRollback": COMMIT.to_string(),
        "fromTransactionCheck": "false", "msgId": "payment", "transactionId": "payment",
    });
    wire.call(END_TRANSACTION, end, b"").unwrap().succeeded().unwrap();
}

/// Checks that the store has files of every kind.
fn check_files(folder: &Path) {
    let (log, store) = (folder.join("store/dledger-n0"), folder.join("store"));
    let names = |directory: &Path| -> Vec<String> {
        let files = std::fs::read_dir(directory).unwrap();
        files.map(|file| file.unwrap().file_name().into_string().unwrap()).collect()
    };
    let logged = names(&log);
    let count = |wanted: &dyn Fn(&str) -> bool| logged.iter().filter(|name| wanted(name)).count();
    assert!(count(&|name| name.len() == 20) >= 3, "segments: {logged:?}");
    for kind in [".index", ".snapshot", "hard-state", "identity"] {
        assert!(count(&|name| name.ends_with(kind)) > 0, "no {kind}: {logged:?}");
    }
    assert!(!names(&store.join("extents")).is_empty(), "no extent files");
    assert!(store.join("checkpoint/db").exists(), "no checkpoint");
}

fn queue_of(number: usize) -> i32 {
    number as i32 % QUEUES
}

fn body(number: usize) -> Vec<u8> {
    let mut body = format!("order {number}").into_bytes();
    body.resize(BODY_BYTES, b'.');
    body
}

/// Sends a message and returns its queue offset.
fn send(wire: &mut Wire, number: usize) -> i64 {
    let properties = properties_with(&format!("order-{number}"), "TAGS\u{1}T\u{2}");
    send_to(wire, ORDERS, queue_of(number), &body(number), &properties)
}

fn properties_with(key: &str, more: &str) -> String {
    format!("UNIQ_KEY\u{1}{key}\u{2}KEYS\u{1}{key}\u{2}{more}")
}

fn send_to(wire: &mut Wire, topic: &str, queue: i32, body: &[u8], properties: &str) -> i64 {
    send_flagged(wire, topic, queue, 0, body, properties)
}

fn send_flagged(
    wire: &mut Wire,
    topic: &str,
    queue: i32,
    flags: i32,
    body: &[u8],
    properties: &str,
) -> i64 {
    let ext = json!({
        "a": "maker", "b": topic, "c": "TBW102", "d": "4", "e": queue.to_string(), "f": flags.to_string(),
        "g": "1700000000000", "h": "0", "i": properties, "j": "0", "k": "false",
    });
    let answer = wire.call(SEND_MESSAGE_V2, ext, body).unwrap();
    assert_eq!(answer.code, SUCCESS, "{}", answer.remark);
    answer.number("queueOffset")
}

fn committed(wire: &mut Wire) -> i64 {
    let ask = json!({ "consumerGroup": GROUP, "topic": ORDERS, "queueId": "1" });
    wire.call(QUERY_CONSUMER_OFFSET, ask, b"").unwrap().succeeded().unwrap().number("offset")
}
