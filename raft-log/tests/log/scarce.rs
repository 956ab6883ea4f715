//! The log keeps working when opening files temporarily fails for lack of descriptors or memory.

use std::path::Path;

use raft::eraftpb::Entry;
use raft_log::fault::{Loss, SimDisk};
use raft_log::{Log, LogIndex, Position, SEGMENT_BYTES_MIN};

use crate::support::{ENTRIES, entry, fill, options};

/// Number of times each open fails, for lack of descriptors or memory, before it succeeds.
const REFUSED: u32 = 3;

fn open(disk: &SimDisk) -> Log<SimDisk> {
    disk.refuse_opens(REFUSED);
    Log::open(disk.clone(), Path::new("/log"), options("n0")).unwrap()
}

fn assert_whole(log: &Log<SimDisk>, first: u64, last: u64) {
    assert_eq!(log.last_index(), LogIndex(last));
    let (first, last) = (LogIndex(first), LogIndex(last));
    let read = log.reader().entries_between(first, last, usize::MAX).unwrap();
    assert_eq!(read.len() as u64, last.0 - first.0 + 1);
    assert!(read.into_iter().all(|read| entry(read.index.0) == Entry::from(read)));
}

#[test]
fn the_log_keeps_working_under_file_descriptor_exhaustion() {
    let disk = SimDisk::new();
    let mut log = open(&disk);
    fill(&mut log);
    assert_whole(&log, 1, ENTRIES);
    drop(log);

    disk.restart(Loss::All);
    let mut log = open(&disk);
    assert_whole(&log, 1, ENTRIES);

    // Save a snapshot, then compact the first segment away.
    let second = Position(SEGMENT_BYTES_MIN);
    let boundary = log.reader().boundary_before(second).unwrap().unwrap();
    log.snapshots().save(boundary, b"state").unwrap();
    assert_eq!(log.compact_to(second).unwrap(), second);
    log.append(&[entry(ENTRIES + 1)]).unwrap();
    log.begin_sync().wait().unwrap();
    drop(log);

    disk.restart(Loss::All);
    assert_whole(&open(&disk), boundary.index.0 + 1, ENTRIES + 1);
}
