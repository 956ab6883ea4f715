//! A log with a reserve file survives a full disk: accepted entries are written once space is freed.

use std::path::Path;

use bytes::Bytes;
use raft::Storage as _;
use raft::eraftpb::{Entry, Snapshot};
use raft_log::fault::{Loss, SimDisk};
use raft_log::{Disk as _, Log, LogError, LogIndex, LogOptions, Position, SEGMENT_BYTES_MIN};

const RESERVE_BYTES: u64 = 32 << 10;

fn open(disk: &SimDisk) -> Log<SimDisk> {
    let mut options = LogOptions::new("cluster", "group", "n0", vec![1, 2, 3]);
    options.segment_bytes = SEGMENT_BYTES_MIN;
    options.prepare_ahead_bytes = SEGMENT_BYTES_MIN / 2;
    options.tail_bytes_max = 6000;
    let log = Log::open(disk.clone(), Path::new("/log"), options).unwrap();
    log.set_reserve_bytes(RESERVE_BYTES);
    log
}

fn entry(index: u64) -> Entry {
    let data = Bytes::from(vec![index as u8; 4000]);
    Entry { index, term: 1, data, ..Entry::default() }
}

/// Appends up to the hundredth entry, as long as there is a segment for it, and until a sync finds no room.
fn fill(log: &mut Log<SimDisk>) -> Result<(), LogError> {
    while log.last_index().0 < 100 && log.has_segment_for(4000) {
        log.append(&[entry(log.last_index().0 + 1)]).unwrap();
        log.begin_sync().wait()?;
    }
    Ok(())
}

fn assert_whole(log: &Log<SimDisk>, last: u64) {
    assert_eq!(log.last_index(), LogIndex(last));
    let read = log.reader().entries_between(LogIndex(1), LogIndex(last), usize::MAX).unwrap();
    assert_eq!(read.len() as u64, last);
    assert!(read.iter().all(|read| read.payload == entry(read.index.0).data));
}

#[test]
fn entries_that_hit_a_full_disk_are_written_once_space_is_freed() {
    let mut refused = 0;
    for room_bytes in (0..4 * SEGMENT_BYTES_MIN).step_by(4096) {
        let disk = SimDisk::new();
        let mut log = open(&disk);
        assert!(log.has_reserve() && log.check_space().is_ok());
        disk.set_capacity_bytes(Some(room_bytes));
        let filled = fill(&mut log);
        let last = log.last_index().0;
        if let Err(error) = filled {
            refused += 1;
            std::assert_matches!(error, LogError::NoSpace { .. }, "{error}");
            assert!(log.check_space().is_err() && !log.has_reserve());
            assert!(log.durable_index().0 < last, "it said that entry {last} found no room");
            assert!(log.begin_sync().wait().is_err(), "there is none yet");
        }
        // Reads still work.
        assert_whole(&log, last);
        disk.set_capacity_bytes(None);
        log.begin_sync().wait().unwrap();
        assert_eq!(log.durable_index().0, last);
        log.look_for_space().unwrap();
        assert!(log.check_space().is_ok() && log.has_reserve(), "with {room_bytes} bytes at first");
        fill(&mut log).unwrap();
        drop(log);
        disk.restart(Loss::All);
        assert_whole(&open(&disk), 100);
    }
    assert!(refused > 10, "a sync found no room {refused} times");
}

#[test]
fn repeated_space_probes_keep_reporting_a_full_disk_as_full() {
    let disk = SimDisk::new();
    let mut log = open(&disk);
    disk.set_capacity_bytes(Some(SEGMENT_BYTES_MIN));
    while log.check_space().is_ok() {
        log.append(&[entry(log.last_index().0 + 1)]).unwrap();
        log.begin_sync().wait().unwrap();
    }
    for look in 0..1000 {
        log.look_for_space().unwrap();
        assert!(log.check_space().is_err(), "room at look {look}");
    }
}

/// A log with entries up to some index, whose disk is full and whose reserve is used. None if all entries had room.
fn full(disk: &SimDisk, room_bytes: u64) -> Option<Log<SimDisk>> {
    let mut log = open(disk);
    disk.set_capacity_bytes(Some(room_bytes));
    let filled = fill(&mut log);
    (filled.is_err() || !log.has_segment_for(4000)).then_some(log)
}

/// The terms of the entries from the log's first index on.
fn terms(log: &Log<SimDisk>) -> Vec<u64> {
    (log.first_index().unwrap()..=log.last_index().0)
        .map(|index| log.term(index).unwrap())
        .collect()
}

#[test]
fn conflicting_raft_entries_can_be_overwritten_on_a_full_disk() {
    let (mut replaced, mut waited) = (0, 0);
    for room_bytes in (0..4 * SEGMENT_BYTES_MIN).step_by(4096) {
        for is_read in [false, true] {
            let disk = SimDisk::new();
            let Some(mut log) = full(&disk, room_bytes) else { continue };
            let from = log.last_index().0 / 2 + 1;
            let newer = [Entry { term: 2, ..entry(from) }];
            disk.set_slices_alive(is_read);
            if let Err(error) = log.append(&newer) {
                std::assert_matches!(error, LogError::NoSpace { .. }, "{error}");
                assert!(is_read, "with {room_bytes} bytes at first: only a copy takes room");
                assert!(log.append(&newer).is_err(), "somebody still reads");
                waited += 1;
                disk.set_slices_alive(false);
                log.append(&newer).unwrap();
            }
            replaced += 1;
            let expected: Vec<u64> = (1..=from).map(|index| 1 + index / from).collect();
            assert_eq!(terms(&log), expected);
            disk.set_capacity_bytes(None);
            log.begin_sync().wait().unwrap();
            assert_whole(&log, from);
            drop(log);
            disk.restart(Loss::All);
            let log = open(&disk);
            assert_eq!(terms(&log), expected);
            assert_whole(&log, from);
        }
    }
    assert!(replaced > 20 && waited > 5, "replaced {replaced} times, waited {waited} times");
}

/// Returns a peer's snapshot taken after entry 100.
fn donated() -> Snapshot {
    let mut log = open(&SimDisk::new());
    log.append(&(1..=200).map(entry).collect::<Vec<_>>()).unwrap();
    log.begin_sync().wait().unwrap();
    let boundary = log.reader().boundary_before(Position(8 * SEGMENT_BYTES_MIN)).unwrap().unwrap();
    assert!(boundary.index.0 > 100);
    log.snapshots().save(boundary, &[7; 30_000]).unwrap().to_raft()
}

/// Saves a local snapshot at the end of the log's first segment.
fn save_snapshot(disk: &SimDisk, log: &Log<SimDisk>) {
    disk.set_capacity_bytes(None);
    let boundary = log.reader().boundary_before(Position(SEGMENT_BYTES_MIN)).unwrap().unwrap();
    log.snapshots().save(boundary, b"state").unwrap();
    disk.set_capacity_bytes(Some(0));
}

#[test]
fn a_snapshot_is_installed_on_a_full_disk() {
    let (donated, mut waited) = (donated(), 0);
    let index = donated.get_metadata().index;
    for room_bytes in (SEGMENT_BYTES_MIN..4 * SEGMENT_BYTES_MIN).step_by(4096) {
        for has_snapshot in [false, true] {
            let disk = SimDisk::new();
            let Some(mut log) = full(&disk, room_bytes) else { continue };
            let last = log.last_index().0;
            if has_snapshot {
                save_snapshot(&disk, &log);
            }
            if let Err(error) = log.install_snapshot(&donated) {
                std::assert_matches!(error, LogError::NoSpace { .. }, "{error}");
                assert!(!has_snapshot, "the first segment gives way");
                assert_whole(&log, last);
                waited += 1;
                disk.set_capacity_bytes(None);
                log.install_snapshot(&donated).unwrap();
            }
            assert_eq!(log.first_index().unwrap(), index + 1);
            disk.set_capacity_bytes(None);
            log.append(&[entry(index + 1)]).unwrap();
            log.begin_sync().wait().unwrap();
            drop(log);
            disk.restart(Loss::All);
            let log = open(&disk);
            assert_eq!((log.first_index().unwrap(), log.last_index().0), (index + 1, index + 1));
        }
    }
    assert!(waited > 5, "waited {waited} times");
}

/// Runs an operation on a log with a full disk, cutting the power at each disk call in turn.
fn at_every_call(deed: impl Fn(&SimDisk, &mut Log<SimDisk>), check: impl Fn(u64, &Log<SimDisk>)) {
    for call in 1.. {
        let disk = SimDisk::new();
        let mut log = full(&disk, 2 * SEGMENT_BYTES_MIN).expect("there is little room");
        save_snapshot(&disk, &log);
        let durable = log.durable_index().0;
        disk.set_slices_alive(call % 2 == 0);
        disk.power_off_at_call(call);
        deed(&disk, &mut log);
        let is_cut_short = disk.is_powered_off();
        drop(log);
        disk.restart(Loss::Torn(call));
        disk.set_capacity_bytes(None);
        check(durable, &open(&disk));
        if !is_cut_short {
            assert!(call > 10, "it takes {call} disk calls");
            return;
        }
    }
}

#[test]
fn replacing_entries_on_a_full_disk_survives_power_loss() {
    let from = 10;
    let replace = |disk: &SimDisk, log: &mut Log<SimDisk>| {
        let newer = [Entry { term: 2, ..entry(from) }];
        if log.append(&newer).is_err() {
            disk.set_slices_alive(false);
            let _ = log.append(&newer);
        }
        let _ = log.begin_sync().wait();
    };
    at_every_call(replace, |_, log| {
        let terms = terms(log);
        assert!(terms.len() as u64 >= from - 1, "{terms:?}");
        let is_old = terms.iter().all(|term| *term == 1);
        assert!(is_old || (terms.len() as u64 == from && terms[..9] == [1; 9]), "{terms:?}");
        assert_whole(log, terms.len() as u64);
    });
}

#[test]
fn installing_a_snapshot_on_a_full_disk_survives_power_loss() {
    let donated = donated();
    let install = |_: &SimDisk, log: &mut Log<SimDisk>| drop(log.install_snapshot(&donated));
    at_every_call(install, |durable, log| {
        let (first, last) = (log.first_index().unwrap(), log.last_index().0);
        let is_new = first == donated.get_metadata().index + 1 && last == first - 1;
        assert!(
            is_new || (first < 20 && last >= durable),
            "from {first} to {last}, {durable} synced"
        );
    });
}

#[test]
fn a_log_opens_on_a_full_disk_and_rebuilds_missing_index_files_once_space_is_freed() {
    let disk = SimDisk::new();
    let mut log = open(&disk);
    fill(&mut log).unwrap();
    drop(log);
    let index = |segment: u64| format!("/log/{:020}.index", segment * SEGMENT_BYTES_MIN);
    let is_there = |segment| disk.exists(Path::new(&index(segment))).unwrap();
    let full_segments: Vec<u64> = (0..).take_while(|segment| is_there(*segment)).collect();
    assert!(full_segments.len() > 5, "{full_segments:?}");
    full_segments.iter().for_each(|segment| disk.remove(Path::new(&index(*segment))).unwrap());
    disk.remove(Path::new("/log/reserve")).unwrap();
    disk.sync_dir(Path::new("/log")).unwrap();
    disk.set_capacity_bytes(Some(0));
    let log = open(&disk);
    assert_whole(&log, 100);
    assert!(!is_there(0));
    disk.set_capacity_bytes(None);
    log.look_for_space().unwrap();
    assert!(full_segments.iter().all(|segment| is_there(*segment)));
    assert_whole(&log, 100);
}

#[test]
fn a_torn_tail_is_truncated_on_a_full_disk() {
    let disk = SimDisk::new();
    let mut log = open(&disk);
    log.append(&[entry(1)]).unwrap();
    log.begin_sync().wait().unwrap();
    let torn = log.tail().0 + 100;
    drop(log);
    let segment = Path::new("/log/00000000000000000000");
    assert!(disk.flip_bit(segment, torn, 0));
    disk.remove(Path::new("/log/reserve")).unwrap();
    disk.sync_dir(Path::new("/log")).unwrap();
    // The torn bytes are followed by a hole, which the full disk could not fill.
    disk.set_capacity_bytes(Some(0));
    assert_whole(&open(&disk), 1);
    assert_eq!(disk.content(segment).unwrap()[torn as usize], 0);
}
