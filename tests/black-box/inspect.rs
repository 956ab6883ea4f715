//! `raftmq inspect` shows what a stopped store holds, finds its damage, and changes nothing.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use bytes::BytesMut;
use raft::eraftpb::{Entry, HardState};
use raft_log::{Log, LogOptions, RealDisk};
use raftmq_state_machine::state::{self, CommandBatch, payload};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::admin::Answer;
use crate::support::cluster::{Cluster, built};

/// The messages of the topic `Orders` in every stored fixture.
const ORDERS: usize = 150;

fn inspect(store: &Path, flags: &str) -> Answer {
    let mut command = Command::new(built());
    let output = command.arg("inspect").arg(store).args(flags.split_whitespace()).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    let code = output.status.code().unwrap();
    Answer { code, printed: text(output.stdout), problem: text(output.stderr) }
}

fn objects(answer: &Answer) -> Vec<Value> {
    answer.printed.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures")
}

fn unpacked(archive: &Path) -> (TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let status = Command::new("tar").arg("-xzf").arg(archive).current_dir(&folder).status();
    assert!(status.unwrap().success());
    let store = folder.path().join("store");
    (folder, store)
}

/// The time of the last change and the checksum of everything in a directory.
fn files(path: &Path) -> BTreeMap<PathBuf, (SystemTime, u32)> {
    let content = fs::read(path).unwrap_or_default();
    let own = (path.metadata().unwrap().modified().unwrap(), crc32fast::hash(&content));
    let inside = fs::read_dir(path).into_iter().flatten();
    inside.flat_map(|entry| files(&entry.unwrap().path())).chain([(path.to_owned(), own)]).collect()
}

#[test]
fn inspect_reads_stores_of_all_versions_without_modifying_them() {
    let archives = fs::read_dir(fixtures()).unwrap().map(|entry| entry.unwrap());
    let is_of_a_version = |file: &fs::DirEntry| {
        let name = file.file_name().into_string().unwrap();
        name.starts_with("store-format-") || name.starts_with("store-level-")
    };
    for archive in archives.filter(is_of_a_version) {
        let (_folder, store) = unpacked(&archive.path());
        fs::remove_file(store.join("dledger-n0/lock")).unwrap();
        let before = files(&store);
        let checked = inspect(&store, "--check");
        assert!(checked.success() && checked.problem.is_empty(), "{checked:?}");
        for said in ["n0 of group broker-a in cluster Upgraded", "all checksums match"] {
            assert!(checked.printed.contains(said), "{checked:?}");
        }
        let overview = objects(&inspect(&store.join("dledger-n0"), "-o json")).remove(0);
        let entries = objects(&inspect(&store, "--entries -o json"));
        assert_eq!(overview["lastIndex"], entries.len());
        assert!(entries.iter().all(|entry| entry["void"] == false), "{archive:?}");
        let last = format!("--entries -o json --from-index {} --limit 2", entries.len() - 2);
        assert_eq!(objects(&inspect(&store, &last)), entries[entries.len() - 3..][..2]);

        let orders = objects(&inspect(&store, "--topic Orders -o json"));
        assert_eq!(orders.len(), ORDERS);
        for (number, order) in orders.iter().enumerate() {
            assert!(order["body"].as_str().unwrap().starts_with(&format!("order {number}.")));
            assert_eq!(order["properties"]["KEYS"], format!("order-{number}"));
        }
        let one = inspect(&store, "-t Orders --queue 1 --from-offset 3 --limit 1").printed;
        assert!(one.starts_with("queue=1 offset=3 ") && one.lines().count() == 1, "{one}");
        assert!(files(&store) == before, "{archive:?} was changed");
    }
}

#[test]
fn inspect_reports_a_corrupt_entry_and_lists_the_remaining_messages() {
    let (_folder, store) = unpacked(&fixtures().join("store-level-4.tar.gz"));
    let hit = objects(&inspect(&store, "-t Orders -o json")).remove(50);
    let position = hit["position"].as_u64().unwrap();
    let segment = store.join(format!("dledger-n0/{:020}", position / 65_536 * 65_536));
    let file = fs::File::options().write(true).open(&segment).unwrap();
    file.write_all_at(b"!", position % 65_536 + 200).unwrap();
    let before = files(&store);

    let checked = inspect(&store, "--check");
    assert_eq!(checked.code, 1);
    let entry = format!("entry {}: the payload's checksum", hit["index"]);
    for said in [segment.to_str().unwrap(), "(position ", &entry] {
        assert!(checked.printed.contains(said), "{checked:?}");
    }
    let listed = inspect(&store, "-t Orders -o json");
    assert!(listed.code == 1 && listed.problem.contains(&entry), "{}", listed.problem);
    let orders = objects(&listed);
    assert_eq!(orders.len(), ORDERS - 1);
    assert_eq!([&orders[49]["void"], &orders[50]["void"]], [&json!(false), &Value::Null]);
    assert_eq!(orders[ORDERS - 2]["void"], false, "the next snapshot has the state");
    assert!(files(&store) == before);
}

#[test]
fn inspect_refuses_to_export_lost_messages_from_an_index_outside_the_stored_log() {
    let (_folder, store) = unpacked(&fixtures().join("store-level-4.tar.gz"));
    let last = objects(&inspect(&store, "--entries -o json")).pop().unwrap();
    let [term, index] = ["term", "index"].map(|key| last[key].as_u64().unwrap());
    let export = |term, index| inspect(&store, &format!("--lost-after {term}:{index}"));
    let nothing = export(term, index);
    assert!(nothing.success() && nothing.printed.is_empty(), "{nothing:?}");
    for failed in [export(term, index + 1), export(term + 1, index)] {
        assert!(failed.code == 1 && failed.problem.contains("ends before"), "{failed:?}");
    }
    assert!(export(term, 2).success());
    for file in fs::read_dir(store.join("dledger-n0")).unwrap().map(Result::unwrap) {
        if file.file_name().to_string_lossy().starts_with(&"0".repeat(20)) {
            fs::remove_file(file.path()).unwrap();
        }
    }
    let failed = export(term, 2);
    assert!(failed.code == 1 && failed.problem.contains("incomplete"), "{}", failed.problem);
}

#[test]
fn inspect_flags_invalid_and_uncommitted_entries() {
    let folder = tempfile::tempdir().unwrap();
    let options = LogOptions { prepare_ahead_bytes: 0, ..LogOptions::new("c", "g", "n0", vec![1]) };
    let mut log = Log::open(RealDisk::new(), folder.path(), options).unwrap();
    let commands = [state::Command::end_transaction(7), state::Command::delete_topic("Orders")];
    let entries = (1..).zip(commands).map(|(index, command)| {
        let mut data = BytesMut::new();
        payload::begin(
            &CommandBatch { commands: vec![command], store_timestamp_ms: 1 },
            0,
            &mut data,
        );
        Entry { index, term: 1, data: data.freeze(), ..Entry::default() }
    });
    log.append(&entries.collect::<Vec<_>>()).unwrap();
    log.begin_sync().wait().unwrap();
    log.set_hard_state(HardState { term: 1, vote: 1, commit: 1, ..HardState::default() });
    log.begin_sync().wait().unwrap();
    let listed = inspect(folder.path(), "--entries").printed;
    let heads: Vec<_> = listed.lines().filter(|line| line.starts_with("index=")).collect();
    assert!(heads[0].ends_with("Z VOID") && heads[1].ends_with("Z UNCOMMITTED"), "{listed}");
}

#[test]
fn inspect_detects_a_running_broker_escapes_bodies_and_hides_passwords() {
    let mut cluster = Cluster::start();
    let (leader, _) = cluster.await_leader(None);
    let mut wire = cluster.connect(leader);
    wire.create_topic("Wild", 1).unwrap();
    wire.request_send("Wild", 0, b"\x1b[2J\xc2\x9b\n\xff").unwrap();
    wire.receive().unwrap().succeeded().unwrap();
    cluster.admin(&["createUser", "-c", "RaftCluster", "-u", "ada", "-p", "hidden-word"]);
    cluster.await_equal_logs(Duration::from_secs(60));
    let file = cluster.directory().join(format!("broker-n{leader}.conf"));
    let configured = |flags: &str| inspect(Path::new(&format!("-c={}", file.display())), flags);
    assert!(configured("").problem.contains("a running broker has"));
    cluster.kill_all();

    let text = configured("-t Wild");
    assert!(text.problem.is_empty(), "{text:?}");
    assert!(text.printed.ends_with("body=\"\\u001b[2J\\u009b\\n\\xff\"\n"), "{text:?}");
    assert_eq!(objects(&configured("-t Wild -o json"))[0]["bodyBase64"], "G1sySsKbCv8=");
    for flags in ["--entries", "--entries -o json"] {
        let listed = configured(flags).printed;
        assert!(listed.contains("ada is set") && !listed.contains("hidden-word"), "{listed}");
    }
    let mistyped = configured("-t Wilt");
    assert!(mistyped.code == 1 && mistyped.problem.contains("no topic Wilt"), "{mistyped:?}");
    let absent = inspect(&cluster.directory().join("nowhere"), "");
    assert!(absent.code == 1 && absent.problem.contains("storePathRootDir"), "{absent:?}");

    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let mut unread = Command::new(built());
    let unread = unread.args(["inspect", "--entries", "-c"]).arg(&file).stdout(writer).output();
    let unread = unread.unwrap();
    assert!(unread.status.success() && unread.stderr.is_empty(), "{unread:?}");
}
