//! The log acknowledges nothing that it cannot keep when the disk fails an fsync, fills up or flips a bit.

use std::path::Path;

use raft::eraftpb::Entry;
use raft_log::fault::{Loss, SimDisk};
use raft_log::{Log, LogError, Position, SEGMENT_BYTES_MIN};

use crate::support::small::{DIR, entry, options};

#[test]
fn nothing_is_acknowledged_after_a_failed_fsync() {
    for nth in 1..4 {
        let disk = SimDisk::new();
        let open = || Log::open(disk.clone(), Path::new(DIR), options());
        let mut log = open().unwrap();
        log.append(&[entry(1, 1, 100)]).unwrap();
        log.begin_sync().wait().unwrap();
        disk.fail_sync(nth);
        let mut acknowledged = 1;
        let mut failure = None;
        for index in 2..6 {
            let appended = log.append(&[entry(index, 1, 100)]);
            match appended.and_then(|()| log.begin_sync().wait()) {
                Ok(()) => acknowledged = index,
                Err(error) => failure = Some(error),
            }
        }
        let failure = failure.expect("a sync failed");
        assert_eq!(failure.fatal(), Some(raft_log::Fatal::FsyncFailed), "{failure}");
        assert_eq!(acknowledged, nth, "nothing is acknowledged after the failure");
        drop(log);
        disk.restart(Loss::All);
        assert_eq!(open().unwrap().last_index().0, acknowledged);
    }
}

#[test]
fn the_space_check_fails_before_appends_hit_a_fatal_disk_full_error() {
    let disk = SimDisk::new();
    disk.set_capacity_bytes(Some(2 * SEGMENT_BYTES_MIN));
    let mut log = Log::open(disk.clone(), Path::new(DIR), options()).unwrap();
    let mut told = None;
    for index in 1..100 {
        if told.is_none() && log.check_space().is_err() {
            told = Some(index);
        }
        let appended = log.append(&[entry(index, 1, 4000)]);
        if let Err(error) = appended.and_then(|()| log.begin_sync().wait()) {
            assert_eq!(error.fatal(), Some(raft_log::Fatal::DiskFull), "{error}");
            assert!(told.is_some_and(|told| told < index), "told at {told:?}, full at {index}");
            assert!(log.append(&[entry(index, 1, 1)]).is_err(), "the failure is final");
            drop(log);
            disk.set_capacity_bytes(None);
            disk.restart(Loss::Nothing);
            let log = Log::open(disk, Path::new(DIR), options()).unwrap();
            assert!(log.last_index().0 >= index - 1);
            return;
        }
    }
    panic!("the disk never filled up");
}

/// Appends up to 100 entries, until the log is out of space. Returns the log and its last index.
fn filled(disk: &SimDisk, room_bytes: u64) -> (Log<SimDisk>, u64) {
    let mut log = Log::open(disk.clone(), Path::new(DIR), options()).unwrap();
    disk.set_capacity_bytes(Some(room_bytes));
    let mut index = 0;
    while log.check_space().is_ok() && index < 100 {
        index += 1;
        log.append(&[entry(index, 1, 4000)]).unwrap();
        log.begin_sync().wait().unwrap();
    }
    (log, index)
}

#[test]
fn appends_resume_after_space_is_freed_on_a_full_disk() {
    let mut refused = 0;
    for room_bytes in (0..3 * SEGMENT_BYTES_MIN).step_by(4096) {
        let disk = SimDisk::new();
        let (mut log, index) = filled(&disk, room_bytes);
        refused += usize::from(index < 100);
        // The first check finds no free space; the second does.
        log.look_for_space().unwrap();
        disk.set_capacity_bytes(None);
        log.look_for_space().unwrap();
        assert!(log.check_space().is_ok(), "with room for {room_bytes} bytes at first");
        for index in index + 1..index + 50 {
            log.append(&[entry(index, 1, 4000)]).unwrap();
            log.begin_sync().wait().unwrap();
        }
    }
    assert!(refused > 10, "the disk was full {refused} times");
}

/// Nothing is appended while the disk is full, so only the free space check can detect a disk failure.
#[test]
fn the_free_space_probe_reports_a_write_failure_on_a_full_disk() {
    let mut told = 0;
    for room_bytes in (0..3 * SEGMENT_BYTES_MIN).step_by(4096) {
        let disk = SimDisk::new();
        let (log, _) = filled(&disk, room_bytes);
        disk.fail_next_write();
        disk.set_capacity_bytes(None);
        // This check hits the failure if it writes; the next check reports it.
        log.look_for_space().unwrap();
        if let Err(error) = log.look_for_space() {
            assert_eq!(error.fatal(), Some(raft_log::Fatal::DiskFailed), "{error}");
            told += 1;
        }
    }
    assert!(told > 10, "told {told} times");
}

#[test]
fn a_bit_flip_is_detected_or_harmless_and_never_truncates_the_log() {
    let disk = SimDisk::new();
    let mut log = Log::open(disk.clone(), Path::new(DIR), options()).unwrap();
    let entries: Vec<Entry> = (1..=20).map(|index| entry(index, 1, 5000)).collect();
    for entry in &entries {
        log.append(std::slice::from_ref(entry)).unwrap();
        log.begin_sync().wait().unwrap();
    }
    // No sync marker covers the last batches until the log is idle.
    assert!(log.wants_sync_at_rest());
    log.begin_sync().wait().unwrap();
    assert!(!log.wants_sync_at_rest());
    let tail = log.tail().0;
    drop(log);
    let mut found = 0;
    for nth in 0..400_u64 {
        let position = nth * 257 % tail;
        let segment = position - position % SEGMENT_BYTES_MIN;
        let path = Path::new(DIR).join(format!("{segment:020}"));
        let offset = position % SEGMENT_BYTES_MIN;
        assert!(disk.flip_bit(&path, offset, nth as u32));
        match Log::open(disk.clone(), Path::new(DIR), options()) {
            Ok(log) => {
                let whole = log.reader().entries_from(Position(0), usize::MAX);
                match whole {
                    Ok(whole) => assert_eq!(whole.len() as u64, log.last_index().0),
                    Err(error) => {
                        std::assert_matches!(error, LogError::Corrupt { .. }, "{error}");
                        found += 1;
                    }
                }
                assert!(log.last_index().0 >= 20, "a flip at {position} cut the log");
            }
            Err(error) => {
                std::assert_matches!(error, LogError::Corrupt { .. }, "{error}");
                found += 1;
            }
        }
        assert!(disk.flip_bit(&path, offset, nth as u32));
    }
    assert!(found > 350, "{found} of 400 flips found");
}
