//! The last check of a run excuses a repair whose sync failed, and nothing else.

use std::path::Path;

use raft_log::fault::{Loss, SimDisk};
use raft_log::{Disk, DiskFile, PAGE_BYTES};

const PAGE: usize = PAGE_BYTES as usize;

/// Repairs a page with a flipped bit and an unreadable page, and changes an intact page. Returns which of the three
/// writes survive the last power loss.
fn surviving_writes(has_failed_sync: bool) -> [bool; 3] {
    let (disk, path) = (SimDisk::new(), Path::new("/log/segment"));
    let file = disk.create(path).unwrap();
    file.write_at(&[[1; PAGE], [1; PAGE], [0; PAGE]].concat(), 0).unwrap();
    file.sync_now().unwrap();
    disk.sync_dir(Path::new("/log")).unwrap();
    assert!(disk.flip_bit(path, 700, 3) && disk.lose_page(path, PAGE_BYTES));
    file.write_at(&[1; 3 * PAGE], 0).unwrap();
    if has_failed_sync {
        disk.fail_sync(1);
        file.sync_now().unwrap_err();
    }
    disk.persist_failed_repairs();
    disk.restart(Loss::All);
    let (file, mut read) = (disk.open(path).unwrap(), [0; PAGE]);
    [0, 1, 2].map(|page| file.read_at(&mut read, page * PAGE_BYTES).is_ok() && read == [1; PAGE])
}

#[test]
fn the_simulated_disk_can_persist_page_repairs_but_no_other_writes_of_a_failed_fsync() {
    assert_eq!(surviving_writes(true), [true, true, false]);
}

#[test]
fn the_simulated_disk_drops_a_page_repair_on_power_loss_if_fsync_was_never_called() {
    assert_eq!(surviving_writes(false), [false; 3]);
}
