//! Every kind of data in a RocketMQ 5.5 store is imported, reported as skipped with its amount, or rejected.
//!
//! The tests write the store of a plain master themselves, without ConsumeQueues.

use std::collections::BTreeMap;
use std::fs;

use bytes::{BufMut as _, BytesMut};
use raftmq_protocol::record::RecordParts;
use serde_json::{Value, json};

use super::stores::{Stores, flip};

const CHECK: &str = "--from master --check";
const FILE_BYTES: usize = 1 << 20;
/// The CommitLog begins here: retention has removed its first file.
const START: usize = FILE_BYTES;
const LOG: &str = "master/commitlog/00000000000001048576";
const NOW_MS: i64 = 1_700_000_000_000;
const BODY_AT: usize = 88;
const TIMERS: &str = "rmq_sys_wheel_timer";

struct Master {
    stores: Stores,
    log: BytesMut,
    next_offsets: BTreeMap<String, i64>,
    stored_ms: i64,
}

impl Master {
    fn new() -> Master {
        let (stores, log) = (Stores::empty(), BytesMut::new());
        let master = Master { stores, log, next_offsets: BTreeMap::new(), stored_ms: NOW_MS };
        let topic = json!({"topicName": "Pay", "readQueueNums": 1, "writeQueueNums": 1, "perm": 6});
        master.config("topics.json", json!({"topicConfigTable": {"Pay": topic}}));
        master
    }

    fn file(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.stores.path("master").join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    fn config(&self, name: &str, content: Value) {
        self.file(&format!("config/{name}"), content.to_string());
    }

    fn rocksdb(&self, directory: &str, bytes: usize) {
        self.file(&format!("{directory}/CURRENT"), "MANIFEST-000005\n");
        self.file(&format!("{directory}/000004.log"), vec![1; bytes]);
    }

    /// Appends a message whose body and unique key are `key`. Returns its position.
    fn send(&mut self, topic: &str, key: &str, properties: &str) -> usize {
        let (position, host) = (START + self.log.len(), "127.0.0.1:10911".parse().unwrap());
        let next = self.next_offsets.entry(topic.to_owned()).or_default();
        let properties = format!("UNIQ_KEY={key};{properties}");
        let properties = properties.replace('=', "\u{1}").replace(';', "\u{2}");
        let record = RecordParts {
            queue_id: 0,
            flag: 0,
            queue_offset: *next,
            physical_offset: position as i64,
            sys_flag: 0,
            born_timestamp_ms: NOW_MS,
            born_host: host,
            store_timestamp_ms: self.stored_ms,
            store_host: host,
            reconsume_times: 0,
            prepared_transaction_offset: 0,
            body: key.as_bytes(),
            topic,
            properties: properties.as_bytes(),
        };
        record.encode(&mut self.log);
        *next += 1;
        position
    }

    fn send_many(&mut self, count: usize) -> Vec<usize> {
        (0..count).map(|number| self.send("Pay", &format!("payment{number}"), "")).collect()
    }

    fn stop(&self) -> &Stores {
        let mut file = self.log.clone();
        file.resize(FILE_BYTES, 0);
        self.file(&LOG["master/".len()..], file);
        &self.stores
    }
}

fn timer(due_ms: i64) -> String {
    format!("REAL_TOPIC=Pay;REAL_QID=0;TIMER_OUT_MS={due_ms};")
}

#[test]
fn import_rejects_a_corrupt_commit_log_unless_configured_to_stop_at_the_corruption() {
    let mut master = Master::new();
    let positions = master.send_many(1_000);
    let (stores, log) = (master.stop(), master.stores.path(LOG));
    let end_at = format!("--end-at {}", positions[9]);
    // The length, the magic, the position and the body of a record.
    for at in [3, 5, 35, BODY_AT].map(|field| positions[9] - START + field) {
        flip(&log, at);
        assert!(stores.refused(CHECK, &end_at).contains(LOG));
        let cut = stores.import(&format!("{CHECK} {end_at}"));
        assert_eq!(cut.number("messages"), 9);
        cut.says("not taken: 990 messages of the ");
        flip(&log, at);
    }
    let mut zeroed = fs::read(&log).unwrap();
    zeroed[positions[9] - START..positions[900] - START].fill(0);
    fs::write(&log, zeroed).unwrap();
    stores.refused(CHECK, &end_at);
}

#[test]
fn import_fails_on_a_corrupt_final_timer_message_only_if_a_consume_queue_indexes_it() {
    let mut master = Master::new();
    master.send_many(1);
    let position = master.send(TIMERS, "reminder", &timer(NOW_MS + 60_000));
    flip(&master.stop().path(LOG), position - START + BODY_AT);
    master.stores.import(CHECK).says("not taken: an unfinished write of ");
    let mut unit = BytesMut::new();
    unit.put_u64(position as u64);
    unit.put_u32((START + master.log.len() - position) as u32);
    unit.resize(60, 0);
    master.file(&format!("consumequeue/{TIMERS}/0/{:020}", 0), unit);
    master.stores.refused(CHECK, "later messages were stored");
}

#[test]
fn import_skips_and_counts_stale_messages_past_the_end_of_the_log() {
    let mut master = Master::new();
    master.send_many(5);
    master.log.put_slice(b"the rest of a message that was overwritten");
    master.stored_ms -= 1_000;
    master.send_many(3);
    let report = master.stop().import(CHECK);
    assert_eq!(report.number("messages"), 5);
    report.says("not taken: 3 messages of the ");
}

#[test]
fn import_recovers_rocksdb_timers_and_transactions_from_the_commit_log() {
    let mut master = Master::new();
    let (overdue, later) = (timer(NOW_MS - 5_000), timer(NOW_MS + 60_000));
    master.send(TIMERS, "overdue", &overdue);
    master.send(TIMERS, "delivered", &overdue);
    master.send("Pay", "delivered", &format!("TIMER_OUT_MS={};", NOW_MS - 5_000));
    master.send(TIMERS, "rolled", &later);
    master.send(TIMERS, "rolled", &format!("{later}TIMER_ROLL_LABEL=R;"));
    let half = "REAL_TOPIC=Pay;REAL_QID=0;TRAN_MSG=true;PGROUP=Payers;";
    let [_, rolled_back] = ["open", "rolled back"]
        .map(|key| master.send("RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC", key, half));
    master.send(
        "RMQ_SYS_ROCKSDB_TRANS_OP_HALF_TOPIC",
        "d",
        &format!("TRANS_OFFSET={rolled_back};"),
    );
    // The timer wheel's checkpoint is past all these timers, although the wheel holds none of them.
    master.file("config/timercheck", [NOW_MS, 0, 4].map(i64::to_be_bytes).concat());
    master.rocksdb("rocksdbstore", 100);
    let report = master.stop().import("--from master");
    assert_eq!(report.number("waiting with a delivery time"), 2);
    assert_eq!(report.number("open transactions"), 1);
    assert_eq!(report.number("messages"), 1);
}

#[test]
fn import_rejects_rocksdb_only_data_unless_explicitly_skipped() {
    for (directory, part) in [
        ("config/topics", "config"),
        ("config/subscriptionGroups", "config"),
        ("config/consumerOffsets", "config"),
        ("config/metadata", "config"),
        ("config/rdb", "config"),
        ("kvStore", "pops"),
    ] {
        let mut master = Master::new();
        master.send_many(1);
        master.rocksdb(directory, 0);
        master.stop().import(CHECK);
        master.rocksdb(directory, 321);
        let flag = format!("--without-rocksdb {part}");
        master.stores.refused(CHECK, &flag);
        let report = master.stores.import(&format!("{CHECK} {flag}"));
        report.says(&format!("321 bytes in RocksDB ({directory})"));
    }
}

#[test]
fn import_reads_consumer_offsets_from_the_lmq_offset_file() {
    let mut master = Master::new();
    master.send("Pay", "both", "INNER_MULTI_DISPATCH=%LMQ%a,%LMQ%b;");
    let offsets = json!({"Pay@Readers": {"0": 1}, "%LMQ%a@Readers": {"0": 1}});
    let file = json!({"offsetTable": offsets, "lmqOffsetTable": {"%LMQ%b@%LMQ%mqtt": 1}});
    master.config("lmqConsumerOffset.json", file);
    let report = master.stop().import(CHECK);
    assert_eq!(report.number("group offsets"), 1);
    report.says("not taken: 2 messages of light queues and lite topics; topic Pay has them");
    report.says("not taken: offsets of MQTT groups in light queues: 1");
    report.says("in topics that are not imported: 1");
    master.config("consumerOffset.json", json!({"offsetTable": {"Pay@Readers": {"0": 0}}}));
    master.stores.refused(CHECK, "enableLmq");
}

#[test]
fn import_reports_skipped_tiered_compacted_and_batch_messages() {
    let mut master = Master::new();
    master.next_offsets.insert("Pay".to_owned(), 40);
    let positions = master.send_many(3);
    master.send("Batches", "ten", "INNER_NUM=10;");
    let queues = json!({
        "0": {"minOffset": 10, "maxOffset": 42}, "1": {"minOffset": 0, "maxOffset": 7},
    });
    master.config("tieredStoreMetadata.json", json!({"queueMetadataTable": {"Pay": queues}}));
    // The first two copies name positions before the start of the log.
    let mut compacted = master.log.clone();
    for position in &positions[..2] {
        compacted[position - START + 28..][..8].fill(0);
    }
    master.file(&format!("compaction/compactionLog/Pay/0/{:020}", 0), compacted);
    master.rocksdb("consumequeue", 55);
    master.file("novelty/data", "1234");
    let report = master.stop().import(CHECK);
    report.says("not taken: 37 messages of topic Pay (only in tiered storage)");
    report.says("not taken: 2 messages of topic Pay (only in its compacted files)");
    report.says("not taken: 10 messages of topic Batches");
    report.says("55 bytes in RocksDB (consumequeue)");
    report.says("not taken: novelty, which raftmq does not know: 4 bytes");
}
