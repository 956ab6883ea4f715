//! Messages that only an S3 store has, read in every way while members and the store fail.

use serde_json::json;

use super::*;
use crate::support::pop::PopGroup;
use crate::support::s3::{S3, SECRET_KEY};
use crate::support::wire::{Record, Wire};

const LOCAL_BYTES: u64 = 3 << 20;
const SEARCH_OFFSET_BY_TIMESTAMP: i32 = 29;
const SYSTEM_ERROR: &str = "code 1:";

fn local_bytes(cluster: &Cluster) -> Option<u64> {
    let of = |status: &serde_json::Value| {
        Some(status["lastPosition"].as_u64()? - status["firstPosition"].as_u64()?)
    };
    cluster.raft_status()?.iter().map(of).max()?
}

fn await_offloaded(cluster: &Cluster) {
    let is_short = || local_bytes(cluster).filter(|bytes| *bytes <= LOCAL_BYTES);
    poll::until("the local logs are short", LIMIT, is_short);
}

/// Reads a whole queue, retrying after errors like a client. Any other response without messages fails the test.
fn read(wire: &mut Wire, queue: i32) -> Vec<Record> {
    let (mut all, end) = (Vec::new(), wire.max_offset(TOPIC, queue).unwrap());
    while (all.len() as i64) < end {
        let records = poll::until("archived messages arrive", LIMIT, || {
            let pulled = wire.pull(TOPIC, queue, all.len() as i64);
            pulled
                .inspect_err(|error| {
                    assert!(error.to_string().starts_with(SYSTEM_ERROR), "{error}")
                })
                .ok()
        });
        all.extend(records.0);
    }
    all
}

#[test]
fn tiered_messages_are_readable_after_member_and_s3_failures() {
    let (mut s3, vault) = (S3::start(), Vault::new());
    let tiered = format!(
        "tieredStorageLevel=NOT_IN_DISK\ntieredStoreLocalBytesMax={LOCAL_BYTES}\nrestoreQuietMs=0\n"
    );
    let mut cluster = Cluster::start_with(&format!(
        "{SMALL_SEGMENTS}{}{}{tiered}",
        s3.settings(),
        vault.key_line()
    ));
    let mut all = Acknowledged::default();
    let mut wire = cluster.connect(leader(&cluster));
    wire.create_topic(TOPIC, QUEUES).unwrap();
    wire.request_send_with(TOPIC, 0, &[("KEYS", "first")], b"the first").unwrap();
    let id = wire.receive().unwrap().succeeded().unwrap().ext["msgId"].clone();
    send(&cluster, 0, 12_000, &mut all);
    await_offloaded(&cluster);
    assert!(!cluster.admin(&["getBrokerConfig", "-c", "RaftCluster"]).contains(SECRET_KEY));

    // The store hangs and the leader dies. Sends go on, nothing leaves the disks, and no reader skips a message.
    s3.process.pause();
    let dead = leader(&cluster);
    cluster.kill(dead);
    let (new, _) = cluster.await_leader(Some(dead));
    send(&cluster, 1, 5_000, &mut all);
    let refused = cluster.connect(new).pull(TOPIC, 1, 0).unwrap_err().to_string();
    assert!(refused.contains("fetched from the archive"), "{refused}");
    assert_eq!(cluster.connect(new).min_offset(TOPIC, 1).unwrap(), 0);
    assert!(fact(&cluster, new, "archiveBehindBytes").unwrap().parse::<u64>().unwrap() > 5_000_000);
    s3.process.resume();

    // The dead member returns without its disk, so it gets a snapshot and has to index the archive.
    std::fs::remove_dir_all(store(&cluster, dead)).unwrap();
    cluster.restart(dead);
    await_offloaded(&cluster);
    cluster.await_equal_logs(LIMIT);
    let queues = Vec::from_iter((0..QUEUES).map(|queue| read(&mut cluster.connect(new), queue)));
    for member in 0..3 {
        let mut wire = cluster.connect(member);
        assert!((0..).zip(&queues).all(|(queue, expected)| read(&mut wire, queue) == *expected));
        // The cache has all blocks now.
        all.assert_stored(&mut wire, TOPIC, QUEUES);
    }

    let mut wire = cluster.connect(leader(&cluster));
    let old = &queues[2][700];
    let ext =
        json!({ "topic": TOPIC, "queueId": "2", "timestamp": old.store_timestamp_ms.to_string() });
    let expected =
        queues[2].partition_point(|record| record.store_timestamp_ms < old.store_timestamp_ms);
    assert_eq!(
        wire.call(SEARCH_OFFSET_BY_TIMESTAMP, ext, b"").unwrap().number("offset"),
        expected as i64
    );
    assert!(cluster.admin(&["queryMsgByKey", "-t", TOPIC, "-k", "first"]).lines().count() > 1);
    assert!(cluster.admin(&["queryMsgById", "-t", TOPIC, "-i", &id]).contains("first"));
    let group = PopGroup {
        group: "poppers",
        topic: TOPIC,
        invisible_ms: 60_000,
        poll_ms: 0,
        attempt_id: None,
    };
    let popped = group.pop(&mut wire, 8);
    assert_eq!(popped.len(), 8);
    for message in &popped {
        assert_eq!(
            message.body.as_bytes(),
            queues[message.queue_id as usize][message.offset as usize].body
        );
        assert_eq!(group.ack(&mut wire, message).unwrap(), 0);
    }

    // A restored group can read the offloaded segments of its previous history.
    await_archived(&cluster);
    destroy(&mut cluster);
    let said = raftmq(&cluster, &["restore", "-c", "broker-n0.conf", "--to", "last"]);
    assert!(said.success(), "{said:?}");
    start_restored(&mut cluster);
    assert!(
        (0..)
            .zip(&queues)
            .all(|(queue, expected)| read(&mut cluster.connect(0), queue) == *expected)
    );

    let file = std::fs::read_to_string(cluster.directory().join("broker-n0.conf")).unwrap();
    std::fs::write(cluster.directory().join("wrong.conf"), file.replace(SECRET_KEY, "wrong"))
        .unwrap();
    let said = raftmq(&cluster, &["backup", "list", "-c", "wrong.conf"]);
    assert!(said.code == 1 && said.problem.contains("SignatureDoesNotMatch"), "{said:?}");
}

#[test]
fn no_segment_is_offloaded_to_an_archive_that_only_the_leader_can_see() {
    let tiered =
        format!("tieredStorageLevel=NOT_IN_DISK\ntieredStoreLocalBytesMax={LOCAL_BYTES}\n");
    let mut cluster = Cluster::start_with(&format!("{SMALL_SEGMENTS}{tiered}"));
    cluster.kill_all();
    for member in 0..3 {
        let own = cluster.directory().join(format!("archive-n{member}"));
        std::fs::create_dir(&own).unwrap();
        let file = cluster.directory().join(format!("broker-n{member}.conf"));
        let text = std::fs::read_to_string(&file).unwrap();
        std::fs::write(file, format!("{text}tieredStoreFilePath={}\n", own.display())).unwrap();
    }
    cluster.restart_all(&[0, 1, 2]);
    cluster.admin(&["waitUntilBack", "-g", BROKER_NAME]);
    cluster.admin(&["updateTopic", "-c", "RaftCluster", "-t", TOPIC]);
    send(&cluster, 0, 6_000, &mut Acknowledged::default());
    poll::until("doctor names the cause", LIMIT, || {
        cluster
            .ask_admin(&["doctor"])
            .printed
            .contains("does not see the leader's archive")
            .then_some(())
    });
    assert!(cluster.raft_status().unwrap().iter().all(|status| status["firstPosition"] == 0));
}
