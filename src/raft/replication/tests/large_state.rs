//! Tests of snapshots that take long to write, or have several pieces.

use raft_log::{Position, SNAPSHOT_PIECE_BYTES};

use super::cluster::{Cluster, Settings};
use super::{COMPACTED_TO, append_many, compact_without, values};

const SEGMENT_BYTES: u64 = 64 << 10;

fn settings(members: u64) -> Settings {
    let (segment_bytes, entry_bytes_target) = (SEGMENT_BYTES, 4 << 10);
    Settings { members, segment_bytes, entry_bytes_target, ..Settings::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_are_applied_while_a_snapshot_is_written_and_its_segment_stays_until_then() {
    let mut cluster = Cluster::start(settings(1)).await;
    cluster.leader().await;
    let (release, held) = std::sync::mpsc::channel();
    let first = Position(SEGMENT_BYTES);
    {
        let mut state = cluster.members[&1].state.lock();
        (state.hold_snapshot, state.is_large, state.compact_to) = (Some(held), true, Some(first));
    }
    assert_eq!(append_many(&cluster, 1, 0, 1_000, 500).await.len(), 1_000);
    assert_eq!(cluster.handle(1).status().borrow().first_position, Position(0));

    drop(release);
    cluster.wait_status(1, "compaction", |status| status.first_position == first).await;
    cluster.stop(1).await;
    let positions = cluster.open_log(1).snapshots().positions().unwrap();
    assert!((2..=3).contains(&positions.len()), "the others were skipped: {positions:?}");
    cluster.start_member(1).await;
    cluster.converge(cluster.leader().await).await;
    assert_eq!(values(&cluster, 1), Vec::from_iter(0..1_000));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[allow(clippy::disallowed_methods)] // damages a file without the Disk trait
async fn a_snapshot_of_several_pieces_reaches_a_follower_and_repairs_its_copy() {
    let mut cluster = Cluster::start(settings(3)).await;
    let leader = cluster.leader().await;
    let follower = (1..=3).find(|&id| id != leader).unwrap();
    cluster.converge(leader).await;
    cluster.kill(follower).await;
    for member in cluster.members.values() {
        member.state.lock().values = vec![7; SNAPSHOT_PIECE_BYTES / 7];
    }
    append_many(&cluster, leader, 0, 600, 500).await;
    compact_without(&cluster, leader, follower, 600).await;
    for _by_raft_and_by_repair in 0..2 {
        cluster.start_member(follower).await;
        cluster.converge(leader).await;
        assert!(values(&cluster, follower) == values(&cluster, leader));
        cluster.stop(follower).await;
        let name = format!("{:020}.snapshot", COMPACTED_TO.0);
        std::fs::write(cluster.log_dir(follower).join(name), b"damaged").unwrap();
    }
}
