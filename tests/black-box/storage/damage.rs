//! Archives that lose objects, or are unmounted.

use serde_json::json;

use super::*;

const QUERY_MESSAGE: i32 = 12;
const SYSTEM_ERROR: i32 = 1;
const QUERY_NOT_FOUND: i32 = 22;
const PULL_RETRY_IMMEDIATELY: i32 = 20;

fn query_of(topic: &str, key: &str) -> serde_json::Value {
    json!({ "topic": topic, "key": key, "maxNum": "32", "beginTimestamp": "0", "endTimestamp": i64::MAX.to_string() })
}

pub(super) fn await_finding(cluster: &Cluster, part: &str) {
    poll::until(part, LIMIT, || {
        cluster.ask_admin(&["doctor"]).printed.contains(part).then_some(())
    });
}

pub(super) fn await_verified(cluster: &Cluster) {
    poll::until("the archive is whole", LIMIT, || {
        raftmq(cluster, &["backup", "verify", "-c", FILE]).success().then_some(())
    });
}

/// Sends messages of a block's size to queue 0 of a topic, all with one key.
pub(super) fn fill(cluster: &Cluster, topic: &str, blocks: usize) {
    let mut wire = cluster.connect(leader(cluster));
    for _ in 0..blocks {
        wire.request_send_with(topic, 0, &[("KEYS", "k")], &[b'.'; 260_000]).unwrap();
        wire.receive().unwrap().succeeded().unwrap();
    }
}

#[test]
fn lost_archive_objects_are_reuploaded_before_the_local_segment_is_deleted() {
    let vault = Vault::new();
    let cluster =
        archived_group(built(), &vault, &format!("{TIERS}archiveScrubBytesPerSecond=0\n"));
    fill(&cluster, TOPIC, 9);
    await_archived(&cluster);
    let blocks = vault.objects("/blocks/");
    std::fs::remove_file(&blocks[0]).unwrap();
    for object in [&blocks[5], &vault.objects("/snapshots/")[0]] {
        std::fs::write(object, "damaged").unwrap();
    }
    fill(&cluster, TOPIC, 16);
    await_tiered(&cluster, 2 << 20);
    expect(&cluster, "backup verify", 0, "are intact");
    assert_eq!(cluster.connect(0).pull_all(TOPIC, 0, 0).unwrap().len(), 25);
}

#[test]
fn a_corrupt_backup_archive_is_auto_repaired_but_a_wiped_one_must_be_reinitialized() {
    let vault = Vault::new();
    let mut cluster = archived_group(built(), &vault, "");
    fill(&cluster, TOPIC, 6);
    await_archived(&cluster);
    for folder in ["/blocks/", "/points/", "/tail/"] {
        vault.objects(folder).iter().for_each(|object| std::fs::write(object, "damaged").unwrap());
    }
    await_verified(&cluster);

    cluster.kill_all();
    for object in [vault.objects("/points/"), vault.objects("/tail/")].concat() {
        std::fs::write(object, "damaged").unwrap();
    }
    expect(&cluster, "backup give-up --yes", 1, "1 runs cannot be read");
    std::fs::remove_dir_all(vault.archive()).unwrap();
    std::fs::create_dir(vault.archive()).unwrap();
    cluster.restart_all(&[0, 1, 2]);
    cluster.admin(&["waitUntilBack", "-g", BROKER_NAME]);
    await_finding(&cluster, "raftmq backup init");
    assert_eq!(vault.objects(""), [] as [PathBuf; 0]);
    expect(&cluster, "backup init", 0, "is the group's archive");
    await_verified(&cluster);
}

#[test]
fn a_lost_tiered_block_makes_only_its_own_messages_unavailable() {
    let (vault, mut all) = (Vault::new(), Acknowledged::default());
    let mut cluster = archived_group(
        built(),
        &vault,
        &format!("{TIERS}extentBytes=1048576\n{}", vault.key_line()),
    );
    send(&cluster, 0, 6_000, &mut all);
    await_tiered(&cluster, 3 << 20);
    await_archived(&cluster);
    let block = &vault.objects("/blocks/")[5];
    let whole = std::fs::read(block).unwrap();
    std::fs::remove_file(block).unwrap();
    await_finding(&cluster, "an archived object is lost");
    let said = expect(&cluster, "backup give-up", 1, "--yes");
    let named =
        said.split_once(&format!("{TOPIC}, queue 1, offsets ")).unwrap().1.lines().next().unwrap();
    let (first, last) = named.split_once(" to ").unwrap();
    let (first, last): (i64, i64) = (first.parse().unwrap(), last.parse().unwrap());
    let waits_only_there = |cluster: &Cluster| {
        let mut wire = cluster.connect(0);
        for offset in [0, first - 1, last + 1] {
            poll::until("intact messages arrive", LIMIT, || {
                wire.pull(TOPIC, 1, offset).ok()?.0.pop()
            });
        }
        for offset in [first, last] {
            assert!(wire.pull(TOPIC, 1, offset).unwrap_err().to_string().contains("try again"));
        }
    };
    waits_only_there(&cluster);

    // A restored member has to make its indexes without the block.
    destroy(&mut cluster);
    expect(&cluster, "restore --to last", 0, "MiB stay in run");
    expect(&cluster, "inspect", 0, "positions 0 to ");
    start_restored(&mut cluster);
    await_indexes(&cluster);
    waits_only_there(&cluster);
    expect(&cluster, "backup give-up --yes", 0, "given up: 1");
    let mut wire = cluster.connect(0);
    let moved = poll::until("the consumer goes on", LIMIT, || {
        wire.request_pull(TOPIC, 1, first, 32).unwrap();
        wire.receive().ok().filter(|answer| answer.code == PULL_RETRY_IMMEDIATELY)
    });
    assert_eq!(moved.number("nextBeginOffset"), last + 1);
    await_verified(&cluster);

    std::fs::write(block, whole).unwrap();
    poll::until("the messages are back", LIMIT, || wire.pull(TOPIC, 1, first).ok());
    await_indexes(&cluster);
    all.assert_stored(&mut wire, TOPIC, QUEUES);
}

#[test]
fn reads_of_a_missing_tiered_block_fail_until_an_operator_accepts_the_loss() {
    let vault = Vault::new();
    let mut cluster = archived_group(built(), &vault, &format!("{TIERS}extentBytes=1048576\n"));
    // Two consecutive messages of a queue are in one segment, with an intact block between them.
    for (blocks, body) in [(5, "first-payment"), (2, "second-payment")] {
        fill(&cluster, "Other", blocks);
        let mut wire = cluster.connect(leader(&cluster));
        wire.request_send_with(TOPIC, 0, &[("KEYS", body)], body.as_bytes()).unwrap();
        wire.receive().unwrap().succeeded().unwrap();
    }
    fill(&cluster, "Other", 22);
    await_tiered(&cluster, 3 << 20);
    await_archived(&cluster);
    destroy(&mut cluster);
    let [first, second] = ["first-payment", "second-payment"].map(|body| {
        let has_it =
            |it: &PathBuf| String::from_utf8_lossy(&std::fs::read(it).unwrap()).contains(body);
        vault.objects("/blocks/").into_iter().find(has_it).unwrap()
    });
    assert_eq!(first.parent(), second.parent());
    std::fs::remove_file(first).unwrap();
    expect(&cluster, "backup give-up --yes", 0, "given up: 1");
    std::fs::remove_file(second).unwrap();
    expect(&cluster, "restore --to last", 0, "MiB stay in run");
    start_restored(&mut cluster);
    await_indexes(&cluster);
    let codes = || {
        let mut wire = cluster.connect(0);
        wire.request_pull(TOPIC, 0, 1, 32).unwrap();
        [wire.receive(), wire.call(QUERY_MESSAGE, query_of(TOPIC, "second-payment"), b"")]
            .map(|it| it.unwrap().code)
    };
    assert_eq!(codes(), [SYSTEM_ERROR; 2]);
    expect(&cluster, "backup give-up --yes", 0, "given up: 1");
    poll::until("both are given up", LIMIT, || {
        (codes() == [PULL_RETRY_IMMEDIATELY, QUERY_NOT_FOUND]).then_some(())
    });
}

#[test]
fn a_key_query_over_more_tiered_data_than_fits_the_cache_returns_all_matches() {
    const FOUND: usize = 12;
    let vault = Vault::new();
    let cluster = archived_group(
        built(),
        &vault,
        &format!("{TIERS}mappedFileSizeCommitLog=16777216\ntieredStoreCacheBytes=33554432\n"),
    );
    for _ in 0..FOUND {
        fill(&cluster, TOPIC, 1);
        fill(&cluster, "Other", 15);
    }
    fill(&cluster, "Other", 16);
    await_tiered(&cluster, 48 << 20);
    let said = cluster.ask_admin(&["doctor"]).printed;
    assert!(!said.contains("cannot read"), "{said}");
    let found = poll::until("the search ends", LIMIT, || {
        cluster.connect(0).call(QUERY_MESSAGE, query_of(TOPIC, "k"), b"").ok()?.succeeded().ok()
    });
    assert_eq!(found.body.len() / 260_000, FOUND);
}
