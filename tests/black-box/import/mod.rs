//! `raftmq import` imports the contents of RocketMQ stores, reports what it skips, and rejects untrustworthy data.

mod kinds;
mod served;
mod stores;

use std::fs;

use rustix::fs::{FlockOperation, fcntl_lock};

use self::stores::{DLEDGER, ENTRY_HEADER_BYTES, MASTER, Stores, flip, position_of};

/// In a DLedger file: the checksum of the first message's body.
const FIRST_CHECKSUM: usize = ENTRY_HEADER_BYTES + 10;
const WAITING: [&str; 3] =
    ["waiting with a delay level", "waiting with a delivery time", "open transactions"];

#[test]
fn an_import_dry_run_lists_skipped_messages_and_writes_nothing() {
    let stores = Stores::unpack(DLEDGER);
    let report =
        stores.import("--from behind --from follower --from leader --check --without-topic Jobs");
    report.says("source: leader,");
    assert_eq!(WAITING.map(|kind| report.number(kind)), [10; 3]);
    report.says("not taken: 20 messages of topic Deleted (not in topics.json");
    report.says("not taken: 20 messages of topic Reborn (in no ConsumeQueue");
    report.says("not taken: 12 messages of topic Jobs (--without-topic)");
    assert!(!stores.path("new").exists());
}

#[test]
fn import_writes_to_the_configured_disk_and_reports_an_unused_encryption_key() {
    let stores = Stores::unpack(DLEDGER);
    let (file, disk) = (stores.path("member.conf"), stores.path("disk"));
    fs::create_dir(&disk).unwrap();
    let lines = format!("\nstorePathCommitLog={}\nencryptionKeyFile=key\n", disk.display());
    fs::write(&file, fs::read_to_string(&file).unwrap() + &lines).unwrap();
    stores.import("--from leader").says("encryptionKeyFile");
    let log = fs::read_dir(disk).unwrap().next().unwrap().unwrap().path();
    assert!(
        fs::read_dir(log).unwrap().any(|it| it
            .unwrap()
            .file_name()
            .to_str()
            .unwrap()
            .parse::<u64>()
            .is_ok())
    );
}

#[test]
fn import_finds_pending_timers_and_transactions_without_checkpoint_files() {
    let stores = Stores::unpack(DLEDGER);
    for file in ["timercheck", "consumerOffset.json"] {
        fs::remove_file(stores.path("leader/config").join(file)).unwrap();
    }
    let report = stores.import("--from leader --check");
    assert_eq!(WAITING.map(|kind| report.number(kind)), [10; 3]);
}

#[test]
fn import_picks_the_replica_with_the_highest_term_then_the_longest_log() {
    let stores = Stores::unpack(DLEDGER);
    // The followers have not deleted the first topic of that name.
    let check = || stores.import("--from leader --from follower --check --without-topic Reborn");
    check().says("23 messages of topic Reborn");
    stores.append("follower", 0, 0..1);
    check().says("24 messages of topic Reborn");
    stores.append("leader", 0, 0..5);
    check().says("28 messages of topic Reborn");
    stores.append("follower", 1, 1..2);
    check().says("25 messages of topic Reborn");
    check().says("not taken: leader, whose log ends with an older term");
}

#[test]
fn import_skips_a_torn_write_but_rejects_a_lost_log_tail() {
    let stores = Stores::unpack(DLEDGER);
    let messages = stores.import("--from leader --check").number("messages");
    let last = stores.log_files("leader").pop().unwrap();
    flip(&last, FIRST_CHECKSUM);
    stores.refused("--from leader --check", "the body does not match its checksum");
    assert_eq!(stores.import("--from leader --from follower --check").number("messages"), messages);
    flip(&last, FIRST_CHECKSUM);
    let whole = fs::read(&last).unwrap();
    fs::write(&last, vec![0; whole.len()]).unwrap();
    stores.refused("--from leader --check", "later messages were stored");
    fs::write(&last, whole).unwrap();

    stores.append("leader", 0, 0..2);
    flip(&stores.log_files("leader").pop().unwrap(), 20_000);
    let report = stores.import("--from leader --check");
    assert_eq!(report.number("messages"), messages + 1);
    report.says("not taken: an unfinished write");
}

#[test]
fn import_fails_on_corruption_followed_by_valid_unindexed_entries() {
    let stores = Stores::unpack(DLEDGER);
    // No checkpoint and no ConsumeQueue speaks of these entries.
    stores.append("leader", 0, 0..3);
    let files = stores.log_files("leader");
    for (file, at) in [(&files[files.len() - 2], FIRST_CHECKSUM), (&files[files.len() - 2], 0)] {
        flip(file, at);
        stores.refused("--from leader --check", &format!("--end-at {}", position_of(file)));
        flip(file, at);
    }
    fs::remove_file(&files[files.len() - 1]).unwrap();
    stores.refused("--from leader --check", "the next file is missing");
}

#[test]
fn import_stops_at_corruption_and_resumes_with_another_replicas_copy() {
    let stores = Stores::unpack(DLEDGER);
    let whole = stores.import("--from leader --check");
    let files = stores.log_files("leader");
    flip(&files[3], FIRST_CHECKSUM);
    fs::remove_file(&files[4]).unwrap();
    flip(&stores.log_files("follower")[2], FIRST_CHECKSUM);
    let end_at = format!("--end-at {}", position_of(&files[3]));
    let error = stores.refused("--from leader", &end_at);
    assert!(error.contains("the body does not match its checksum"), "{error}");
    let cut = stores.import(&format!("--from leader --check {end_at}"));
    assert!((1..whole.number("messages")).contains(&cut.number("messages")));
    cut.says("of topic Orders (missing at the end)");

    stores
        .refused("--from leader --without-topic Jobs", "an unfinished import with another source");
    // Simulate a crash while the import was saving its progress.
    fs::write(stores.path("new/unfinished-import.tmp"), "{").unwrap();
    let mended = stores.import("--from leader --from follower");
    mended.says("the import goes on at position");
    assert!(mended.number("read from other members") > 1);
    assert_eq!(mended.value("checksum"), whole.value("checksum"));
}

#[test]
fn an_import_that_crashed_before_its_last_step_resumes_with_the_same_checksum() {
    let stores = Stores::unpack(DLEDGER);
    stores.refused("--from leader --same-as 1", "the checksum is");
    let marker = stores.path("new/unfinished-import");
    let bookmark = fs::read(&marker).unwrap();
    let first = stores.import("--from leader");
    fs::write(&marker, bookmark).unwrap();
    assert_eq!(stores.import("--from leader").value("checksum"), first.value("checksum"));
    assert!(!marker.exists());
}

#[test]
fn import_rejects_a_queue_with_an_offset_gap() {
    let stores = Stores::unpack(DLEDGER);
    stores.append("leader", 0, [0, 2]);
    stores.refused("--from leader --check", "offset 2 of queue 3 of topic Reborn");
}

#[test]
fn import_accepts_a_relocated_commit_log_and_bak_config_files() {
    let stores = Stores::unpack(MASTER);
    let whole = stores.import("--from leader --check");
    let topics = stores.path("leader/config/topics.json");
    fs::rename(&topics, topics.with_extension("json.bak")).unwrap();
    fs::rename(stores.path("leader/commitlog"), stores.path("disk")).unwrap();
    stores.refused("--from leader", "has no CommitLog files");
    let words = "--from leader --commit-log disk --check";
    assert_eq!(stores.import(words).value("checksum"), whole.value("checksum"));
    fs::write(topics, "{\"topicConfigTable\":{").unwrap();
    stores.refused(words, "topics.json");
}

#[test]
fn import_rejects_invalid_directories_and_leaves_them_unchanged() {
    let (stores, other) = (Stores::unpack(DLEDGER), Stores::unpack(MASTER));
    fs::rename(other.path("leader"), stores.path("other")).unwrap();
    stores.import("--from leader");
    let before = (stores.files("leader"), stores.files("new"));
    stores.refused("--from leader", "is not empty");
    stores.refused("--from nowhere", "nowhere");
    stores.refused("--from leader --from other", "not members of one group");
    for root in ["leader", "leader/new"] {
        stores.configure(root);
        stores.refused("--from leader", "is a part of RocketMQ's store");
    }
    assert_eq!((stores.files("leader"), stores.files("new")), before);

    let lock = fs::File::create(stores.path("leader/lock")).unwrap();
    fcntl_lock(&lock, FlockOperation::NonBlockingLockExclusive).unwrap();
    stores.refused("--from leader --check", "a broker is running");
}

#[test]
fn no_damaged_field_makes_an_import_panic() {
    let stores = Stores::unpack(DLEDGER);
    let file = &stores.log_files("leader")[0];
    for at in (0..ENTRY_HEADER_BYTES + 88).step_by(4) {
        flip(file, at);
        let output = stores.command("--from leader --check").output().unwrap();
        let is_refused = String::from_utf8_lossy(&output.stderr).contains("raftmq: the ");
        assert!(output.status.success() || is_refused, "byte {at}: {output:?}");
        flip(file, at);
    }
}
