//! Tests of members that cannot read the snapshot at their log's start, or entries that their peers have compacted.
//! Peers supply the missing part, or a full copy.

use std::os::unix::fs::FileExt as _;

use raft_log::{LogError, Position, RecoveryState};

use super::app::Shared;
use super::cluster::{Cluster, Settings, within};
use super::{append_many, values};
use crate::{ReplicaStatus, StartError};

const SEGMENT_BYTES: u64 = 64 << 10;

impl Cluster {
    /// Three members with a log of several segments, and the id of the leader.
    async fn with_segments() -> (Cluster, u64) {
        Cluster::of_members_with_segments(3).await
    }

    async fn of_members_with_segments(members: u64) -> (Cluster, u64) {
        let settings = Settings {
            members,
            segment_bytes: SEGMENT_BYTES,
            entry_bytes_target: 4 << 10,
            ..Settings::default()
        };
        let cluster = Cluster::start(settings).await;
        let leader = cluster.leader().await;
        append_many(&cluster, leader, 0, 1000, 500).await;
        cluster.converge(leader).await;
        (cluster, leader)
    }

    /// Makes the logs of these members begin at a segment, by appending entries on the leader.
    async fn compact(&self, leader: u64, ids: &[u64], segment: u64, values: u64) {
        let position = Position(segment * SEGMENT_BYTES);
        for id in ids {
            self.members[id].state.lock().compact_to = Some(position);
        }
        append_many(self, leader, values, 10, 500).await;
        let begins = |status: &ReplicaStatus| status.first_position == position;
        for &id in ids {
            self.wait_status(id, "compaction", begins).await;
        }
        within("the removal of what was given up", async {
            let files = |id, older| [self.segment_file(id, older), self.snapshot_file(id, older)];
            let is_there = |id| (0..segment).flat_map(|it| files(id, it)).any(|file| file.exists());
            while ids.iter().any(|&id| is_there(id)) {
                tokio::task::yield_now().await;
            }
        })
        .await;
    }

    fn snapshot_file(&self, id: u64, segment: u64) -> std::path::PathBuf {
        let position = segment * SEGMENT_BYTES;
        self.log_dir(id).join(format!("{position:020}.snapshot"))
    }

    fn segment_file(&self, id: u64, segment: u64) -> std::path::PathBuf {
        self.log_dir(id).join(format!("{:020}", segment * SEGMENT_BYTES))
    }

    #[allow(clippy::disallowed_methods)] // damages files without the Disk trait
    fn lose_segment(&self, id: u64, segment: u64) {
        std::fs::remove_file(self.segment_file(id, segment)).unwrap();
    }

    #[allow(clippy::disallowed_methods)] // damages files without the Disk trait
    fn damage_first_entry(&self, id: u64, segment: u64) {
        let file = std::fs::File::options().write(true).open(self.segment_file(id, segment));
        file.unwrap().write_all_at(b"damaged", 100).unwrap();
    }

    /// Corrupts a snapshot file, which has the same effect as a read error.
    #[allow(clippy::disallowed_methods)] // damages files without the Disk trait
    fn lose_snapshot(&self, id: u64, segment: u64) {
        std::fs::write(self.snapshot_file(id, segment), b"damaged").unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unreadable_base_snapshot_is_restored_from_a_peer() {
    let (mut cluster, leader) = Cluster::with_segments().await;
    cluster.compact(leader, &[1, 2, 3], 4, 1000).await;
    let [lost, other] = cluster.others(leader)[..] else { unreachable!("three members") };
    cluster.kill(lost).await;
    let before = std::fs::read(cluster.snapshot_file(lost, 4)).unwrap();
    cluster.lose_snapshot(lost, 4);
    cluster.start_member(lost).await;
    cluster.converge(leader).await;
    assert_eq!(values(&cluster, lost), (0..1010).collect::<Vec<_>>());
    assert_eq!(std::fs::read(cluster.snapshot_file(lost, 4)).unwrap(), before);
    cluster.kill(lost).await;
    assert_eq!(cluster.open_log(lost).recovery_state(), RecoveryState::Voter, "it forgot nothing");
    cluster.start_member(lost).await;
    // The member votes: with `other` stopped there is no majority without it.
    cluster.kill(other).await;
    let serving = cluster.leader().await;
    assert!(cluster.append(serving, 1010, 10).await.is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_fully_resyncs_when_no_peer_has_its_lost_snapshot() {
    let (mut cluster, leader) = Cluster::with_segments().await;
    let lost = cluster.others(leader)[0];
    cluster.compact(leader, &[1, 2, 3], 4, 1000).await;
    let others: Vec<u64> = (1..=3).filter(|&id| id != lost).collect();
    cluster.kill(lost).await;
    cluster.compact(leader, &others, 6, 1010).await;
    cluster.lose_snapshot(lost, 4);
    cluster.start_member(lost).await;
    cluster.converge(leader).await;
    cluster.wait_whole(lost).await;
    assert_eq!(values(&cluster, lost), (0..1020).collect::<Vec<_>>());
    let same_start = |status: &ReplicaStatus| status.first_position == Position(6 * SEGMENT_BYTES);
    cluster.wait_status(lost, "the leader's snapshot", same_start).await;
    cluster.kill_all().await;
    assert_eq!(cluster.entries(lost), cluster.entries(leader));
    assert!(cluster.fatal.lock().is_empty(), "{:?}", cluster.fatal.lock());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sole_member_missing_its_base_snapshot_fails_startup_and_deletes_nothing() {
    let (mut cluster, only) = Cluster::of_members_with_segments(1).await;
    cluster.compact(only, &[only], 4, 1000).await;
    cluster.kill(only).await;
    cluster.lose_snapshot(only, 4);
    let ended = cluster.mended_log(only).await.map(|_| ()).unwrap_err();
    std::assert_matches!(&ended, StartError::Log(LogError::Corrupt { .. }), "{ended}");
    assert!(cluster.segment_file(only, 4).exists(), "nothing is removed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sole_member_missing_a_segment_fails_startup_and_deletes_nothing() {
    let (mut cluster, only) = Cluster::of_members_with_segments(1).await;
    cluster.kill(only).await;
    cluster.lose_segment(only, 2);
    let ended = cluster.mended_log(only).await.map(|_| ()).unwrap_err();
    std::assert_matches!(&ended, StartError::Log(LogError::Corrupt { .. }), "{ended}");
    assert!(cluster.segment_file(only, 0).exists(), "nothing is removed");
    assert!(cluster.segment_file(only, 4).exists(), "nothing is removed");
}

/// A follower that stopped when its log had eight segments, and has lost one of them since. Returns the cluster, the
/// leader, the state that the follower had applied, and the follower.
async fn without_a_segment() -> (Cluster, u64, Shared, u64) {
    let (mut cluster, leader) = Cluster::with_segments().await;
    let lost = cluster.others(leader)[0];
    let applied = cluster.kill(lost).await;
    append_many(&cluster, leader, 1000, 1000, 500).await;
    cluster.lose_segment(lost, 2);
    (cluster, leader, applied, lost)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_fully_resyncs_when_peers_compacted_its_missing_entries() {
    for with_its_state in [false, true] {
        let (mut cluster, leader, applied, lost) = without_a_segment().await;
        let others: Vec<u64> = (1..=3).filter(|&id| id != lost).collect();
        cluster.compact(leader, &others, 12, 2000).await;
        let state = if with_its_state { applied } else { Shared::default() };
        cluster.start_with(lost, state).await;
        cluster.converge(leader).await;
        cluster.wait_whole(lost).await;
        assert_eq!(values(&cluster, lost), (0..2010).collect::<Vec<_>>());
        let begins = |status: &ReplicaStatus| status.first_position == Position(12 * SEGMENT_BYTES);
        cluster.wait_status(lost, "the leader's snapshot", begins).await;
        cluster.kill_all().await;
        assert_eq!(cluster.entries(lost), cluster.entries(leader));
        assert!(cluster.fatal.lock().is_empty(), "{:?}", cluster.fatal.lock());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_missing_a_segment_that_peers_compacted_keeps_its_later_segments() {
    for with_its_state in [false, true] {
        let (mut cluster, leader, applied, lost) = without_a_segment().await;
        let others: Vec<u64> = (1..=3).filter(|&id| id != lost).collect();
        cluster.compact(leader, &others, 5, 2000).await;
        let kept = std::fs::read(cluster.segment_file(lost, 6)).unwrap();
        let (log, options) = cluster.mended_log(lost).await.unwrap();
        assert_eq!(log.first_position(), Position(5 * SEGMENT_BYTES));
        assert!(log.tail() > Position(7 * SEGMENT_BYTES), "its own end is {}", log.tail());
        assert_eq!(log.recovery_state(), RecoveryState::Voter, "it forgot nothing");
        drop((log, options));
        assert_eq!(std::fs::read(cluster.segment_file(lost, 6)).unwrap(), kept);
        let state = if with_its_state { applied } else { Shared::default() };
        cluster.start_with(lost, state).await;
        cluster.converge(leader).await;
        assert_eq!(values(&cluster, lost), (0..2010).collect::<Vec<_>>());
        cluster.kill_all().await;
        assert_eq!(cluster.entries(lost), cluster.entries(leader));
        assert!(cluster.fatal.lock().is_empty(), "{:?}", cluster.fatal.lock());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unrepairable_log_gap_fails_startup_and_keeps_later_segments() {
    let (cluster, leader, _, lost) = without_a_segment().await;
    // Nothing in the member's own log proves that its entries after the gap continue from the peers' snapshot.
    cluster.lose_segment(lost, 5);
    let others: Vec<u64> = (1..=3).filter(|&id| id != lost).collect();
    // The peers' logs start after the gap but before this log's end.
    cluster.compact(leader, &others, 5, 2000).await;
    let ended = cluster.mended_log(lost).await.map(|_| ()).unwrap_err();
    std::assert_matches!(&ended, StartError::Log(LogError::Corrupt { .. }), "{ended}");
    assert!(cluster.segment_file(lost, 6).exists(), "nothing is removed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_with_corrupt_recovery_state_and_an_unrepairable_gap_fully_resyncs() {
    let (mut cluster, leader, _, lost) = without_a_segment().await;
    cluster.lose_segment(lost, 5);
    #[allow(clippy::disallowed_methods)] // a recovery state that cannot be read counts as lost
    std::fs::write(cluster.log_dir(lost).join("standing"), b"damaged").unwrap();
    let others: Vec<u64> = (1..=3).filter(|&id| id != lost).collect();
    cluster.compact(leader, &others, 5, 2000).await;
    cluster.start_member(lost).await;
    cluster.converge(leader).await;
    cluster.wait_whole(lost).await;
    assert_eq!(values(&cluster, lost), (0..2010).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_repairs_its_unreadable_snapshot_and_sends_it_to_a_follower() {
    let (mut cluster, leader) = Cluster::with_segments().await;
    let [behind, other] = cluster.others(leader)[..] else { unreachable!("three members") };
    cluster.kill(behind).await;
    cluster.compact(leader, &[leader, other], 4, 1000).await;
    cluster.lose_snapshot(leader, 4);
    // Without its log, the member needs the snapshot.
    std::fs::remove_dir_all(cluster.log_dir(behind)).unwrap();
    cluster.start_member(behind).await;
    cluster.converge(leader).await;
    cluster.wait_whole(behind).await;
    assert_eq!(values(&cluster, behind), (0..1010).collect::<Vec<_>>());
    assert!(cluster.fatal.lock().is_empty(), "{:?}", cluster.fatal.lock());
    let [renewed, given] =
        [leader, other].map(|id| std::fs::read(cluster.snapshot_file(id, 4)).unwrap());
    assert_eq!(renewed, given);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_with_an_unrecoverable_snapshot_adopts_a_newer_one_from_a_peer() {
    let (mut cluster, leader) = Cluster::with_segments().await;
    let [behind, other] = cluster.others(leader)[..] else { unreachable!("three members") };
    cluster.kill(behind).await;
    cluster.compact(leader, &[leader, other], 4, 1000).await;
    // Without a snapshot at the next segment, as after a full disk, the leader cannot follow the next compaction.
    cluster.lose_snapshot(leader, 5);
    cluster.lose_snapshot(leader, 4);
    let start = Position(5 * SEGMENT_BYTES);
    cluster.members[&leader].state.lock().compact_to = Some(start);
    cluster.compact(leader, &[other], 5, 1010).await;
    std::fs::remove_dir_all(cluster.log_dir(behind)).unwrap();
    cluster.start_member(behind).await;
    cluster.wait_status(leader, "compaction", |status| status.first_position == start).await;
    cluster.converge(leader).await;
    cluster.wait_whole(behind).await;
    assert_eq!(values(&cluster, behind), (0..1020).collect::<Vec<_>>());
    assert!(cluster.fatal.lock().is_empty(), "{:?}", cluster.fatal.lock());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_removes_a_damaged_segment_that_it_kept_only_for_lack_of_a_snapshot() {
    let (mut cluster, leader) = Cluster::with_segments().await;
    let [hurt, other] = cluster.others(leader)[..] else { unreachable!("three members") };
    let state = cluster.kill(hurt).await;
    let (log, options) = cluster.mended_log(hurt).await.unwrap();
    let reader = log.reader();
    cluster.start_on(hurt, state, log, options).await;
    cluster.compact(leader, &[1, 2, 3], 4, 1000).await;
    cluster.lose_snapshot(hurt, 5);
    let start = Position(5 * SEGMENT_BYTES);
    cluster.members[&hurt].state.lock().compact_to = Some(start);
    cluster.compact(leader, &[leader, other], 5, 1010).await;
    cluster.converge(leader).await;
    assert_eq!(reader.first_position(), Position(4 * SEGMENT_BYTES));

    cluster.damage_first_entry(hurt, 4);
    reader.scrub(reader.first_index(), reader.first_index(), 1).await.unwrap();
    assert_eq!(reader.damages(), 1);
    cluster.wait_status(hurt, "compaction", |status| status.first_position == start).await;
    assert_eq!(reader.damaged(), []);
    assert!(cluster.fatal.lock().is_empty(), "{:?}", cluster.fatal.lock());
}
