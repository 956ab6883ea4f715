//! This version opens the stores of earlier versions without losing data.
//!
//! `fixtures/store-format-1.tar.gz` was written by this test with the first program of that format, and stays.
//! The archives `fixtures/store-level-N.tar.gz` are of groups at these feature levels and have an open transaction and
//! a waiting timer too. From level 6 on they also have popped messages, a topic that was created again, and changed
//! members. A later format or level gets another archive beside them, written by
//! `RAFTMQ_KEEP_STORE=tests/fixtures/store-level-N.tar.gz cargo test --test smoke upgrade::`.
//! `RAFTMQ_WRITER=PATH` has another program write it.
//! `RAFTMQ_KEEP_FEATURES=tests/fixtures/features-level-N.tar.gz` keeps the store of [`every_feature`] in the same way.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::support::admin;
use crate::support::cluster::{BOOT_LIMIT, built};
use crate::support::disk::ROOMY_DISK;
use crate::support::every_feature::{self, Leader};
use crate::support::poll;
use crate::support::pop::PopGroup;
use crate::support::ports::{HeldPorts, OWN_PORTS};
use crate::support::process::Process;
use crate::support::wire::{Record, SUCCESS, Wire};
use serde_json::{Value, json};

/// The stores of earlier versions, each with the feature level of its group.
const ARCHIVES: [(&str, u64); 8] = [
    ("store-format-1.tar.gz", 0),
    ("store-level-2.tar.gz", 2),
    ("store-level-3.tar.gz", 3),
    ("store-level-4.tar.gz", 4),
    ("store-level-6.tar.gz", 6),
    ("store-level-12.tar.gz", 12),
    ("store-level-13.tar.gz", 13),
    ("store-level-14.tar.gz", 14),
];
/// From this feature level on, a store has an open transaction and a timer.
const LEVEL_OF_TRANSACTIONS: u64 = 2;
/// From this feature level on, a store has what [`make_more`] writes.
const LEVEL_OF_MEMBERS: u64 = 6;
/// The highest feature level of this version.
const LEVEL: u64 = 15;
const ARCHIVE_BYTES_MAX: u64 = 300 * 1024;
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
const DELETE_GROUP: i32 = 207;
const END_TRANSACTION: i32 = 37;
/// The system flags of a half message and of its commit.
const HALF: i32 = 4;
const COMMIT: i32 = 8;

#[test]
fn stores_written_by_earlier_versions_are_readable() {
    for (archive, level) in ARCHIVES {
        let folder = tempfile::tempdir().unwrap();
        let path = fixtures().join(archive);
        let bytes = std::fs::metadata(&path).unwrap().len();
        assert!(bytes <= ARCHIVE_BYTES_MAX, "{archive} has {bytes} bytes");
        tar(&["-xzf", path.to_str().unwrap()], folder.path());
        check_files(folder.path());
        check(folder.path(), level);
    }
}

/// The last release at feature level 6 wrote this store, and could not read the topic. The topic had 5 messages, was
/// deleted and recreated, and got 3 messages in a closed extent. A second topic did the same in the open extent.
#[test]
fn topics_recreated_by_an_earlier_version_are_readable() {
    let folder = tempfile::tempdir().unwrap();
    let archive = fixtures().join("store-topics-created-again.tar.gz");
    tar(&["-xzf", archive.to_str().unwrap()], folder.path());
    let (member, mut wire) = Member::start(folder.path(), "");
    assert!(member.process.said("extents_rebuilt=0"), "{}", member.process.tail());
    for topic in [ORDERS, PAYMENTS] {
        assert_eq!(wire.min_offset(topic, 0).unwrap(), 5);
        let records = wire.pull_all(topic, 0, 5).unwrap();
        let bodies: Vec<Vec<u8>> = records.into_iter().map(|record| record.body).collect();
        assert_eq!(bodies, [b"new-0", b"new-1", b"new-2"], "{topic}");
    }
}

/// At this store's feature level, deleting a group clears the in-flight state of its popped messages.
#[test]
fn deleting_a_group_at_an_old_feature_level_redelivers_its_in_flight_messages() {
    let folder = tempfile::tempdir().unwrap();
    let archive = fixtures().join("store-topics-created-again.tar.gz");
    tar(&["-xzf", archive.to_str().unwrap()], folder.path());
    let (member, mut wire) = Member::start(folder.path(), "");
    let group = PopGroup {
        group: GROUP,
        topic: ORDERS,
        invisible_ms: 3_600_000,
        poll_ms: 0,
        attempt_id: None,
    };
    assert_eq!(group.pop(&mut wire, 32).len(), 3);
    wire.call(DELETE_GROUP, json!({ "groupName": GROUP }), b"").unwrap().succeeded().unwrap();
    assert_eq!(group.pop(&mut wire, 32).len(), 3);
    assert!(member.feature_level() < LEVEL);
}

/// Always runs, so that the fixture generator still works when the next fixture is needed.
#[test]
fn the_store_fixture_generator_writes_a_valid_store() {
    let folder = tempfile::tempdir().unwrap();
    let writer = std::env::var_os("RAFTMQ_WRITER");
    make(writer.as_ref().map_or(built(), Path::new), folder.path());
    check_files(folder.path());
    keep("RAFTMQ_KEEP_STORE", folder.path(), &["store"]);
    check(folder.path(), LEVEL);
}

/// Packs directories into the file that a variable of the environment names, if it is set.
fn keep(variable: &str, folder: &Path, directories: &[&str]) {
    let Some(archive) = std::env::var_os(variable) else { return };
    let archive = Path::new(env!("CARGO_MANIFEST_DIR")).join(archive);
    let flags = ["--owner=0", "--group=0", "--numeric-owner", "-czf", archive.to_str().unwrap()];
    tar(&[&flags[..], directories].concat(), folder);
}

#[test]
fn stores_written_by_earlier_releases_with_all_features_enabled_are_readable() {
    for level in [12, 13, 14] {
        let archive = format!("features-level-{level}.tar.gz");
        let folder = tempfile::tempdir().unwrap();
        tar(&["-xzf", fixtures().join(archive).to_str().unwrap()], folder.path());
        with_every_feature(built(), folder.path(), |leader| leader.check_at(level));
    }
}

#[test]
fn the_all_features_fixture_generator_writes_a_valid_store() {
    let (folder, writer) = (tempfile::tempdir().unwrap(), std::env::var_os("RAFTMQ_WRITER"));
    with_every_feature(writer.as_ref().map_or(built(), Path::new), folder.path(), |leader| {
        leader.write_at(LEVEL, 65_536)
    });
    keep("RAFTMQ_KEEP_FEATURES", folder.path(), &["store", "disk1", "disk2", "archive"]);
    with_every_feature(built(), folder.path(), |leader| leader.check_at(LEVEL));
}

/// Starts a member, acts on it and kills it. A connection that `act` returns is still open then.
fn with_every_feature<T>(program: &Path, folder: &Path, act: impl FnOnce(&Leader) -> T) {
    let held = HeldPorts::new(2);
    let [mqtt, amqp] = [0, 1].map(|at| SocketAddr::from((Ipv4Addr::LOCALHOST, held.numbers()[at])));
    let settings = format!(
        "{}storePathRootDir=store\nmqttPort={}\namqpPort={}",
        every_feature::settings(folder),
        mqtt.port(),
        amqp.port()
    );
    let (mut member, _) = Member::start_as(program, folder, &settings);
    let _open = act(&Leader { broker_name: "broker-a", remoting: member.address, mqtt, amqp });
    member.process.kill();
}

#[test]
fn a_store_of_a_newer_version_is_refused_and_left_as_it_is() {
    let folder = tempfile::tempdir().unwrap();
    tar(&["-xzf", fixtures().join(ARCHIVES[0].0).to_str().unwrap()], folder.path());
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
fn an_upgraded_group_keeps_its_feature_level_until_the_rollback_window_ends() {
    let folder = tempfile::tempdir().unwrap();
    tar(&["-xzf", fixtures().join(ARCHIVES[0].0).to_str().unwrap()], folder.path());
    let (member, _) = Member::start(folder.path(), "");
    assert_eq!(member.feature_level(), 0);
    drop(member);
    let (member, _) = Member::start(folder.path(), "featureLevelRaiseAfterMs=1");
    poll::until("the level rises", LIMIT, || (member.feature_level() == LEVEL).then_some(()));
    drop(member);
    let (member, _) = Member::start(folder.path(), "");
    assert_eq!(member.feature_level(), LEVEL, "for good");
}

#[test]
fn exactly_once_dedup_keys_retention_and_compaction_require_feature_level_11() {
    let folder = tempfile::tempdir().unwrap();
    tar(&["-xzf", fixtures().join(ARCHIVES[4].0).to_str().unwrap()], folder.path());
    let (member, mut wire) = Member::start(folder.path(), "");
    let before = wire.max_offset("Probe", 0).unwrap();
    for property in ["RAFTMQ_OUTPUT_OF", "RAFTMQ_DEDUP_KEY"] {
        wire.request_send_with("Probe", 0, &[(property, "g:broker-a:1:id")], b"x").unwrap();
        let answer = wire.receive().unwrap();
        assert!(answer.code == 3 && answer.remark.contains("feature level 11"), "{answer:?}");
    }
    assert_eq!(wire.max_offset("Probe", 0).unwrap(), before);
    for attribute in ["+reserve.time=1", "+cleanup.policy=COMPACTION"] {
        let answer = admin::run(&[
            "updateTopic",
            "-b",
            &member.address.to_string(),
            "-t",
            "Probe",
            "-a",
            attribute,
        ]);
        assert!(answer.problem.contains("feature level 11"), "{answer:?}");
    }
}

/// The only member of a group. Its store is in `store` below the folder.
struct Member {
    process: Process,
    address: SocketAddr,
    _ports: HeldPorts,
}

impl Member {
    fn spawn(program: &Path, folder: &Path, settings: &str) -> Member {
        let held_ports = HeldPorts::new(2);
        let ports = held_ports.numbers();
        let store = folder.join("store");
        let text = format!(
            "brokerClusterName=Upgraded\nbrokerName=broker-a\nbrokerIP1=127.0.0.1\n\
             listenPort={}\nnamesrvAddr=127.0.0.1:9\nstorePathRootDir={}\n\
             enableDLegerCommitLog=true\ndLegerGroup=broker-a\ndLegerPeers=n0-127.0.0.1:{}\n\
             dLegerSelfId=n0\nmappedFileSizeCommitLog=65536\nextentBytes=16384\n\
             fileReservedTime=876000\n{ROOMY_DISK}{settings}\n",
            ports[0],
            store.display(),
            ports[1],
        );
        std::fs::write(folder.join("member.conf"), text).unwrap();
        let process = spawn(program, folder, "broker", "member");
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, ports[0]));
        Member { process, address, _ports: held_ports }
    }

    /// The group's feature level.
    fn feature_level(&self) -> u64 {
        let address = self.address.to_string();
        let answer = admin::run(&["raftStatus", "-o", "json", "-b", &address]);
        let members: Value = serde_json::from_str(&answer.printed).unwrap();
        members[0]["status"]["featureLevel"].as_u64().unwrap()
    }

    /// Starts the member and waits until it leads.
    fn start(folder: &Path, settings: &str) -> (Member, Wire) {
        Member::start_as(built(), folder, settings)
    }

    fn start_as(program: &Path, folder: &Path, settings: &str) -> (Member, Wire) {
        let member = Member::spawn(program, folder, settings);
        member.process.await_line("boot success", BOOT_LIMIT);
        let wire = poll::until("it leads", LIMIT, || {
            let mut wire = Wire::connect(member.address).ok()?;
            wire.create_topic("Probe", 1).ok().map(|()| wire)
        });
        (member, wire)
    }
}

/// Starts a program with the file `NAME.conf` in the folder.
fn spawn(program: &Path, folder: &Path, role: &str, name: &str) -> Process {
    let mut command = Command::new(program);
    command.args([role, "-c", &format!("{name}.conf")]).current_dir(folder).env("RUST_LOG", "info");
    Process::spawn(name, command, &folder.join(format!("{name}.log")))
}

/// Writes a store with files of all kinds. The process is killed several times.
fn make(program: &Path, folder: &Path) {
    make_more(program, folder);
    // The message is due long after the process has ended.
    let (mut member, mut wire) = Member::start_as(program, folder, "messageDelayLevel=2h");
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
    let (mut member, mut wire) = Member::start_as(program, folder, "messageDelayLevel=2h");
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
    let (mut member, mut wire) = Member::start_as(program, folder, &format!("namesrvAddr={names}"));

    let first = std::fs::read_to_string(folder.join("member.conf")).unwrap();
    let listed = first.lines().find(|line| line.starts_with("dLegerPeers=")).unwrap();
    let guest = format!("n1-127.0.0.1:{peers}");
    let text = format!(
        "{first}listenPort={clients}\nstorePathRootDir=guest\n{listed};{guest}\ndLegerSelfId=n1\n\
         raftJoinsGroup=true\n{OWN_PORTS}"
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
fn check(folder: &Path, level: u64) {
    let (member, mut wire) = Member::start(folder, "messageDelayLevel=1s");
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

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures")
}

fn tar(arguments: &[&str], folder: &Path) {
    let output = Command::new("tar").args(arguments).current_dir(folder).output().unwrap();
    assert!(output.status.success(), "tar {arguments:?}: {output:?}");
}
