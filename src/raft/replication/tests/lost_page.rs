//! Tests of repairing an unreadable disk page full of entries, and a flipped bit.

use raft_log::LogIndex;
use raft_log::fault::SimDisk;
use tokio::time::{Duration, timeout};

use super::app::Shared;
use super::cluster::{Cluster, Settings};
use super::{append_many, values};
use crate::{StartError, mend_log};

const PAGE_BYTES: u64 = 4096;
const SEGMENT_BYTES: u64 = 64 << 10;

/// Time limit for the repair, far less than one backoff per entry on the page.
const AT_ONCE: Duration = Duration::from_secs(10);

/// Returns a group whose logs have sealed segments, its leader, and a killed follower.
async fn with_killed_follower() -> (Cluster<SimDisk>, u64, u64) {
    // One entry for each value.
    let settings =
        Settings { segment_bytes: SEGMENT_BYTES, entry_bytes_target: 1, ..Settings::default() };
    let mut cluster = Cluster::prepare_on(settings, |_| SimDisk::new()).await;
    cluster.start_all().await;
    let leader = cluster.leader().await;
    append_many(&cluster, leader, 0, 1500, 40).await;
    cluster.converge(leader).await;
    let follower = cluster.others(leader)[0];
    cluster.kill(follower).await;
    (cluster, leader, follower)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_entries_on_an_unreadable_page_are_repaired_together() {
    let (cluster, _, lost) = with_killed_follower().await;
    let (log, mut options) = cluster.mended_log(lost).await.unwrap();
    let reader = log.reader();
    assert!(reader.sealed_to() > LogIndex(300), "{}", reader.sealed_to());
    let page_of = |index: &u64| reader.position_of(LogIndex(*index)).unwrap().0 / PAGE_BYTES;
    let page = page_of(&200);
    let on_it: Vec<u64> = (1..=300).filter(|index| page_of(index) == page).collect();
    assert!(on_it.len() > 20, "{on_it:?}");
    let path = cluster.log_dir(lost).join(format!("{:020}", 0));
    let disk = cluster.disk(lost).clone();
    assert!(disk.lose_page(&path, page * PAGE_BYTES));
    // Raft does not read the entries before this one.
    let applied = LogIndex(on_it[on_it.len() - 5]);
    let mended = timeout(AT_ONCE, mend_log(&log, applied, &mut options)).await;
    mended.expect("what shares a page is known at once").unwrap();
    assert_eq!(reader.damaged(), []);
    assert!(!disk.has_lost_pages(&path));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn applying_a_corrupt_entry_waits_for_its_repair() {
    let (mut cluster, leader, hurt) = with_killed_follower().await;
    // Flip the bit after the startup check of the log.
    let (log, options) = cluster.mended_log(hurt).await.unwrap();
    let reader = log.reader();
    let position = reader.position_of(LogIndex(200)).unwrap().0;
    let path = cluster.log_dir(hurt).join(format!("{:020}", 0));
    assert!(cluster.disk(hurt).flip_bit(&path, position + 50, 3));
    cluster.start_on(hurt, Shared::default(), log, options).await;
    cluster.converge(leader).await;
    assert_eq!(values(&cluster, hurt), (0..1500).collect::<Vec<_>>());
    assert_eq!((reader.damages(), reader.damaged()), (1, Vec::new()));
    assert_eq!(*cluster.fatal.lock(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_sync_of_a_startup_repair_ends_the_start() {
    let (cluster, _, hurt) = with_killed_follower().await;
    let (log, mut options) = cluster.mended_log(hurt).await.unwrap();
    let position = log.reader().position_of(LogIndex(200)).unwrap().0;
    let path = cluster.log_dir(hurt).join(format!("{:020}", 0));
    assert!(cluster.disk(hurt).flip_bit(&path, position + 50, 3));
    cluster.disk(hurt).fail_sync(1);

    let mended = timeout(AT_ONCE, mend_log(&log, LogIndex(0), &mut options)).await;
    std::assert_matches!(mended.expect("the repair is not retried"), Err(StartError::Log(_)));
    assert!(log.reader().check_writable().is_err());
}
