//! Asynchronous reads: Raft is served from memory, waits for data that is only on disk, and never receives corrupt
//! data.

use std::os::unix::fs::FileExt;
use std::path::Path;

use raft::eraftpb::{Entry, Snapshot};
use raft::{GetEntriesContext, Storage, StorageError};
use raft_log::{
    ENTRY_HEADER_BYTES, Log, LogError, LogIndex, LogOptions, Position, RealDisk, SEGMENT_BYTES_MIN,
};

use crate::support::{ENTRIES, entry, fill, options};

const LAST: u64 = ENTRIES + 1;

/// Returns a log in which only the last entry is cached in memory.
fn filled(dir: &Path) -> Log<RealDisk> {
    let options = LogOptions { tail_bytes_max: 1000, ..options("n0") };
    let mut log = Log::open(RealDisk::new(), dir, options).unwrap();
    log.read_beside_raft();
    fill(&mut log);
    log.append(&[entry(LAST)]).unwrap();
    log
}

/// Changes a byte of an entry in the first segment, and says where that entry is.
fn damage(log: &Log<RealDisk>, dir: &Path, index: u64) -> Position {
    let position = log.reader().position_of(LogIndex(index)).unwrap();
    let segment = dir.join(format!("{:020}", 0));
    let file = std::fs::OpenOptions::new().write(true).open(segment).unwrap();
    file.write_all_at(&[!entry(index).data[20]], position.0 + ENTRY_HEADER_BYTES + 20).unwrap();
    position
}

/// Makes a `Storage` call, performs the read that it requested, and repeats the call.
fn asked_twice<T>(log: &Log<RealDisk>, ask: impl Fn() -> raft::Result<T>) -> raft::Result<T> {
    assert!(ask().is_err(), "nothing is read in the call");
    // Earlier unserved requests are still pending, so take the last one.
    let wanted = log.take_wanted().pop().unwrap();
    log.offer(log.reader().bring(wanted)).unwrap();
    let answer = ask();
    log.withdraw();
    answer
}

fn entry_at(log: &Log<RealDisk>, index: u64) -> raft::Result<Vec<Entry>> {
    asked_twice(log, || log.entries(index, index + 1, Some(0), GetEntriesContext::empty(true)))
}

fn ask_from(log: &Log<RealDisk>, first: u64) -> raft::Result<Vec<Entry>> {
    log.entries(first, LAST + 1, Some(6_000), GetEntriesContext::empty(true))
}

fn waits() -> raft::Result<Vec<Entry>> {
    Err(raft::Error::Store(StorageError::LogTemporarilyUnavailable))
}

#[test]
fn raft_reads_of_uncached_entries_are_deferred_to_a_background_fetch() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path());
    let outlines = log.entries(1, LAST + 1, None, GetEntriesContext::empty(false)).unwrap();
    assert!(outlines.len() as u64 >= ENTRIES - 1);
    for (index, outline) in (1..).zip(&outlines) {
        assert_eq!((outline.index, outline.term), (index, entry(index).term));
        assert!(outline.data.is_empty());
    }

    let ask = |first| ask_from(&log, first);
    assert!([2, 2, 9].into_iter().all(|first| ask(first) == waits()));
    let wanted = log.take_wanted();
    assert_eq!((wanted.len(), log.take_wanted().len()), (2, 0), "each is read once");
    let brought = |nth: usize| log.reader().bring(wanted[nth]);
    assert_eq!(log.offer(brought(0)).unwrap().len(), 2, "both who asked are told");
    let fits: Vec<Entry> = (2..=7).map(entry).collect();
    assert_eq!(ask(2).unwrap(), fits, "as much as fits a message");
    assert_eq!(ask(4), waits(), "another place is another question");
    log.withdraw();
    assert_eq!(ask(2), waits(), "nothing is kept");

    let late = brought(1);
    log.append(&[Entry { term: 9, ..entry(LAST) }]).unwrap();
    assert!(log.offer(late).unwrap().is_empty(), "entries were taken back since it was asked for");
    assert_eq!(ask_from(&log, 9), waits());
}

#[test]
fn a_corrupt_entry_is_withheld_from_raft_and_listed_for_repair() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(dir.path());
    let damaged = damage(&log, dir.path(), 5);
    assert_eq!(entry_at(&log, 4).unwrap(), [entry(4)]);
    assert_eq!(entry_at(&log, 5), waits());
    let known: Vec<Position> = log.reader().damaged().iter().map(|entry| entry.position).collect();
    assert_eq!(known, [damaged], "whoever mends is told");
    assert_eq!(entry_at(&log, 6).unwrap(), [entry(6)]);
}

#[test]
fn raft_gets_the_snapshot_on_retry_after_a_background_read() {
    let dir = tempfile::tempdir().unwrap();
    let mut log = filled(dir.path());
    let boundary = log.reader().boundary_before(Position(SEGMENT_BYTES_MIN)).unwrap().unwrap();
    log.snapshots().save(boundary, b"the state").unwrap();
    let found = log.snapshots().boundary_at_or_below(log.tail()).unwrap();
    assert_eq!(found, Some(boundary));
    assert_eq!(log.begin_at(boundary).unwrap(), boundary.position);
    let snapshot: Snapshot = asked_twice(&log, || log.snapshot(0, 2)).unwrap();
    assert_eq!(snapshot.get_metadata().index, boundary.index.0);
}

#[test]
fn a_range_read_ignores_corruption_after_its_last_entry() {
    let dir = tempfile::tempdir().unwrap();
    let log = filled(dir.path());
    damage(&log, dir.path(), 5);
    let read = |last| log.reader().entries_between(LogIndex(2), LogIndex(last), usize::MAX);
    assert_eq!(read(4).unwrap().len(), 3);
    std::assert_matches!(read(5), Err(LogError::Corrupt { .. }));
}
