//! Logs whose last entries, or the end of a segment file, may be lost although they were durable.

use std::path::Path;

use raft_log::fault::{Loss, SimDisk};
use raft_log::{Disk as _, DiskFile as _, RecoveryState, SEGMENT_BYTES_MIN};

use crate::support::entry;
use crate::support::hurt::{examine, filled, log_bytes, open, place, repair_from, segment};
use crate::support::now;

fn voter(member: &str) -> SimDisk {
    let disk = filled(member);
    open(&disk, member).set_recovery_state(RecoveryState::Voter).unwrap();
    disk
}

fn truncate(disk: &SimDisk, path: &Path, bytes: u64) {
    let content = disk.content(path).unwrap();
    disk.remove(path).unwrap();
    let file = disk.create(path).unwrap();
    file.set_len(bytes).unwrap();
    file.write_at(&content[..bytes as usize], 0).unwrap();
    file.sync_now().unwrap();
    disk.sync_dir(path.parent().unwrap()).unwrap();
}

/// Opens a disk with a power cut at each of its calls in turn, and checks what is found afterwards.
fn after_each_power_cut(disk: &SimDisk, check: impl Fn(&SimDisk)) {
    for call in 1.. {
        let copy = disk.medium();
        copy.power_off_at_call(call);
        let is_done = examine(&copy).is_ok();
        copy.keep_power();
        copy.restart(Loss::All);
        check(&copy);
        if is_done {
            break;
        }
    }
}

#[test]
fn intact_entries_after_a_flipped_bit_are_truncated_only_once_the_member_is_doubtful() {
    for (flipped, recovery_state) in [(2, RecoveryState::Doubtful), (3, RecoveryState::Voter)] {
        let disk = SimDisk::new();
        let mut log = open(&disk, "n0");
        log.set_recovery_state(RecoveryState::Voter).unwrap();
        log.append(&[1, 2, 3].map(entry)).unwrap();
        now(log.begin_sync()).unwrap();
        let disk = disk.medium();
        let (path, offset) = place(&disk.medium(), flipped);
        assert!(disk.flip_bit(&path, offset + 20, 0));
        after_each_power_cut(&disk, |disk| {
            let log = open(disk, "n0");
            assert_eq!((log.last_index().0, log.recovery_state()), (flipped - 1, recovery_state));
        });
    }
}

#[test]
fn a_segment_that_lost_its_end_is_repaired_from_a_peer() {
    let whole = filled("n2");
    let peer = open(&whole, "n2");
    for bytes in [0, SEGMENT_BYTES_MIN / 2] {
        let disk = voter("n0");
        truncate(&disk, &segment(0), bytes);
        after_each_power_cut(&disk, |disk| {
            repair_from(disk, &peer, peer.last_index().0).unwrap();
            assert_eq!(open(disk, "n0").recovery_state(), RecoveryState::Voter);
            assert!(log_bytes(disk) == log_bytes(&whole));
        });
    }
}

#[test]
fn a_member_whose_last_segment_lost_its_end_counts_as_lost() {
    let disk = voter("n0");
    let last = open(&disk, "n0").last_index().0;
    let (path, offset) = place(&disk, last);
    truncate(&disk, &path, offset);
    let peer = open(&filled("n2"), "n2");
    after_each_power_cut(&disk, |disk| {
        repair_from(disk, &peer, last).unwrap();
        assert_eq!(open(disk, "n0").recovery_state(), RecoveryState::Lost);
    });
}
